"""How many keys a request may delete, and a transaction may read. A few bytes of a request can mean seconds of work."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.core.apply.range import records_max
from actcd.core.mvcc.key_encoding import CURRENT, bounds
from actcd.core.types import LeaseId

if TYPE_CHECKING:
    from actcd.core.lease.lease_store import LeaseStore
    from actcd.core.mvcc.store import Store
    from actcd.proto.raft_internal_pb2 import InternalRaftRequest
    from actcd.proto.rpc_pb2 import RangeRequest, TxnRequest

READS_PER_DELETION: Final = 4
"""Reading, decoding and sorting this many keys takes about as long as deleting one."""


def deletions_count(kind: str, request: InternalRaftRequest, store: Store, leases: LeaseStore, enough: int) -> int:
    """Return the number of keys in the ranges or the lease that *request* deletes. Counting may end at *enough*.

    Both branches of a transaction count, and so do the ranges that it reads, at a lower rate. Single keys do not,
    because the size of the request limits them.
    """
    if kind == "delete_range":
        return _in_range(request.delete_range.key, request.delete_range.range_end, store, enough)
    if kind == "txn":
        return _in_txn(request.txn, store, enough)
    return leases.keys_count(LeaseId(request.lease_revoke.ID)) if kind == "lease_revoke" else 0


def _in_txn(txn: TxnRequest, store: Store, enough: int) -> int:
    count = reads_count = 0
    reads_enough = enough * READS_PER_DELETION
    for compare in txn.compare:
        reads_count += _in_range(compare.key, compare.range_end, store, reads_enough)
    for branch in (txn.success, txn.failure):
        for op in branch:
            kind = op.WhichOneof("request")
            if kind == "request_delete_range":
                count += _in_range(op.request_delete_range.key, op.request_delete_range.range_end, store, enough)
            elif kind == "request_range":
                reads_count += _read_by(op.request_range, store, reads_enough)
            elif kind == "request_txn":
                count += _in_txn(op.request_txn, store, enough)
    return count + reads_count // READS_PER_DELETION


def _read_by(request: RangeRequest, store: Store, enough: int) -> int:
    count = _in_range(request.key, request.range_end, store, enough)
    if request.revision > 0 or store.complete_key_index is None:
        return count  # the total in the response needs a scan
    return 0 if request.count_only else min(count, records_max(request) or count)


def _in_range(key: bytes, range_end: bytes, store: Store, enough: int) -> int:
    if not range_end:
        return 0
    if store.complete_key_index is not None:
        return store.count(key, range_end)
    return len(list(islice(store.staging.scan_keys(*bounds(CURRENT, key, range_end)), enough)))
