"""HPACK header blocks (RFC 7541), cached so that the common case costs one dictionary lookup.

The server announces a dynamic table of size zero.  Once the client applies this, equal bytes always have the same
meaning, and a connection looks blocks up by their bytes.  Blocks that differ only in `grpc-timeout` are looked up by
the bytes around its value.  A client may keep its table nevertheless: its first blocks can precede the setting, and
nginx never applies it.  Blocks that change the dynamic table are then decoded field by field, and blocks that refer to
it are cached until it changes.

Owns the dynamic table of one connection and the limits on blocks.  Does not interpret the fields.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH
from hpack.table import HeaderTable

from actcd.net.http2.frames import ConnectionFaultError, ErrorCode
from actcd.net.http2.huffman import decode_huffman

Field = tuple[bytes, bytes]
"""Name and value of one header field, as sent."""

TABLE_BYTES_DEFAULT: Final = 4096
ENTRY_OVERHEAD_BYTES: Final = 32
"""Added to each field's size by RFC 7541, section 4.1 and RFC 9113, section 6.5.2."""

FLOOD_FACTOR: Final = 2
"""A header list of up to this many times the limit is decoded, and the request is rejected.  A larger one, or a block
of that size, is treated as a flood: the connection ends without decoding the rest."""

REMEMBERED_BLOCKS_MAX: Final = 128
REMEMBERED_BLOCK_BYTES_MAX: Final = 2048
REMEMBERED_FIELDS_MAX: Final = 256
REMEMBERED_FIELD_BYTES_MAX: Final = 512
"""Limits of the caches of each connection.  A full cache is emptied; a client that cycles through more blocks pays for
decoding them again."""

_STATIC: Final[tuple[Field, ...]] = HeaderTable.STATIC_TABLE
_STATIC_COUNT: Final = len(_STATIC)
_TIMEOUT_NAME: Final = b"grpc-timeout"
_HUFFMAN: Final = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH)
_TIMEOUT_PLAIN: Final = bytes([len(_TIMEOUT_NAME)]) + _TIMEOUT_NAME
_TIMEOUT_HUFFMAN: Final = bytes([0x80 | len(_HUFFMAN.encode(_TIMEOUT_NAME))]) + _HUFFMAN.encode(_TIMEOUT_NAME)


class Decoded(NamedTuple):
    """The fields of a decoded block, and the properties that decide how it can be cached."""

    fields: list[Field]
    size_bytes: int
    """Counted as in RFC 9113.  Fields beyond the limit are counted but not kept."""
    changed_table: bool
    """Whether the dynamic table has changed, and with it the meaning of blocks that refer to it."""
    resized_table: bool
    """Whether the block has set the size of the dynamic table.  The size decides whether cached blocks add fields to
    the table."""
    relative: bool
    """Whether the block itself refers to the dynamic table."""
    timeout_at: int
    """Offset of the length byte of a literal `grpc-timeout` value; -1 if there is none."""


class HeaderDecoder:
    """HPACK decoder of one connection.

    Raises ConnectionFaultError for malformed blocks (COMPRESSION_ERROR) and for floods (ENHANCE_YOUR_CALM).  The rest
    of such a block is not decoded, so the dynamic table would no longer match the client's.
    """

    def __init__(self, list_bytes_max: int) -> None:
        self._list_bytes_max = list_bytes_max
        self._table: deque[Field] = deque()
        self._table_bytes = 0
        self._table_bytes_max = TABLE_BYTES_DEFAULT
        self._fields: dict[bytes, Field] = {}

    def decode(self, block: bytes) -> Decoded:
        """Decode one whole block.  Blocks must be decoded in the order of their arrival."""
        fields: list[Field] = []
        size_bytes = 0
        position = 0
        changed_table = resized_table = False
        relative = False
        timeout_at = -1
        end = len(block)
        while position < end:
            first = block[position]
            start = position
            if first & 0xE0 == 0x20:
                if size_bytes:
                    raise _compression_error("table size after a field")
                position = self._resize(block, position)
                changed_table = resized_table = True
                continue
            if first & 0x80:
                index, position = _integer(block, position, 0x7F)
                field = self._lookup(index)
                relative |= index > _STATIC_COUNT
            else:
                index, position = _integer(block, position, 0x3F if first & 0x40 else 0x0F)
                name_at = position
                if index == 0:
                    position = _skip_string(block, position)
                value_at = position
                position = _skip_string(block, position)
                field = self._literal(block, start, name_at, value_at, position, index)
                relative |= index > _STATIC_COUNT
                if first & 0x40 and self._table_bytes_max:
                    changed_table = True
                    self._insert(field)
                if field[0] == _TIMEOUT_NAME:
                    timeout_at = value_at
            size_bytes += ENTRY_OVERHEAD_BYTES + len(field[0]) + len(field[1])
            if size_bytes <= self._list_bytes_max:
                fields.append(field)
            elif size_bytes > FLOOD_FACTOR * self._list_bytes_max:
                raise ConnectionFaultError(ErrorCode.ENHANCE_YOUR_CALM, "header list too large")
        return Decoded(fields, size_bytes, changed_table, resized_table, relative, timeout_at)

    def _resize(self, block: bytes, position: int) -> int:
        """Apply the table size update at *position*; return the offset after it."""
        size, position = _integer(block, position, 0x1F)
        if size > TABLE_BYTES_DEFAULT:
            raise _compression_error("table size above the default")
        self._table_bytes_max = size
        self._evict(size)
        return position

    def _lookup(self, index: int) -> Field:
        if 0 < index <= _STATIC_COUNT:
            return _STATIC[index - 1]
        if 0 <= index - _STATIC_COUNT - 1 < len(self._table):
            return self._table[index - _STATIC_COUNT - 1]
        raise _compression_error("index outside the tables")

    def _literal(self, block: bytes, start: int, name_at: int, value_at: int, end: int, index: int) -> Field:
        raw = block[start:end]
        if index <= _STATIC_COUNT:
            known = self._fields.get(raw)
            if known is not None:
                return known
        name = _string(block, name_at, value_at) if index == 0 else self._lookup(index)[0]
        field = (name, _string(block, value_at, end))
        if index <= _STATIC_COUNT and len(raw) <= REMEMBERED_FIELD_BYTES_MAX:
            if len(self._fields) >= REMEMBERED_FIELDS_MAX:
                self._fields.clear()
            self._fields[raw] = field
        return field

    def _insert(self, field: Field) -> None:
        size = ENTRY_OVERHEAD_BYTES + len(field[0]) + len(field[1])
        self._evict(self._table_bytes_max - size)
        if size <= self._table_bytes_max:
            self._table.appendleft(field)
            self._table_bytes += size

    def _evict(self, bytes_max: int) -> None:
        while self._table and self._table_bytes > bytes_max:
            name, value = self._table.pop()
            self._table_bytes -= ENTRY_OVERHEAD_BYTES + len(name) + len(value)


