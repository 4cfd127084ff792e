"""How many keys a request may delete. A few bytes of a request can mean seconds of work."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from actcd.core.mvcc.key_encoding import CURRENT, bounds
from actcd.core.types import LeaseId

if TYPE_CHECKING:
    from actcd.core.lease.lease_store import LeaseStore
    from actcd.core.mvcc.store import Store
    from actcd.proto.raft_internal_pb2 import InternalRaftRequest
    from actcd.proto.rpc_pb2 import DeleteRangeRequest, TxnRequest


def deletions_count(kind: str, request: InternalRaftRequest, store: Store, leases: LeaseStore, enough: int) -> int:
    """Return the number of keys in the ranges or the lease that *request* deletes. Counting may end at *enough*.

    Both branches of a transaction count. Single keys do not, because the size of the request limits them.
    """
    if kind == "delete_range":
        return _in_range(request.delete_range, store, enough)
    if kind == "txn":
        return _in_txn(request.txn, store, enough)
    return leases.keys_count(LeaseId(request.lease_revoke.ID)) if kind == "lease_revoke" else 0


def _in_txn(txn: TxnRequest, store: Store, enough: int) -> int:
    count = 0
    for branch in (txn.success, txn.failure):
        for op in branch:
            kind = op.WhichOneof("request")
            if kind == "request_delete_range":
                count += _in_range(op.request_delete_range, store, enough)
            elif kind == "request_txn":
                count += _in_txn(op.request_txn, store, enough)
    return count


def _in_range(delete: DeleteRangeRequest, store: Store, enough: int) -> int:
    if not delete.range_end:
        return 0
    if store.complete_key_index is not None:
        return store.count(delete.key, delete.range_end)
    return len(list(islice(store.staging.scan_keys(*bounds(CURRENT, delete.key, delete.range_end)), enough)))
