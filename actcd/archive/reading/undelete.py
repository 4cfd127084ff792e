"""Select the archived keys to write back into a running cluster, and build the transactions. Pure.

Nothing is deleted. Each transaction compares the revisions that the plan was made from, so a write in the meantime is
never lost.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.items import encode
from actcd.proto.rpc_pb2 import Compare, PutRequest, RequestOp, TxnRequest

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from actcd.client.items import Item

KEYS_PER_TXN_MAX: Final = 64
"""Half of etcd's default limit for the operations of a transaction."""
_TXN_SIZE_BYTES_MAX: Final = 1 << 20
"""etcd rejects requests of more than 1.5 MiB by default."""


class Write(NamedTuple):
    """A key to write back."""

    archived: Item
    present: Item | None
    """The current key that it would replace."""


class Plan(NamedTuple):
    """The difference between an archived state and the cluster."""

    writes: Sequence[Write]
    newer: Sequence[Write]
    """Keys that have another value now, and are left alone."""
    expired: Sequence[Item]
    """Keys whose lease has ended, and are left out."""
    same_count: int


def plan(archived: Iterable[Item], present: Iterable[Item], leases: Collection[int], *, overwrite: bool) -> Plan:
    """Compare the *archived* keys with the *present* ones. *leases* are those that exist now, and 0.

    With *overwrite*, keys that have another value now are written, too.
    """
    now = {item.key: item for item in present}
    writes: list[Write] = []
    newer: list[Write] = []
    expired: list[Item] = []
    same_count = 0
    for item in archived:
        current = now.get(item.key)
        if current is not None and current.value == item.value:
            same_count += 1
        elif current is not None and not overwrite:
            newer.append(Write(item, current))
        elif item.lease not in leases:
            expired.append(item)
        else:
            writes.append(Write(item, current))
    return Plan(writes, newer, expired, same_count)


def batches(writes: Iterable[Write]) -> Iterator[list[Write]]:
    """Split *writes* into parts that fit into one transaction each."""
    batch: list[Write] = []
    size_bytes = 0
    for write in writes:
        length = len(write.archived.value) + 2 * len(write.archived.key)
        if batch and (len(batch) == KEYS_PER_TXN_MAX or size_bytes + length > _TXN_SIZE_BYTES_MAX):
            yield batch
            batch, size_bytes = [], 0
        batch.append(write)
        size_bytes += length
    if batch:
        yield batch


def transaction(writes: Iterable[Write]) -> TxnRequest:
    """Return the request that puts all of *writes* if none of the keys was changed since the plan was made."""
    request = TxnRequest()
    for archived, present in writes:
        key = encode(archived.key)
        request.compare.append(
            Compare(
                key=key, target=Compare.MOD, result=Compare.EQUAL, mod_revision=present.mod_revision if present else 0
            )
        )
        put = PutRequest(key=key, value=archived.value, lease=archived.lease)
        request.success.append(RequestOp(request_put=put))
    return request
