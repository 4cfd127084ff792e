"""Keeps grpcio's queue of new calls short, and shares it among the connections of a listener.

In that queue, a call takes 20 kB, cannot be overtaken, and costs its full time even after it has expired.  So calls
wait in their relays instead, which are served round-robin.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final, Protocol

from actcd.net import supervision

if TYPE_CHECKING:
    from collections.abc import Callable

ROUND_COUNT: Final = 128
"""The calls of one round.  A round begins while fewer than these wait in grpcio."""
QUIET_S: Final = 0.05
"""grpcio's queue counts as empty if it has yielded no call for this long.  It never reports a malformed one."""


class Source(Protocol):
    """A connection with waiting calls."""

    def pass_calls(self, count_max: int) -> int:
        """Send calls to grpcio, and return their number."""

    def abort(self) -> None: ...


class Admission:
    def __init__(self, call_later: Callable[[float, Callable[[], None]], object]) -> None:
        self._call_later = call_later
        self._sources: OrderedDict[Source, None] = OrderedDict()
        self._queued_count = 0
        self._has_timer = self._is_quiet = False

    def add(self, source: Source) -> None:
        self._sources[source] = None
        self.admit()

    def count_accepted(self) -> None:
        """Note that a call has left grpcio's queue.  Call `admit` after several."""
        self._queued_count = max(self._queued_count - 1, 0)
        self._is_quiet = False

    def admit(self) -> None:
        """Run a round if there is room."""
        if not self._sources or self._queued_count >= ROUND_COUNT:
            return
        share = max(ROUND_COUNT // len(self._sources), 1)
        end_count = self._queued_count + ROUND_COUNT
        while self._sources and self._queued_count < end_count:
            source = self._sources.popitem(last=False)[0]
            try:
                count = source.pass_calls(share)
            except Exception as error:  # noqa: BLE001 - the boundary
                supervision.contain(source.abort, error)
                continue
            self._queued_count += count
            if count == share:
                self._sources[source] = None
        self._watch()

    def _watch(self) -> None:
        if self._queued_count and not self._has_timer:
            self._has_timer = self._is_quiet = True
            self._call_later(QUIET_S, self._check)

    def _check(self) -> None:
        self._has_timer = False
        if self._is_quiet:
            self._queued_count = 0
            self.admit()
        self._watch()
