"""Decoder of HPACK's Huffman code (RFC 7541, appendix B), one byte per step.

The table of the hpack package decodes four bits per step.  This module combines two of its steps into one and caches
the result.  That halves the time for a long header, and saves more when the module is compiled.
"""

from __future__ import annotations

from typing import Final

from hpack.huffman_table import HUFFMAN_COMPLETE, HUFFMAN_EMIT_SYMBOL, HUFFMAN_FAIL, HUFFMAN_TABLE

_STEPS: Final[dict[int, tuple[int, bytes]]] = {}
"""Next state and decoded bytes, by state and input byte.  At most 65,536 entries."""

_ENDS: Final = 1 << 16
"""Flag of the states in which the input may end."""


def decode_huffman(packed: bytes) -> bytes:
    """Decode a string.  Raises ValueError if *packed* is malformed."""
    known = _STEPS
    state = _ENDS
    pieces: list[bytes] = []
    for byte in packed:
        key = state & 0xFF00 | byte
        step = known.get(key)
        if step is None:
            step = known[key] = _step(key)
        state = step[0]
        pieces.append(step[1])
    if not state & _ENDS:
        raise ValueError("incomplete Huffman code")
    return b"".join(pieces)


def _step(key: int) -> tuple[int, bytes]:
    state, flags, read = key >> 8, 0, b""
    for nibble in (key >> 4 & 0xF, key & 0xF):
        state, flags, symbol = HUFFMAN_TABLE[state << 4 | nibble]
        if flags & HUFFMAN_FAIL:
            raise ValueError("invalid Huffman code")
        if flags & HUFFMAN_EMIT_SYMBOL:
            read += bytes([symbol])
    return state << 8 | (_ENDS if flags & HUFFMAN_COMPLETE else 0), read
