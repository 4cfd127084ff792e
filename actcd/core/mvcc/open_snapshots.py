"""Tracks which snapshots of a backend are in use, and for how long.

A backend cannot free the space of anything that is visible in one of its snapshots, so none should be kept longer than
necessary. A snapshot is open until the last reference to it is gone.
"""

from __future__ import annotations


class SnapshotHandle:
    """Held by the reader of a snapshot. The snapshot is open as long as this object exists."""

    __slots__ = ("_number", "_open")

    def __init__(self, number: int, open_numbers: set[int]) -> None:
        """For OpenSnapshots.add()."""
        self._number = number
        self._open = open_numbers
        open_numbers.add(number)

    def __del__(self) -> None:
        """Remove the snapshot from the open ones. Runs on the thread that dropped the last reference."""
        self._open.discard(self._number)


class OpenSnapshots:
    """The open snapshots of one backend.

    Snapshots may end on any thread; all else belongs to the thread that writes.
    """

    __slots__ = ("_newest", "_open", "_seen_s")

    def __init__(self) -> None:
        self._open: set[int] = set()
        self._newest = 0
        self._seen_s: dict[int, float] = {}

    def add(self) -> SnapshotHandle:
        """Add a snapshot, which is now the newest."""
        self._newest += 1
        return SnapshotHandle(self._newest, self._open)

    @property
    def newest(self) -> int:
        """The number of the newest snapshot, open or not."""
        return self._newest

    def all_after(self, number: int) -> bool:
        """Whether all open snapshots are newer than the one with this number. Thread-safe."""
        return all(other > number for other in self._open.copy())

    @property
    def count(self) -> int:
        """The number of open snapshots."""
        return len(self._open)

    def oldest_s(self, now_s: float) -> float:
        """Return for how many seconds the oldest snapshot has been open; 0 if there is none.

        The time starts with the first call that finds the snapshot.
        """
        seen_s = self._seen_s
        # Copy the set in one operation, because snapshots may end on other threads at the same time.
        self._seen_s = {number: seen_s.get(number, now_s) for number in self._open.copy()}
        return now_s - min(self._seen_s.values(), default=now_s)
