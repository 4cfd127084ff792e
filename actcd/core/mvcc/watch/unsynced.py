"""The watchers that read the history, and the revision at which their next round starts.

Most rounds start at the oldest watcher. It takes along all others that it reaches, so a crowd reads the history once,
whatever its positions. The other rounds are for the newest watchers, which must not wait for that pass, and for the
watcher that has waited longest, which new arrivals at both ends would starve.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.watcher_group import WatcherGroup

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.streams import Watcher

_OLDEST: Final = 0
_NEWEST: Final = 1
_LONGEST_WAITING: Final = 2
_CHOICES: Final = (_OLDEST, _NEWEST, _OLDEST, _OLDEST, _LONGEST_WAITING, _OLDEST)


class UnsyncedWatchers:
    """*watchers* are in the order of their arrival, and *ranges* has the same ones."""

    def __init__(self) -> None:
        self.watchers: dict[Watcher, None] = {}
        self.ranges = WatcherGroup()
        self._rounds_count = 0

    def add(self, watcher: Watcher) -> None:
        self.watchers[watcher] = None
        self.ranges.add(watcher)

    def discard(self, watcher: Watcher) -> None:
        if watcher in self.watchers:
            del self.watchers[watcher]
            self.ranges.remove(watcher)

    def next_round(self, revisions_count: int) -> list[Watcher]:
        """Return the watchers of the next round, which are less than *revisions_count* apart. There must be any."""
        choice = _CHOICES[self._rounds_count % len(_CHOICES)]
        self._rounds_count += 1
        positions = [watcher.next_revision for watcher in self.watchers]
        if choice == _NEWEST:
            start = max(positions) + 1 - revisions_count
        else:
            start = min(positions) if choice == _OLDEST else positions[0]
        return [watcher for watcher in self.watchers if start <= watcher.next_revision < start + revisions_count]
