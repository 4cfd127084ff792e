"""Records without their values, for clients that list only keys repeatedly. A value must be read to be verified.

The cache is keyed by row, and the record of a row never changes. So it serves all revisions and all views of a store,
on any threads. A race may lose an entry, or miscount its size until the entry's period is dropped.
"""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.index.row_block import SLOT_BYTES, rows_between

SIZE_BYTES_MAX = 32 << 20
"""About 120,000 keys like those of Kubernetes. A full cache takes no more records: lists repeat in the same order, so
a new record would displace one that is needed sooner."""
OVERHEAD_BYTES: Final = 200
"""Memory for a record's row, its object and its places in the dictionaries."""
BLOCKS_MAX = 1024
"""Maximum number of blocks whose rows are kept as objects, at most 13 MiB."""
PERIOD_AGES: Final = 100
"""A record is kept for at least this many calls of age() after its use. Kubernetes lists keys every 60 to 90 s."""


class _Period:
    """The records that were last used in one period."""

    __slots__ = ("by_row", "size_bytes")

    def __init__(self) -> None:
        self.by_row: dict[bytes, bytes] = {}
        self.size_bytes = 0

    def add(self, row: bytes, record: bytes) -> None:
        if row not in self.by_row:  # two lists may have read it at the same time
            self.by_row[row] = record
            self.size_bytes += len(record) + OVERHEAD_BYTES

    def take(self, row: bytes) -> bytes:
        record = self.by_row.pop(row, b"")
        if record:
            self.size_bytes -= len(record) + OVERHEAD_BYTES
        return record


class KeyRecords:
    """The records that lists have used in this period and the one before it."""

    __slots__ = ("_ages_count", "_blocks", "_earlier", "_idle_count", "_recent")

    def __init__(self) -> None:
        self._recent = _Period()
        self._earlier = _Period()
        self._blocks: dict[bytes, list[bytes]] = {}
        self._ages_count = self._idle_count = 0

    @property
    def size_bytes(self) -> int:
        return self._recent.size_bytes + self._earlier.size_bytes

    def rows_of(self, slots: bytearray) -> list[bytes]:
        """Return the rows of a block. Until it changes, they are the same objects, which need not be hashed again."""
        packed = bytes(slots)
        rows = self._blocks.get(packed)
        if rows is None:
            rows = rows_between(slots, 0, len(packed) // SLOT_BYTES)
            if len(self._blocks) < BLOCKS_MAX:
                self._blocks[packed] = rows
        return rows

    def find(self, rows: list[bytes]) -> list[bytes]:
        """Return the record of each row; empty if it is not cached."""
        self._idle_count = 0
        recent, earlier = self._recent, self._earlier
        by_row = recent.by_row
        found = [by_row.get(row, b"") for row in rows]
        if earlier.by_row:
            for at, row in enumerate(rows):
                if len(found[at]) == 0 and (record := earlier.take(row)):
                    found[at] = record
                    recent.add(row, record)
        return found

    def add(self, row: bytes, record: bytes) -> None:
        """Cache a *record* that a list has read, if it fits."""
        if self.size_bytes + len(record) + OVERHEAD_BYTES <= SIZE_BYTES_MAX:
            self._recent.add(row, record)

    def has(self, row: bytes) -> bool:
        return self.size_bytes != 0 and (row in self._recent.by_row or row in self._earlier.by_row)

    def replace(self, row: bytes, new_row: bytes, record: bytes) -> None:
        """Cache the *record* of a put instead of the one that it replaces. That does not count as a use."""
        period = self._recent if row in self._recent.by_row else self._earlier
        if period.take(row) and self.size_bytes + len(record) + OVERHEAD_BYTES <= SIZE_BYTES_MAX:
            period.add(new_row, record)

    def age(self) -> None:
        """Drop the unused records. Call it about once a second."""
        self._ages_count += 1
        self._idle_count += 1
        if self._idle_count == PERIOD_AGES:
            self._earlier, self._recent, self._blocks = _Period(), _Period(), {}
        elif self._ages_count % PERIOD_AGES == 0:
            self._earlier, self._recent, self._blocks = self._recent, _Period(), {}
        elif len(self._blocks) >= BLOCKS_MAX:  # many of them may have changed
            self._blocks = {}
