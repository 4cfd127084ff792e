"""Limits the rate of lines that clients or a sick machine can cause without end."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Final, NamedTuple

from structlog import DropEvent

from actcd.daemon.logging.event_ids import EVENTS

if TYPE_CHECKING:
    from collections.abc import Callable

    from structlog.typing import EventDict


class Rate(NamedTuple):
    """At most *burst* lines at once, and then one per interval."""

    burst: int
    interval_s: float


RATES: Final = {
    "login-failed": Rate(20, 1.0),
    "auth-changed": Rate(1000, 0.1),
    "heartbeat-late": Rate(3, 10.0),
    "member-paused": Rate(3, 10.0),
    "read-index-slow": Rate(3, 10.0),
}


class RateLimit:
    """Drops lines beyond the rate of their event. The next line has their number as `skipped`. For any thread."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._lock = threading.Lock()
        self._rested_s: dict[str, float] = {}
        """For each event, the time from which it has its whole burst again."""
        self._skipped: dict[str, int] = {}

    def __call__(self, _logger: object, _method: str, call: EventDict) -> EventDict:
        event = EVENTS.get(str(call.get("event")), "")
        if (rate := RATES.get(event)) is not None:
            with self._lock:
                now_s = self._now_s()
                rested_s = max(self._rested_s.get(event, now_s), now_s)
                if rested_s - now_s > (rate.burst - 1) * rate.interval_s:
                    self._skipped[event] = self._skipped.get(event, 0) + 1
                    raise DropEvent
                self._rested_s[event] = rested_s + rate.interval_s
                if skipped := self._skipped.pop(event, 0):
                    call["skipped"] = skipped
        return call
