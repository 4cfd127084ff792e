"""Decides whether a valid request can change keys below some prefixes. Each write passes here if there are guards."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.apply.fast_path import parse_txn
from actcd.core.apply.operations import Put, txn_of
from actcd.core.wire import tags
from actcd.core.wire.varint import read_varint
from actcd.proto.rpc_pb2 import DeleteRangeRequest, PutRequest, TxnRequest

if TYPE_CHECKING:
    from actcd.core.apply.operations import Txn


def touches(tag: bytes, body: bytes, prefixes: tuple[bytes, ...]) -> bool:
    """Whether the request *body*, the field *tag* of an entry, may put or delete a key below one of *prefixes*."""
    if tag == tags.ENTRY_PUT:  # the put is plain or was encoded again, so the key is the first field
        size, at = read_varint(body, 1)
        return body[at : at + size].startswith(prefixes)
    for write in writes_of(tag, body):
        if isinstance(write, Put):
            if write.key.startswith(prefixes):
                return True
        else:
            for prefix in prefixes:
                if overlaps(write.key, write.range_end, prefix):
                    return True
    return False


def overlaps(key: bytes, range_end: bytes, prefix: bytes) -> bool:
    """Whether a key or range, in etcd's notation, can contain a key below *prefix*."""
    if not range_end:
        return key.startswith(prefix)
    first = max(key, prefix)
    return first.startswith(prefix) and (range_end == b"\0" or first < range_end)


def writes_of(tag: bytes, body: bytes) -> list[Put | DeleteRangeRequest]:
    """Return the puts and deletions of a request; for a transaction, those of all branches at all levels."""
    if tag == tags.ENTRY_TXN:
        return _writes_in(parse_txn(body, 0, len(body)) or txn_of(TxnRequest.FromString(body)))
    if tag == tags.ENTRY_PUT:
        put = PutRequest.FromString(body)
        return [Put(put.key, put.value, put.lease, put.prev_kv, put.ignore_value, put.ignore_lease)]
    return [DeleteRangeRequest.FromString(body)] if tag == tags.ENTRY_DELETE_RANGE else []


def _writes_in(txn: Txn) -> list[Put | DeleteRangeRequest]:
    writes: list[Put | DeleteRangeRequest] = []
    for operation in txn.success + txn.failure:
        if isinstance(operation, (Put, DeleteRangeRequest)):
            writes.append(operation)
        elif isinstance(operation, TxnRequest):
            writes += _writes_in(txn_of(operation))
    return writes
