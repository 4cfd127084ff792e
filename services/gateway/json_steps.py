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

_WIRE_TYPE_BITS: Final = 3
"""A tag has the wire type in its lowest bits, and the field's number above them."""
_WIRE_TYPE_MASK: Final = 0b111

_VARINT: Final = 0
_FIXED_64: Final = 1
_DELIMITED: Final = 2
_FIXED_32: Final = 5
_FIXED_BYTES: Final = {_FIXED_64: 8, _FIXED_32: 4}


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
    fields = kind.DESCRIPTOR.fields_by_number
    comma = b""
    out.write(b"{")
    for number in sorted(by_number):
        if number not in fields:
            continue
        field = fields[number]
        pieces = by_number[number]
        if field.is_repeated or (field.message_type is not None and len(pieces) == 1):
            out.write(b'%b"%b":' % (comma, field.name.encode()))
            yield from _write_items(kind, field, data, pieces, out)
            comma = b","
        else:
            encoded = b"".join([data[first:last] for first, last in pieces])
            if member := _between(b"{", as_json(kind, encoded), b"}"):
                out.write(comma + member)
                comma = b","
    out.write(b"}")


def _write_items(kind: Any, field: Any, data: bytes, pieces: list[tuple[int, int]], out: BytesIO) -> Steps[None]:
    """Write the value of *field*, which is a list or a message.

    A piece is itself a valid *kind* with only this field.  Its JSON is `{"name":[ITEMS]}`, or `{"name":MESSAGE}`.
    """
    opening = b"[" if field.is_repeated else b""
    closing = b"]" if field.is_repeated else b""
    before_items = b'{"%b":%b' % (field.name.encode(), opening)
    after_items = closing + b"}"
    separator = opening
    for start, end in pieces:
        out.write(separator)
        separator = b","
        if end - start > PIECE_BYTES_MAX and field.message_type is not None:
            _tag, size_start = read_varint(data, start)
            _size_bytes, value_start = read_varint(data, size_start)
            yield from _write(GetMessageClass(field.message_type), data, value_start, end, out)
        else:
            out.write(_between(before_items, as_json(kind, data[start:end]), after_items))
        yield
    out.write(closing)


def _between(prefix: bytes, text: bytes, suffix: bytes) -> bytes:
    """Return *text* without the *prefix* and *suffix* that it is known to have.  A large text is copied only once."""
    return text[len(prefix) : len(text) - len(suffix)]


def _split(data: bytes, at: int, end: int) -> Steps[dict[int, list[tuple[int, int]]]]:
    """Return the offsets of each field's pieces.  A piece has adjacent items up to PIECE_BYTES_MAX, or a larger one."""
    by_number: dict[int, list[tuple[int, int]]] = {}
    count = 0
    while at < end:
        start = at
        tag, at = read_varint(data, at)
        at = _value_end(data, at, tag & _WIRE_TYPE_MASK)
        pieces = by_number.setdefault(tag >> _WIRE_TYPE_BITS, [])
        if pieces:
            previous_start, previous_end = pieces[-1]
            if previous_end == start and at - previous_start <= PIECE_BYTES_MAX:
                pieces.pop()
                start = previous_start
        pieces.append((start, at))
        count += 1
        if not count % steps.ROWS_PER_STEP:
            yield
    return by_number


def _value_end(data: bytes, at: int, wire_type: int) -> int:
    if wire_type == _DELIMITED:
        size_bytes, at = read_varint(data, at)
        return at + size_bytes
    if wire_type == _VARINT:
        _value, end = read_varint(data, at)
        return end
    return at + _FIXED_BYTES[wire_type]
