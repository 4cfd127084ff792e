"""The work of applying a request, counted in deletions of a small key. A few bytes of a request can mean seconds."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.core.apply.range import records_max
from actcd.core.mvcc.key_encoding import CURRENT, bounds
from actcd.core.types import LeaseId

if TYPE_CHECKING:
    from actcd.core.apply.fast_path import FastPathTxn
    from actcd.core.lease.lease_store import LeaseStore
    from actcd.core.mvcc.store import Store
    from actcd.proto.raft_internal_pb2 import InternalRaftRequest
    from actcd.proto.rpc_pb2 import RangeRequest, TxnRequest

READS_PER_DELETION: Final = 4
"""Reading, decoding and sorting this many keys takes about as long as deleting one."""

BYTES_PER_DELETION: Final = 8 << 10
"""Reading and copying this much of the values takes about as long as deleting a key."""

UNCOUNTED_BYTES_MAX = 8 << 20
"""The single keys of a transaction are only looked up if their values may be larger than this together."""


def deletions_count(
    kind: str, request: InternalRaftRequest, size_bytes: int, store: Store, leases: LeaseStore, enough: int
) -> int:
    """Return the work for *request*, whose entry has *size_bytes*. Counting may end at *enough*.

    Both branches of a transaction count. Each of its reads may return everything that it has put before.
    """
    if kind == "delete_range":
        delete = request.delete_range
        return _for_range(delete.key, delete.range_end, store, enough) if delete.range_end else 0
    if kind == "txn":
        keys: list[bytes] = []
        count = _for_txn(request.txn, size_bytes, store, enough, keys)
        return count + _for_keys(keys, store) if count < enough and _may_be_large(len(keys), store) else count
    return _for_lease(LeaseId(request.lease_revoke.ID), store, leases, enough) if kind == "lease_revoke" else 0


def fast_txn_deletions_count(txn: FastPathTxn, size_bytes: int, store: Store) -> int:
    """Like deletions_count(), for a transaction that was decoded without protobuf."""
    compares, ops = txn.compares, txn.success + txn.failure
    count = size_bytes // BYTES_PER_DELETION
    if count:
        count *= len([op for op in ops if isinstance(op, bytes)])
    if not _may_be_large(len(compares) + len(ops), store):
        return count
    keys = [op if isinstance(op, bytes) else op[0] for op in ops] + [compare[2] for compare in compares]
    return count + _for_keys(keys, store)


def _may_be_large(keys_count: int, store: Store) -> bool:
    return store.complete_key_index is None or keys_count * store.largest_bytes > UNCOUNTED_BYTES_MAX


def _for_lease(lease: LeaseId, store: Store, leases: LeaseStore, enough: int) -> int:
    count = leases.keys_count(lease)
    return count + _for_keys(leases.keys(lease), store) if 1 < count < enough else count


def _for_txn(txn: TxnRequest, size_bytes: int, store: Store, enough: int, keys: list[bytes]) -> int:
    """Return the work for ranges and reads. Add the single keys of other operations to *keys*."""
    count = 0
    for compare in txn.compare:
        if compare.range_end:
            count += _for_range(compare.key, compare.range_end, store, enough, READS_PER_DELETION)
        else:
            keys.append(compare.key)
    for branch in (txn.success, txn.failure):
        for op in branch:
            kind = op.WhichOneof("request")
            if kind == "request_put":
                keys.append(op.request_put.key)
            elif kind == "request_range":
                count += _for_read(op.request_range, store, enough) + size_bytes // BYTES_PER_DELETION
            elif kind == "request_txn":
                count += _for_txn(op.request_txn, size_bytes, store, enough, keys)
            elif op.request_delete_range.range_end:
                count += _for_range(op.request_delete_range.key, op.request_delete_range.range_end, store, enough)
            else:
                keys.append(op.request_delete_range.key)
            if count >= enough:
                return count
    return count


def _for_read(request: RangeRequest, store: Store, enough: int) -> int:
    if request.revision > 0:  # the live keys tell nothing about the history
        return enough
    if not request.range_end:
        return _for_keys([request.key], store)
    limit = 0
    if store.complete_key_index is not None:  # otherwise the total needs a scan
        limit = 1 if request.count_only else records_max(request)
    return _for_range(request.key, request.range_end, store, enough, READS_PER_DELETION, limit)


def _for_range(key: bytes, range_end: bytes, store: Store, enough: int, per_deletion: int = 1, limit: int = 0) -> int:
    """Return the work for the first *limit* keys (0: all), of which *per_deletion* count as one."""
    keys_enough = enough * per_deletion
    count = min(limit, keys_enough) if limit else keys_enough
    if store.complete_key_index is not None:
        count = min(count, store.count(key, range_end))
        if count in (0, keys_enough):
            return count // per_deletion
    rows = list(islice(store.staging.scan_values(*bounds(CURRENT, key, range_end)), count))
    return len(rows) // per_deletion + store.staging.records_bytes(rows) // BYTES_PER_DELETION


def _for_keys(keys: list[bytes], store: Store) -> int:
    """Return the work for the values of single *keys*."""
    rows = [store.staging.get_current(CURRENT + key) for key in keys]
    return store.staging.records_bytes([row for row in rows if row is not None]) // BYTES_PER_DELETION