class HeaderBlockCache[T]:
    """Cache of one connection's decoded header blocks, keyed by their bytes."""

    def __init__(self) -> None:
        self.whole: dict[bytes, T] = {}
        """Keyed by the whole block.  The connection reads it directly: this is the hot path."""
        self._around: dict[bytes, tuple[int, T]] = {}
        self._timeout_name = _TIMEOUT_HUFFMAN
        self._any_relative = False

    def find_timed(self, block: bytes) -> tuple[T, bytes] | None:
        """Look up a block that is cached with any `grpc-timeout`; return its meaning and this timeout's raw string."""
        name = self._timeout_name
        at = block.find(name) + len(name)
        if at < len(name) or at >= len(block):
            return None
        # The length of a value of 127 bytes or more takes several bytes.  Such a block is not found here, and is
        # decoded.
        end = at + 1 + (block[at] & 0x7F)
        found = self._around.get(block[:at] + block[end:])
        # The bytes before and after the value are whole fields only if the value is at the same offset as in the cached
        # block.
        if found is None or found[0] != at or block[at] & 0x7F == 0x7F:
            return None
        return found[1], block[at:end]

    def table_changed(self) -> None:
        """Empty the cache if any of its blocks refers to the dynamic table."""
        if self._any_relative:
            self.clear()

    def clear(self) -> None:
        self._any_relative = False
        self.whole.clear()
        self._around.clear()

    def remember(self, block: bytes, decoded: Decoded, meaning: T) -> None:
        """Cache the *meaning* of a block that did not change the table.  The key omits a `grpc-timeout` value."""
        timeout_at = decoded.timeout_at
        self._any_relative |= decoded.relative
        if len(block) > REMEMBERED_BLOCK_BYTES_MAX or (timeout_at >= 0 and block[timeout_at] & 0x7F == 0x7F):
            return
        if timeout_at < 0:
            if len(self.whole) >= REMEMBERED_BLOCKS_MAX:
                self.whole.clear()
            self.whole[block] = meaning
            return
        end = timeout_at + 1 + (block[timeout_at] & 0x7F)
        for name in (_TIMEOUT_HUFFMAN, _TIMEOUT_PLAIN):
            if block[:timeout_at].endswith(name) and block.find(name) + len(name) == timeout_at:
                if len(self._around) >= REMEMBERED_BLOCKS_MAX:
                    self._around.clear()
                self._timeout_name = name
                self._around[block[:timeout_at] + block[end:]] = (timeout_at, meaning)


def decode_string(raw: bytes) -> bytes:
    """Decode one whole HPACK string, such as the raw timeout of HeaderBlockCache.find_timed."""
    if _skip_string(raw, 0) != len(raw):
        raise _compression_error("string of a wrong length")
    return _string(raw, 0, len(raw))


def encode_literal(name: bytes, value: bytes) -> bytes:
    """Encode a field as a literal that neither uses nor changes a table."""
    return b"\x00" + _length(len(name)) + name + _length(len(value)) + value


def _length(number: int) -> bytes:
    if number < 0x7F:
        return bytes([number])
    encoded = bytearray([0x7F])
    number -= 0x7F
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def _compression_error(reason: str) -> ConnectionFaultError:
    return ConnectionFaultError(ErrorCode.COMPRESSION_ERROR, reason)


def _integer(block: bytes, position: int, mask: int) -> tuple[int, int]:
    """Decode an integer that begins in the bits of *mask*; return it and the offset after it."""
    try:
        number = block[position] & mask
        position += 1
        if number < mask:
            return number, position
        for shift in (0, 7, 14, 21):
            byte = block[position]
            position += 1
            number += (byte & 0x7F) << shift
            if byte < 0x80:
                return number, position
    except IndexError:
        raise _compression_error("block ends within an integer") from None
    raise _compression_error("integer too long")


def _skip_string(block: bytes, position: int) -> int:
    length, position = _integer(block, position, 0x7F)
    if position + length > len(block):
        raise _compression_error("block ends within a string")
    return position + length


def _string(block: bytes, position: int, end: int) -> bytes:
    huffman = block[position] & 0x80
    _, position = _integer(block, position, 0x7F)
    if not huffman:
        return block[position:end]
    try:
        return decode_huffman(block[position:end])
    except ValueError as error:
        raise _compression_error("bad Huffman code") from error
