"""Values of a queue that consumers hold until their work is done: the keys, the requests, and the job.  Pure.

A taken value stays at its key.  Beside it is its *marker*, a key with the holder's lease, and consumers skip each value
that has one.  Taking a value also puts it again, so its version counts the attempts, also those of killed consumers.

A user may have no permission outside of the queue's name, and Go's consumers take every key below it.  So the marker
has a copy of the value, and there is no other key.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from actcd.client.conditions import Condition
from actcd.client.errors import LeaseLost
from actcd.client.items import item_of, name_of
from actcd.client.recipes import created_at, take_key
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.proto.kv_pb2 import KeyValue

_HELD: Final = b".held/"
PRIORITY_MAX: Final = 0xFFFF
FAILED_PRIORITY_MAX: Final = 99_999
"""The priorities above PRIORITY_MAX are for values that keep failing, and count their earlier attempts."""
ATTEMPTS_IN_PLACE_MAX: Final = 3
"""Attempts after which a failed value leaves its place in a priority queue, so that it does not block the others."""


def marker_of(key: bytes) -> bytes:
    """Return the marker of the value at *key*.  It comes right after it, so that one read returns both.

    It ends with the same number, because producers of a priority queue count on from the last key of any form.
    """
    return key + _HELD + key.rpartition(b"/")[2]


def is_marker(key: bytes) -> bool:
    """Whether *key* has the form of a marker."""
    return key == marker_of(key.rpartition(_HELD)[0])


class Taken(NamedTuple):
    """A value, as it was before a consumer took it at *revision*."""

    kv: KeyValue
    revision: int
    attempt: int

    @property
    def is_held(self) -> rpc.Compare:
        """The condition that its marker still exists."""
        return created_at(marker_of(self.kv.key), self.revision)

    def acknowledgement(self) -> rpc.TxnRequest:
        """Return the transaction that deletes the value and then its marker, or else reads both keys."""
        request = take_key(self.kv.key, self.revision)
        request.compare.append(self.is_held)
        request.success.add(request_delete_range=rpc.DeleteRangeRequest(key=marker_of(self.kv.key)))
        for key in (self.kv.key, marker_of(self.kv.key)):
            request.failure.add(request_range=rpc.RangeRequest(key=key, keys_only=True))
        return request

    def is_left(self, refusal: rpc.TxnResponse) -> bool:
        """Whether a failed acknowledgement() has found the value or its marker.  Newer ones may have their keys."""
        found = {kv.create_revision for response in refusal.responses for kv in response.response_range.kvs}
        return self.kv.create_revision in found or self.revision in found

    def demotion(self, prefix: bytes) -> rpc.TxnRequest | None:
        """Return the transaction that moves a failed value behind all priorities; None if it keeps its place."""
        if self.attempt < ATTEMPTS_IN_PLACE_MAX:
            return None
        key = prefix + b"%05d/%016d" % (min(PRIORITY_MAX + self.attempt, FAILED_PRIORITY_MAX), self.revision)
        request = self.acknowledgement()
        request.compare.append(created_at(key, 0))
        request.success.add(request_put=rpc.PutRequest(key=key, value=self.kv.value, lease=self.kv.lease))
        return request


def marking(kv: KeyValue, lease_id: int, copy: bytes) -> rpc.TxnRequest:
    """Return the transaction that takes a value if it is unchanged and has no marker, or else reads its marker."""
    marker = marker_of(kv.key)
    unchanged = rpc.Compare(key=kv.key, target=rpc.Compare.MOD, result=rpc.Compare.EQUAL, mod_revision=kv.mod_revision)
    puts = [
        rpc.PutRequest(key=kv.key, ignore_value=True, ignore_lease=True),
        rpc.PutRequest(key=marker, value=copy, lease=lease_id),
    ]
    return rpc.TxnRequest(
        compare=[unchanged, created_at(marker, 0)],
        success=[rpc.RequestOp(request_put=put) for put in puts],
        failure=[rpc.RequestOp(request_range=rpc.RangeRequest(key=marker))],
    )


def marked_at(answer: rpc.TxnResponse, lease_id: int) -> int:
    """Return the revision at which marking() has taken the value, even if it was sent twice; 0 if it has not."""
    if answer.succeeded:
        return answer.header.revision
    return next((kv.create_revision for kv in answer.responses[0].response_range.kvs if kv.lease == lease_id), 0)


def free_values(answer: rpc.RangeResponse, is_value: Callable[[bytes], bool]) -> Iterator[KeyValue]:
    """Yield the values in *answer* that have no marker."""
    keys = {kv.key for kv in answer.kvs}
    for kv in answer.kvs[:-1] if answer.more else answer.kvs:  # the marker of the last one may have been cut off
        if is_value(kv.key) and marker_of(kv.key) not in keys:
            yield kv


class _Lease(Protocol):
    @property
    def lost(self) -> bool: ...


class Job:
    """A value that the block of ``queue.take()`` holds."""

    def __init__(self, taken: Taken, lease: _Lease) -> None:
        self._taken = taken
        self._item = item_of(taken.kv)
        self._lease = lease

    def __repr__(self) -> str:
        return f"Job(key={self.key!r}, attempt={self.attempt})"

    @property
    def key(self) -> str:
        """The key of the value."""
        return self._item.key

    @property
    def value(self) -> bytes:
        """The value that was put."""
        return self._item.value

    @property
    def text(self) -> str:
        """The value as text; raises UnicodeDecodeError if it is not UTF-8."""
        return self._item.text

    def json(self) -> Any:
        """Return the value, parsed as JSON; raises ValueError if it is not JSON."""
        return self._item.json()

    @property
    def attempt(self) -> int:
        """How often the value has been taken, including this time."""
        return self._taken.attempt

    @property
    def revision(self) -> int:
        """A fencing token: it is higher for each later holder."""
        return self._taken.revision

    @property
    def held(self) -> Condition:
        """The condition, for transactions, that this block still holds the value."""
        return Condition(self._taken.is_held)

    @property
    def lost(self) -> bool:
        """Whether another consumer may have the value now, by this machine's clock; true after the block."""
        return self._lease.lost

    def check(self) -> None:
        """Raise LeaseLost if another consumer may have the value now."""
        if self.lost:
            raise LeaseLost(f"{name_of(self._taken.kv.key)} is no longer held, so another consumer may get it")
