"""What the store knows about its keys in memory: the live keys with their rows, and shortcuts into their past.

The set of live keys is built in small steps between requests, in ascending order. At any time, it contains exactly the
live keys below the frontier, so changes beyond it are left to later steps. Belongs to the store's thread.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import TYPE_CHECKING

from actcd.core.mvcc.index.churn import Churn
from actcd.core.mvcc.index.key_records import KeyRecords
from actcd.core.mvcc.index.past_keys import PastKeys
from actcd.core.mvcc.index.predecessors import Predecessors
from actcd.core.mvcc.index.sorted_keys import SortedKeys

if TYPE_CHECKING:
    from collections.abc import Sequence


class Reads:
    """Whether keys were read. All views of a store share it, on any threads."""

    __slots__ = ("has_any",)

    def __init__(self) -> None:
        self.has_any = False


class KeyIndex:
    """The live keys up to *frontier*. The index is complete when *frontier* is None."""

    __slots__ = ("_keys", "churn", "frontier", "keys_bytes", "past_keys", "predecessors", "reads", "records")

    def __init__(self, revision: int = 0) -> None:
        """*revision* is that of the store at the start."""
        self._keys = SortedKeys(has_rows=True)
        self.churn = Churn(revision)
        self.past_keys = PastKeys()
        self.predecessors = Predecessors(revision)
        self.reads = Reads()
        self.records = KeyRecords()
        self.frontier: bytes | None = b""
        self.keys_bytes = 0
        """The total length of the indexed keys."""

    @property
    def keys_count(self) -> int:
        return len(self._keys)

    @property
    def live_keys(self) -> SortedKeys | None:
        """All live keys, or None until the index is complete."""
        return self._keys if self.frontier is None else None

    def age(self) -> None:
        """Drop the caches of earlier reads, unless they are still used. Call it about once a second."""
        self.past_keys.age()
        self.records.age()

    def copy(self) -> KeyIndex:
        """Return a copy for reading, on any thread. It takes microseconds, because it shares what does not change."""
        copied = KeyIndex()
        if self.frontier is None:
            copied._keys, copied.frontier = self._keys.copy(), None
        copied.churn, copied.predecessors = self.churn.copy(), self.predecessors.copy()
        copied.past_keys, copied.records = self.past_keys, self.records
        copied.reads = self.reads
        return copied

    def extend(self, keys: Sequence[bytes], rows: Sequence[bytes], *, last: bool) -> None:
        """Add the next live keys and their *rows* in ascending order from the frontier. *last*: there are no more."""
        self._keys.extend(keys, rows)
        self.keys_bytes += _total_length(keys)
        if last:
            self.frontier = None
        elif keys:
            self.frontier = keys[-1] + b"\x00"

    def covering(self, key: bytes) -> SortedKeys | None:
        """Return the live keys, unless *key* is beyond the frontier."""
        return self._keys if self.frontier is None or key < self.frontier else None

    def deleted(self, keys: list[bytes]) -> None:
        """Remove sorted *keys* that were deleted."""
        indexed = keys if self.frontier is None else keys[: bisect_left(keys, self.frontier)]
        self._keys.remove_all(indexed)
        self.keys_bytes -= _total_length(indexed)

    def forget(self, revision: int) -> None:
        """Drop what is known about the changes up to the compacted *revision*."""
        self.churn.forget(revision)
        self.predecessors.forget(revision)


def _total_length(keys: Sequence[bytes]) -> int:
    length = 0
    for key in keys:
        length += len(key)
    return length
