"""The changes that give a cluster the wanted keys, and their transactions. Pure.

Each transaction compares the revisions that the plan was made from, so a write in the meantime is never lost.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.items import encode
from actcd.proto.rpc_pb2 import Compare, TxnRequest

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from actcd.client.items import Item
    from actcd.proto.kv_pb2 import KeyValue

OPERATIONS_MAX: Final = 128
"""etcd's default limit for a transaction."""
TXN_BYTES_MAX: Final = (3 << 19) - 4096
"""etcd's default limit for a request, without room for the header that the server adds."""
_CHANGE_BYTES: Final = 48
"""The most that a change adds to a transaction besides its key and value."""


class Change(NamedTuple):
    """A put or a deletion of one key."""

    key: bytes
    value: bytes | None
    """None deletes the key."""
    lease: int
    present: KeyValue | None
    """The key when the plan was made."""

    @property
    def expected_revision(self) -> int:
        return 0 if self.present is None else self.present.mod_revision

    @property
    def size_bytes(self) -> int:
        return 2 * len(self.key) + len(self.value or b"") + _CHANGE_BYTES


class Plan(NamedTuple):
    """The difference between the wanted keys and a cluster."""

    changes: list[Change]
    withheld: list[Change]
    """Changes of present keys that need a further flag."""
    same_count: int
    expired: tuple[bytes, ...] = ()
    """Archived keys whose lease has ended, which are left out."""


def plan_import(wanted: Mapping[bytes, bytes], present: Mapping[bytes, KeyValue], *, changes_leased: bool) -> Plan:
    """Put the *wanted* keys, and then delete the other *present* ones.

    A key with a lease belongs to a running program, so its change is withheld, unless *changes_leased*. It then keeps
    its lease, because a lock without one would never be released.
    """
    puts = _puts(((key, wanted[key], present[key].lease if key in present else 0) for key in sorted(wanted)), present)
    deletions = [Change(key, None, kv.lease, kv) for key, kv in present.items() if key not in wanted]
    found = Plan([], [], len(wanted) - len(puts))
    for change in puts + deletions:
        (found.withheld if change.lease and not changes_leased else found.changes).append(change)
    return found


def plan_restore(
    archived: Collection[Item], present: Mapping[bytes, KeyValue], leases: Collection[int], *, overwrite: bool
) -> Plan:
    """Put the *archived* keys, and delete nothing. *leases* are those that exist now, and 0.

    Keys that have another value now are withheld, unless *overwrite*.
    """
    puts = _puts(((encode(item.key), item.value, item.lease) for item in archived), present)
    changes, withheld, expired = [], [], []
    for change in puts:
        if change.present is not None and not overwrite:
            withheld.append(change)
        elif change.lease not in leases:
            expired.append(change.key)
        else:
            changes.append(change)
    return Plan(changes, withheld, len(archived) - len(puts), tuple(expired))


def _puts(wanted: Iterable[tuple[bytes, bytes, int]], present: Mapping[bytes, KeyValue]) -> list[Change]:
    """Return a put for each *wanted* key, value and lease, unless the key has that value already."""
    return [
        Change(key, value, lease, kv)
        for key, value, lease in wanted
        if (kv := present.get(key)) is None or kv.value != value
    ]


def batches(changes: Iterable[Change]) -> Iterator[list[Change]]:
    """Split *changes* into parts that fit into one transaction each, at a server with the default limits."""
    batch: list[Change] = []
    size_bytes = 0
    for change in changes:
        if batch and (len(batch) == OPERATIONS_MAX or size_bytes + change.size_bytes > TXN_BYTES_MAX):
            yield batch
            batch, size_bytes = [], 0
        batch.append(change)
        size_bytes += change.size_bytes
    if batch:
        yield batch


def transaction(changes: Iterable[Change]) -> TxnRequest:
    """Return the request that makes all *changes* if none of their keys was changed since the plan was made."""
    request = TxnRequest()
    for change in changes:
        key = change.key
        request.compare.add(key=key, target=Compare.MOD, result=Compare.EQUAL, mod_revision=change.expected_revision)
        if change.value is None:
            request.success.add().request_delete_range.key = key
        else:
            put = request.success.add().request_put
            put.key, put.value, put.lease = key, change.value, change.lease
    return request
