"""Decode entries that etcd commits and our protobuf library rejects, so that this member applies them as etcd does.

Go's decoders accept more: any nesting of transactions, strings that are not UTF-8 (etcd up to 3.6), and unknown fields
in unusual encodings, which etcd copies from the client's request into the entry. The decoder here is slow, and runs
only after protobuf has failed. No client of this member waits for the response to such an entry.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import DecodeError, Message

from actcd.core.wire.varint import read_varint, signed
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import TxnRequest

if TYPE_CHECKING:
    from collections.abc import Callable


_VARINT, _FIXED64, _SIZED, _GROUP, _GROUP_END, _FIXED32 = range(6)
_SIZED_TYPES: Final = frozenset({FieldDescriptor.TYPE_MESSAGE, FieldDescriptor.TYPE_BYTES, FieldDescriptor.TYPE_STRING})

_ESCAPE: Final = "\ufdd0"
"""Precedes the two hexadecimal digits of a byte that is not UTF-8. Unicode reserves it for internal use."""
_INVALID_BYTE: Final = re.compile("[\udc80-\udcff]")
_ESCAPED_BYTE: Final = re.compile(_ESCAPE.encode() + b"([89a-f][0-9a-f])")


def decode_request(data: bytes) -> InternalRaftRequest:
    """Return the request in an entry of any member. Its transaction may be nested without limit. Raises DecodeError."""
    return decode_any(InternalRaftRequest, data)


def decode_any[M: Message](kind: type[M], data: bytes) -> M:
    """Decode a message that actcd or etcd has written. Raises DecodeError."""
    try:
        return kind.FromString(data)
    except DecodeError:
        return decode_like_go(kind, data)


def decode_like_go[M: Message](kind: type[M], data: bytes) -> M:
    """Decode *data* without recursion and without its unknown fields. Raises DecodeError.

    *kind* may contain messages, strings, bytes and single varints.
    """
    root = kind()
    unfinished: list[tuple[Any, int]] = [(root, len(data))]
    at = 0
    try:
        while unfinished:
            message, end = unfinished[-1]
            if at == end:
                unfinished.pop()
                continue
            tag, start = read_varint(data, at)
            field = message.DESCRIPTOR.fields_by_number.get(tag >> 3) if tag < 1 << 32 else None
            at = _skip(data, tag & 7, start)
            if at > end or not tag >> 3:
                raise DecodeError(f"malformed field before byte {start} of {kind.DESCRIPTOR.full_name}")
            if field is None or tag & 7 != (_SIZED if field.type in _SIZED_TYPES else _VARINT):
                continue
            number, start = read_varint(data, start)
            if field.type == FieldDescriptor.TYPE_MESSAGE:
                inner = getattr(message, field.name).add() if field.is_repeated else getattr(message, field.name)
                inner.SetInParent()
                unfinished.append((inner, at))
                at = start
            elif field.is_repeated:
                getattr(message, field.name).append(_value(field.type, number, data[start:at]))
            else:
                setattr(message, field.name, _value(field.type, number, data[start:at]))
    except IndexError:
        raise DecodeError(f"malformed field at byte {at} of {kind.DESCRIPTOR.full_name}") from None
    return root


def text_of(name: bytes) -> str:
    """Return *name* as a string that protobuf accepts. bytes_of() reverses it."""
    text = name.decode(errors="surrogateescape")
    return _INVALID_BYTE.sub(lambda found: f"{_ESCAPE}{ord(found[0]) & 0xFF:x}", text)


def bytes_of(name: str) -> bytes:
    """Return the bytes that etcd stores for *name*."""
    return _ESCAPED_BYTE.sub(lambda found: bytes((int(found[1], 16),)), name.encode())


def flatten(request: InternalRaftRequest, holds: Callable[[TxnRequest], bool]) -> None:
    """Replace the transaction of *request* by one of two levels with the same effect, which recursion can handle.

    *holds* evaluates the compares of a transaction on the current state. The operations that they choose become the
    success branch. All other operations and all compares go to the failure branch, which is never executed, but is
    checked for permissions and alarms.
    """
    if not request.HasField("txn"):
        return
    flat = TxnRequest()
    compares = flat.failure.add().request_txn.compare
    unfinished: list[tuple[Any, bool]] = [(request.txn, True)]
    while unfinished:
        part, is_chosen = unfinished.pop()
        if isinstance(part, TxnRequest):
            compares.extend(part.compare)
            succeeds = is_chosen and holds(TxnRequest(compare=part.compare))
            unfinished += [(op, is_chosen and not succeeds) for op in reversed(part.failure)]
            unfinished += [(op, succeeds) for op in reversed(part.success)]
        elif part.HasField("request_txn"):
            unfinished.append((part.request_txn, is_chosen))
        else:
            (flat.success if is_chosen else flat.failure).append(part)
    flat.failure[0].request_txn.SetInParent()
    request.txn.CopyFrom(flat)


def _skip(data: bytes, wire_type: int, at: int) -> int:
    """Return the end of the value at *at*. Raises IndexError."""
    groups_count = 0
    while True:
        if wire_type == _VARINT:
            _, at = read_varint(data, at)
        elif wire_type == _SIZED:
            size, at = read_varint(data, at)
            at += size & 0xFFFF_FFFF_FFFF_FFFF
        elif wire_type in {_FIXED64, _FIXED32}:
            at += 8 if wire_type == _FIXED64 else 4
        elif wire_type == _GROUP:
            groups_count += 1
        elif wire_type == _GROUP_END and groups_count:
            groups_count -= 1
        else:
            raise IndexError(wire_type)
        if not groups_count:
            return at
        tag, at = read_varint(data, at)
        wire_type = tag & 7


def _value(field_type: int, number: int, content: bytes) -> bytes | str | int:
    number &= 0xFFFF_FFFF_FFFF_FFFF
    match field_type:
        case FieldDescriptor.TYPE_BYTES:
            return content
        case FieldDescriptor.TYPE_STRING:
            return text_of(content)
        case FieldDescriptor.TYPE_BOOL:
            return number != 0
        case FieldDescriptor.TYPE_UINT64:
            return number
        case FieldDescriptor.TYPE_INT64:
            return signed(number)
        case _:
            assert field_type == FieldDescriptor.TYPE_ENUM, field_type
            return (number + (1 << 31) & 0xFFFF_FFFF) - (1 << 31)
