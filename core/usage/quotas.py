"""Limits of keys and live bytes below a prefix: the space in use, and how changes and requests add to it."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.mvcc.record import decode_kv, encode_kv
from actcd.core.mvcc.watch.event import EventType
from actcd.core.usage.limits import PREFIX, Limit
from actcd.core.wire.varint import varint

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.event import Event
    from actcd.proto.rpc_pb2 import PutRequest, TxnRequest


class Space(NamedTuple):
    """Live keys and their bytes, or a change of them."""

    keys: int = 0
    size_bytes: int = 0

    def plus(self, other: Space) -> Space:
        return Space(self.keys + other.keys, self.size_bytes + other.size_bytes)

    def minus(self, other: Space) -> Space:
        return Space(self.keys - other.keys, self.size_bytes - other.size_bytes)

    def at_least(self, other: Space) -> Space:
        return Space(max(self.keys, other.keys), max(self.size_bytes, other.size_bytes))


NO_SPACE = Space()


class Quotas:
    """The limited prefixes, and the changes of their space. Prefixes may lie within each other."""

    def __init__(self, limits: Sequence[Limit] = ()) -> None:
        self.by_prefix: dict[bytes, list[Limit]] = {}
        for limit in limits:
            if limit.kind == PREFIX:
                self.by_prefix.setdefault(limit.subject, []).append(limit)
        self._sizes = sorted({len(prefix) for prefix in self.by_prefix})

    def prefixes_of(self, key: bytes) -> list[bytes]:
        return [key[:size] for size in self._sizes if size <= len(key) and key[:size] in self.by_prefix]

    def changes(self, events: list[Event]) -> dict[bytes, Space]:
        """Return the effect of the *events* of one revision, by prefix."""
        changes: dict[bytes, Space] = {}
        for event in {event.key: event for event in events}.values():  # prev_kv is from before the revision
            for prefix in self.prefixes_of(event.key):
                after = Space(1, len(event.kv)) if event.type is EventType.PUT else NO_SPACE
                changes[prefix] = changes.get(prefix, NO_SPACE).plus(after).minus(_space_of(event.prev_kv))
        return changes

    def put_growth(self, view: View, put: PutRequest) -> dict[bytes, Space]:
        """Return what *put* would add to *view*, by prefix."""
        key = put.key
        prefixes = self.prefixes_of(key)
        if not prefixes:
            return {}
        before = view.get(key)
        if before is None:
            revision = varint(view.revision + 1)
            growth = Space(1, len(encode_kv(key, revision, revision, 1, put.value, put.lease)))
        else:  # without the longer revisions, so that a value of the same size always fits
            growth = Space(0, 0 if put.ignore_value else max(len(put.value) - len(decode_kv(before).value), 0))
        return dict.fromkeys(prefixes, growth)

    def txn_growth(self, view: View, txn: TxnRequest) -> dict[bytes, Space]:
        """Return the most that the puts of either branch would add, by prefix."""
        most: dict[bytes, Space] = {}
        for branch in (txn.success, txn.failure):
            sums: dict[bytes, Space] = {}
            for op in branch:
                if op.HasField("request_put"):
                    growth = self.put_growth(view, op.request_put)
                else:
                    growth = self.txn_growth(view, op.request_txn) if op.HasField("request_txn") else {}
                for prefix, space in growth.items():
                    sums[prefix] = sums.get(prefix, NO_SPACE).plus(space)
            for prefix, space in sums.items():
                most[prefix] = most.get(prefix, NO_SPACE).at_least(space)
        return most


def exceeds(limit: Limit, used: Space, growth: Space) -> bool:
    """Whether *growth* does not fit. A write that adds nothing always fits, even if the limit was lowered."""
    keys, size_bytes = used.plus(growth)
    if growth.keys and limit.count_max is not None and keys > limit.count_max:
        return True
    return bool(growth.size_bytes) and limit.bytes_max is not None and size_bytes > limit.bytes_max


def _space_of(kv: bytes | None) -> Space:
    return NO_SPACE if kv is None else Space(1, len(kv))
