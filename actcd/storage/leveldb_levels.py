"""The levels of LevelDB's tables, and the space that merging them needs before any old table is deleted."""

from __future__ import annotations

from typing import Final, NamedTuple

MERGED_BYTES_MAX: Final = 26 << 20
"""Maximum size of a merge below level 0: a table and the ten to twelve overlapping ones of the next level."""

_LEVEL_1_BYTES_MAX: Final = 20 << 20
"""Twice the size from which LevelDB merges level 1 by itself."""


class Levels(NamedTuple):
    sizes_bytes: dict[int, int]
    """An upper bound for each level that has tables."""
    tables_count: int

    @classmethod
    def parse(cls, stats: bytes) -> Levels:
        """Read the property leveldb.stats, whose sizes are rounded to whole MiB."""
        rows = [[int(word) for word in line.split()[:3]] for line in stats.splitlines()[3:]]
        sizes_bytes = {level: size_mib + 1 << 20 for level, count, size_mib in rows if count}
        return cls(sizes_bytes, sum(count for _, count, _ in rows))

    @property
    def is_behind(self) -> bool:
        """Whether LevelDB is still moving tables out of level 1."""
        return self.sizes_bytes.get(1, 0) > _LEVEL_1_BYTES_MAX

    def rewriting_bytes(self, log_bytes: int = 0) -> int:
        """Return the size of the largest possible merge, if a log of this size first becomes a table of level 0."""
        level_0_bytes = self.sizes_bytes.get(0, 0) + log_bytes
        lower_bytes = sum(size_bytes for level, size_bytes in self.sizes_bytes.items() if level)
        top_bytes = level_0_bytes and level_0_bytes + self.sizes_bytes.get(1, 0)  # it overlaps with all of level 1
        return max(top_bytes, min(level_0_bytes + lower_bytes, MERGED_BYTES_MAX))
