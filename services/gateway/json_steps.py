"""Converts an encoded response of any size to JSON, in steps (core/steps.py).

protobuf keeps the GIL while it parses a message.  So a large message is split between its fields, and only these pieces
are parsed.  The result equals that of json_codec.encode().
"""

from __future__ import annotations

from io import BytesIO
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.message_factory import GetMessageClass

from actcd.core import steps
from actcd.core.wire.varint import read_varint
from actcd.services.gateway.json_codec import encode

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.core.steps import Steps

PIECE_BYTES_MAX = 16 << 10
"""A step converts this much, or a single larger value.  With the smallest keys, that takes a few milliseconds."""

_VARINT: Final = 0
_DELIMITED: Final = 2
_FIXED_BYTES: Final = {1: 8, 5: 4}
"""The sizes of the other wire types."""


def json_steps(kind: type[Message], message: bytes, before: bytes = b"", after: bytes = b"") -> Steps[bytes]:
    """Return *message*, which must be a valid *kind*, as JSON between *before* and *after*."""
    if len(message) <= PIECE_BYTES_MAX:
        return before + as_json(kind, message) + after
    out = BytesIO()
    out.write(before)
    yield from _write(kind, message, 0, len(message), out)
    out.write(after)
    return out.getvalue()


def as_json(kind: type[Message], message: bytes) -> bytes:
    """Convert a small *message* at once."""
    return encode(kind.FromString(message)).encode()


def _write(kind: Any, data: bytes, start: int, end: int, out: BytesIO) -> Steps[None]:
    """Write the message between two offsets of *data*."""
    by_number = yield from _split(data, start, end)
    fields, comma = kind.DESCRIPTOR.fields_by_number, b""
    out.write(b"{")
    for number in sorted(by_number):
        if number not in fields:
            continue
        field, pieces = fields[number], by_number[number]
        if field.is_repeated or (field.message_type is not None and len(pieces) == 1):
            out.write(b'%b"%b":' % (comma, field.name.encode()))
            yield from _write_items(kind, field, data, pieces, out)
            comma = b","
        elif member := as_json(kind, b"".join([data[first:last] for first, last in pieces]))[1:-1]:
            out.write(comma + member)
            comma = b","
    out.write(b"}")


def _write_items(kind: Any, field: Any, data: bytes, pieces: list[tuple[int, int]], out: BytesIO) -> Steps[None]:
    """Write the value of *field*, which is a list or a message."""
    opening, closing = (b"[", b"]") if field.is_repeated else (b"", b"")
    items = slice(len('{"":') + len(field.name) + len(opening), -len(b"}" + closing))
    for start, end in pieces:
        out.write(opening)
        opening = b","
        if end - start > PIECE_BYTES_MAX and field.message_type is not None:
            inner_start = read_varint(data, read_varint(data, start)[1])[1]  # behind the tag and the length
            yield from _write(GetMessageClass(field.message_type), data, inner_start, end, out)
        else:
            out.write(as_json(kind, data[start:end])[items])
        yield
    out.write(closing)


def _split(data: bytes, at: int, end: int) -> Steps[dict[int, list[tuple[int, int]]]]:
    """Return the offsets of each field's pieces.  A piece has adjacent items up to PIECE_BYTES_MAX, or a larger one."""
    by_number: dict[int, list[tuple[int, int]]] = {}
    count = 0
    while at < end:
        start = at
        tag, at = read_varint(data, at)
        at = _value_end(data, at, tag & 7)
        pieces = by_number.setdefault(tag >> 3, [])
        if pieces and pieces[-1][1] == start and at - pieces[-1][0] <= PIECE_BYTES_MAX:
            start = pieces.pop()[0]
        pieces.append((start, at))
        count += 1
        if not count % steps.ROWS_PER_STEP:
            yield
    return by_number


def _value_end(data: bytes, at: int, wire_type: int) -> int:
    if wire_type == _DELIMITED:
        size_bytes, at = read_varint(data, at)
        return at + size_bytes
    return read_varint(data, at)[1] if wire_type == _VARINT else at + _FIXED_BYTES[wire_type]
