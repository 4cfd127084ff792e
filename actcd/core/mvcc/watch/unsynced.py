"""The watchers that read the history, and the revision at which their next round starts.

Most rounds start at the oldest watcher. It takes along all others that it reaches, so a crowd reads the history once,
whatever its positions. The other rounds are for the newest watchers, which must not wait for that pass, and for the
watcher that has waited longest, which new arrivals at both ends would starve.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.watcher_group import WatcherGroup

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.streams import Watcher

CANDIDATES_MAX = 16384
"""Number of watchers among which a round chooses: the first arrivals, or the last for a round of the newest. A larger
crowd reads the history in several passes."""

_OLDEST: Final = 0
_NEWEST: Final = 1
_LONGEST_WAITING: Final = 2
_CHOICES: Final = (_OLDEST, _NEWEST, _OLDEST, _OLDEST, _LONGEST_WAITING, _OLDEST)


class UnsyncedWatchers:
    """*watchers* are in the order of their arrival, and *parked* ones await a large revision. *ranges* has both."""

    def __init__(self) -> None:
        self.watchers: dict[Watcher, None] = {}
        self.parked: set[Watcher] = set()
        self.ranges = WatcherGroup()
        self._rounds_count = 0

    def add(self, watcher: Watcher) -> None:
        self.watchers[watcher] = None
        self.ranges.add(watcher)

    def park(self, watcher: Watcher) -> None:
        """Leave a watcher out of all rounds."""
        del self.watchers[watcher]
        self.parked.add(watcher)

    def discard(self, watcher: Watcher) -> None:
        if watcher in self.watchers or watcher in self.parked:
            self.watchers.pop(watcher, None)
            self.parked.discard(watcher)
            self.ranges.remove(watcher)

    def next_round(self, revisions_count: int) -> list[Watcher]:
        """Return the watchers of the next round, which are less than *revisions_count* apart. There must be any."""
        choice = _CHOICES[self._rounds_count % len(_CHOICES)]
        self._rounds_count += 1
        if choice == _NEWEST:
            candidates = list(islice(reversed(self.watchers), CANDIDATES_MAX))[::-1]
        else:
            candidates = list(islice(self.watchers, CANDIDATES_MAX))
        positions = [watcher.next_revision for watcher in candidates]
        if choice == _NEWEST:
            start = max(positions) + 1 - revisions_count
        else:
            start = min(positions) if choice == _OLDEST else positions[0]
        return [watcher for watcher in candidates if start <= watcher.next_revision < start + revisions_count]
