"""Protobuf's varints, encoded and decoded by hand because every put and every response needs many."""

from __future__ import annotations

from typing import Final

_TWO_BYTES_END: Final = 1 << 14
_UINT64_MASK: Final = 0xFFFFFFFFFFFFFFFF
_SIGN_BIT: Final = 1 << 63


_MORE: Final = [bytes((0x80 | digit,)) for digit in range(0x80)]
_LAST: Final = [bytes((digit,)) for digit in range(0x80)]

INNER: Final = tuple([low + high for high in _MORE for low in _MORE])
"""14 bits as two bytes that are followed by others."""
_SMALL: Final = (*_LAST, *[low + high for high in _LAST[1:] for low in _MORE])
"""14 bits as the last, or only, bytes of a varint. A lookup takes a tenth of the time of encoding."""


def varint(number: int) -> bytes:
    """Encode an unsigned *number*, or a negative one as in int64 fields."""
    if 0 <= number < _TWO_BYTES_END:
        return _SMALL[number]
    number &= _UINT64_MASK
    digits = INNER[number & 0x3FFF]
    number >>= 14
    while number >= _TWO_BYTES_END:
        digits += INNER[number & 0x3FFF]
        number >>= 14
    return digits + _SMALL[number]


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the unsigned varint at *at* and the position after it.

    Raises IndexError if it does not end within the data and within ten bytes. Without the second limit, the time would
    grow with the square of its length.
    """
    byte = data[at]
    at += 1
    if byte < 0x80:
        return byte, at
    number = byte & 0x7F
    shift = 7
    while True:
        byte = data[at]
        at += 1
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number, at
        shift += 7
        if shift > 63:
            raise IndexError("a varint of more than ten bytes")


def signed(number: int) -> int:
    """Convert the unsigned *number* from a varint to the value of an int64 field."""
    return number - (1 << 64) if number >= _SIGN_BIT else number


def number_field(tag: bytes, number: int) -> bytes:
    """Return a varint field; nothing for 0, as protobuf does."""
    return tag + varint(number) if number else b""


def field(tag: bytes, content: bytes) -> bytes:
    """Return a length-delimited field. *tag* is the encoded field number and wire type."""
    size = len(content)
    if size < _TWO_BYTES_END:
        return b"%b%b%b" % (tag, _SMALL[size], content)
    return b"".join((tag, varint(size), content))  # a join of large strings releases the GIL
