"""The work of applying a request, counted in deletions of a small key. A few bytes of a request can mean seconds."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.core.apply.range import records_max
from actcd.core.mvcc.key_encoding import CURRENT, bounds
from actcd.core.types import LeaseId

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.lease.lease_store import LeaseStore
    from actcd.core.mvcc.store import Store
    from actcd.proto.raft_internal_pb2 import InternalRaftRequest
    from actcd.proto.rpc_pb2 import RangeRequest, TxnRequest

READS_PER_DELETION: Final = 4
"""Reading, decoding and sorting this many keys takes about as long as deleting one."""

BYTES_PER_DELETION: Final = 8 << 10
"""Reading and copying this much of the values takes about as long as deleting a key."""


def deletions_count(kind: str, request: InternalRaftRequest, store: Store, leases: LeaseStore, enough: int) -> int:
    """Return the work for the ranges or the lease of *request*. Counting may end at *enough*.

    Both branches of a transaction count. Single keys do not, because their number is limited.
    """
    if kind == "delete_range":
        return _for_range(request.delete_range.key, request.delete_range.range_end, store, enough)
    if kind == "txn":
        return _for_txn(request.txn, store, enough)
    return _for_lease(LeaseId(request.lease_revoke.ID), store, leases, enough) if kind == "lease_revoke" else 0


def _for_lease(lease: LeaseId, store: Store, leases: LeaseStore, enough: int) -> int:
    count = leases.keys_count(lease)
    if not 1 < count < enough:
        return count
    return count + _for_values([store.staging.get_current(CURRENT + key) for key in leases.keys(lease)], store)


def _for_txn(txn: TxnRequest, store: Store, enough: int) -> int:
    count = 0
    for compare in txn.compare:
        count += _for_range(compare.key, compare.range_end, store, enough, READS_PER_DELETION)
    for branch in (txn.success, txn.failure):
        for op in branch:
            kind = op.WhichOneof("request")
            if kind == "request_delete_range":
                count += _for_range(op.request_delete_range.key, op.request_delete_range.range_end, store, enough)
            elif kind == "request_range":
                count += _for_read(op.request_range, store, enough)
            elif kind == "request_txn":
                count += _for_txn(op.request_txn, store, enough)
            if count >= enough:
                return count
    return count


def _for_read(request: RangeRequest, store: Store, enough: int) -> int:
    limit = 0
    if request.revision <= 0 and store.complete_key_index is not None:  # otherwise the total needs a scan
        limit = 1 if request.count_only else records_max(request)
    return _for_range(request.key, request.range_end, store, enough, READS_PER_DELETION, limit)


def _for_range(key: bytes, range_end: bytes, store: Store, enough: int, per_deletion: int = 1, limit: int = 0) -> int:
    """Return the work for the first *limit* keys (0: all), of which *per_deletion* count as one."""
    if not range_end:
        return 0
    keys_enough = enough * per_deletion
    count = min(limit, keys_enough) if limit else keys_enough
    if store.complete_key_index is not None:
        count = min(count, store.count(key, range_end))
        if count in (0, keys_enough):
            return count // per_deletion
    rows = list(islice(store.staging.scan_values(*bounds(CURRENT, key, range_end)), count))
    return len(rows) // per_deletion + _for_values(rows, store)


def _for_values(rows: Iterable[bytes | None], store: Store) -> int:
    return sum([store.backend.record_bytes(row) for row in rows if row]) // BYTES_PER_DELETION
