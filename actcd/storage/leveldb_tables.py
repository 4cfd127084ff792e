"""The format of LevelDB's tables, as far as it is needed to find a damaged one.

Format (LevelDB's doc/table_format.md): blocks, and a footer with the handles of the meta index and of the index. A
handle is an offset and a size. Each block is followed by its compression (1 byte) and a masked CRC-32C of both (4). The
rows of the index have the handles of the data blocks as their values.
"""

from __future__ import annotations

from typing import Final

from actcd.core import crc32c
from actcd.core.wire.varint import read_varint
from actcd.storage.leveldb_files import masked

_MAGIC: Final = (0xDB4775248B80FB57).to_bytes(8, "little")
_HANDLES_BYTES: Final = 40
_UNCOMPRESSED: Final = b"\0"


def is_intact(table: bytes) -> bool:
    """Return whether the index and the data blocks of *table* match their checksums."""
    footer = table[-_HANDLES_BYTES - len(_MAGIC) :]
    try:
        index = _block(table, footer, _numbers(footer, 0, 2)[1])
        if index.endswith(_UNCOMPRESSED):
            at, end = 0, len(index) - 5 - 4 * int.from_bytes(index[-5:-1], "little")  # restart points follow the rows
            while at < end:
                (_, key_bytes, value_bytes), at = _numbers(index, at, 3)
                _block(table, index, at + key_bytes)
                at += key_bytes + value_bytes
    except IndexError, OverflowError, ValueError:
        return False
    return footer.endswith(_MAGIC)


def _block(table: bytes, handles: bytes, at: int) -> bytes:
    """Return the block whose handle is at *at*, with the byte of its compression. Raises ValueError."""
    (start, size), _ = _numbers(handles, at, 2)
    end = start + size + 1
    if _checksum(table[start:end]) != table[end : end + 4]:
        raise ValueError(start)
    return table[start:end]


def _numbers(data: bytes, at: int, count: int) -> tuple[list[int], int]:
    numbers = []
    for _ in range(count):
        number, at = read_varint(data, at)
        numbers.append(number)
    return numbers, at


def _checksum(block: bytes) -> bytes:
    return masked(crc32c.checksum(block)).to_bytes(4, "little")
