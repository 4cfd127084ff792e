"""Chooses the size of the blocks in LevelDB's tables. A table can be read whatever the size of its blocks.

A lookup that misses the cache reads and verifies a whole block, so short keys are fastest in small blocks. But each
block begins with a whole key, and has another in the table's index, which stays in memory. So long keys need
large ones.
"""

from typing import Final

from actcd.core.mvcc.key_encoding import LAYOUT

BLOCK_BYTES_KEY: Final = LAYOUT + b"block"
"""The row that keeps the size for the next start. Without it, the size is the smallest."""
BLOCK_BYTES_MIN: Final = 2 << 10
BLOCK_BYTES_MAX: Final = 64 << 10
KEYS_PER_BLOCK: Final = 8
KEYS_BYTES_MIN: Final = 4 << 20
"""Total length of the live keys from which the size follows them. Less takes little space with any size of block."""


def suitable_block_bytes(current_bytes: int, keys_count: int, keys_bytes: int) -> int:
    """Return the size for these live keys. A change reopens LevelDB, so it needs a factor of two."""
    if keys_bytes < KEYS_BYTES_MIN:
        return current_bytes
    wanted_bytes = KEYS_PER_BLOCK * keys_bytes // keys_count
    best_bytes = min(max(wanted_bytes, BLOCK_BYTES_MIN), BLOCK_BYTES_MAX)
    is_near = current_bytes // 2 < best_bytes < 2 * current_bytes
    return current_bytes if is_near else best_bytes
