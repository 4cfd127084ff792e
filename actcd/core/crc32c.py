"""CRC-32C (Castagnoli), the checksum of etcd's and LevelDB's formats, and of ours."""

from __future__ import annotations

from typing import Final

from fastcrc.crc32 import iscsi

checksum: Final = iscsi
"""Returns the checksum of the data.  An optional second argument is the checksum of the bytes before them."""


def extend(crc: int, data: bytes) -> int:
    """Return the checksum of *data* after bytes whose checksum is *crc*."""
    return checksum(data, crc)
