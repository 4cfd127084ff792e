"""The keys in a request that has not been validated. A malformed request has none; its method rejects it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.core.apply.validation import is_read_only
from actcd.core.usage.disk_usage import NAME_BYTES_MAX
from actcd.core.wire import tags
from actcd.core.wire.varint import read_varint
from actcd.proto.rpc_pb2 import TxnRequest

if TYPE_CHECKING:
    from actcd.proto.rpc_pb2 import RequestOp

_WRITES: Final = frozenset(("Put", "DeleteRange"))
_NAME_A_KEY: Final = _WRITES | {"Range", "RangeStream", "Lock", "Unlock", "Campaign", "Leader"}
"""Methods whose first field is a key."""
_METHOD_OF_TAG: Final = {tags.ENTRY_PUT: "Put", tags.ENTRY_DELETE_RANGE: "DeleteRange", tags.ENTRY_TXN: "Txn"}
_OPS_MAX: Final = 512


def keys_of(method: str, payload: bytes) -> tuple[bytes | None, list[tuple[bytes, int]]]:
    """Return the first key of a request, and the keys that it writes if it succeeds, with their bytes."""
    if method == "Txn":
        return _keys_of_txn(_txn(payload))
    if method not in _NAME_A_KEY or not payload.startswith(tags.PUT_KEY):
        return None, []
    try:
        size, at = read_varint(payload[:6], 1)
    except IndexError:
        return None, []
    key = payload[at : at + min(size, NAME_BYTES_MAX)]
    return key, [(key, len(payload))] if method in _WRITES else []


def key_of_write(tag: bytes, body: bytes) -> bytes:
    """Return the first key of a request that an entry would have under *tag*; empty without one."""
    first, _ = keys_of(_METHOD_OF_TAG.get(tag, ""), body)
    return first or b""


def is_deletion(payload: bytes) -> bool:
    """Whether a transaction deletes, and otherwise reads only single keys, as the deletions of Kubernetes do."""
    txn = _txn(payload)
    if len(txn.success) + len(txn.failure) + len(txn.compare) > _OPS_MAX:
        return False
    ops = [*txn.success, *txn.failure]
    gets = [op for op in ops if op.HasField("request_range") and not op.request_range.range_end]
    deletions = [op for op in ops if op.HasField("request_delete_range")]
    return bool(deletions) and len(deletions) + len(gets) == len(ops)


def is_read(method: str, payload: bytes) -> bool:
    """Whether a request only reads keys, so that it can be refused at any time."""
    return is_read_only(_txn(payload)) if method == "Txn" else method in {"Range", "RangeStream"}


def _txn(payload: bytes) -> TxnRequest:
    try:
        return TxnRequest.FromString(payload)
    except DecodeError:
        return TxnRequest()


def _keys_of_txn(txn: TxnRequest) -> tuple[bytes | None, list[tuple[bytes, int]]]:
    written: list[tuple[bytes, int]] = []
    for op in txn.success[:_OPS_MAX]:
        key, size_bytes = _key_of_op(op)
        if key and size_bytes:
            written.append((key, size_bytes))
    return first_key(txn), written


def first_key(txn: TxnRequest) -> bytes | None:
    """Return the key of the first comparison, or else of the first operation."""
    if txn.compare:
        return txn.compare[0].key[:NAME_BYTES_MAX]
    return _key_of_op(txn.success[0])[0] if txn.success else None


def _key_of_op(op: RequestOp) -> tuple[bytes | None, int]:
    """Return the key, and the size of the operation if it writes."""
    kind = op.WhichOneof("request")
    if kind is None or kind == "request_txn":
        return None, 0
    key: bytes = getattr(op, kind).key
    return key[:NAME_BYTES_MAX], 0 if kind == "request_range" else op.ByteSize()
