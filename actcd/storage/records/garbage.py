"""The removed records of a file, which still use its space: a bit for each of its frames."""

from __future__ import annotations

from typing import Final, NamedTuple

PIECE_BYTES: Final = 128
"""The bits are stored in rows of this size, so that a removal rewrites few others."""


class Garbage(NamedTuple):
    records_count: int = 0
    size_bytes: int = 0
    """Size of their frames."""
    bits: bytes = b""
    """Whole pieces, beginning with the lowest bit. Frames after the last piece are not removed."""

    def pieces(self) -> list[bytes]:
        return [self.bits[at : at + PIECE_BYTES] for at in range(0, len(self.bits), PIECE_BYTES)]


NO_GARBAGE: Final = Garbage(0, 0, b"")


def pieces_count(frames_count: int) -> int:
    return -(-frames_count // (8 * PIECE_BYTES))


def is_set(bits: bytes, position: int) -> bool:
    return position >> 3 < len(bits) and bits[position >> 3] >> (position & 7) & 1 == 1


def unset_between(bits: bytes, begin: int, end: int) -> list[int]:
    """Return the positions of [begin, end) whose bits are not set."""
    return [position for position in range(begin, end) if not is_set(bits, position)]


def has_any_between(bits: bytes, begin: int, end: int) -> bool:
    """Return False only if no bit of [begin, end) is set."""
    return len(bits[begin >> 3 : end + 7 >> 3].strip(b"\x00")) > 0


def with_bits(bits: bytes, positions: list[int]) -> bytes:
    """Return *bits* with those at *positions* set, too."""
    grown = bytearray(bits.ljust(pieces_count(max(positions, default=-1) + 1) * PIECE_BYTES, b"\x00"))
    for position in positions:
        grown[position >> 3] |= 1 << (position & 7)
    return bytes(grown)


def newly_set(bits: bytes, earlier: bytes) -> list[int]:
    """Return the positions of the *bits* that are not set in *earlier*."""
    earlier = earlier.ljust(len(bits), b"\x00")
    changed = [at for at in range(len(bits)) if bits[at] != earlier[at]]
    return [8 * at + bit for at in changed for bit in range(8) if (bits[at] ^ earlier[at]) >> bit & 1]
