"""Why an extension does not do its work, and which of its failures have lasted long enough to count."""

from __future__ import annotations

from enum import Enum
from typing import Final, NamedTuple

HANGS_AFTER_S: Final = 60.0
"""The time for one call of an extension's method, unless the extension has asked for more."""
ERRORS_FOR_S: Final = 60.0
"""Work that has only failed for this long makes its extension failing. An election or a restart is shorter."""
REQUESTS_MIN: Final = 5
"""Fewer failed requests do not count, because a few malformed ones may be all that a quiet route gets."""
REQUESTS_COUNT_FOR_S: Final = 600.0
"""A failed request is forgotten after this time, because no further request may come to show that the route works."""


class Cause(Enum):
    CRASHED = "crashed"
    STOPPED = "stopped"
    HANGING = "hanging"
    ERRORING = "erroring"


class Fault(NamedTuple):
    """An extension is failing while it has one."""

    cause: Cause
    handler: str = ""
    error: str = ""
    stacktrace: str = ""


class _Streak(NamedTuple):
    first_s: float
    last_s: float
    failures_count: int
    is_request: bool
    fault: Fault

    def is_forgotten(self, now_s: float) -> bool:
        return self.is_request and now_s - self.last_s >= REQUESTS_COUNT_FOR_S

    def counts(self, now_s: float) -> bool:
        """Whether it has lasted. A job stays undone until it succeeds, but a route must keep failing."""
        if not self.is_request:
            return now_s - self.first_s >= ERRORS_FOR_S
        has_lasted = self.last_s - self.first_s >= ERRORS_FOR_S and self.failures_count >= REQUESTS_MIN
        return has_lasted and not self.is_forgotten(now_s)


class Failures:
    """The failures of each work of an extension since its last success. They outlast a crash."""

    def __init__(self) -> None:
        self._streaks: dict[str, _Streak] = {}

    def note_failure(self, fault: Fault, now_s: float, *, is_request: bool) -> None:
        known = self._streaks.get(fault.handler)
        if known is None or known.is_forgotten(now_s):
            known = _Streak(now_s, now_s, 0, is_request, fault)
        self._streaks[fault.handler] = _Streak(known.first_s, now_s, known.failures_count + 1, is_request, fault)

    def note_success(self, work: str) -> None:
        self._streaks.pop(work, None)

    def clear(self) -> None:
        self._streaks.clear()

    def errors(self) -> list[str]:
        """Return the last error of each work that has not succeeded since, however recent.  Requests are left out."""
        return [each.fault.error for each in self._streaks.values() if not each.is_request]

    def has_recent(self, now_s: float) -> bool:
        """Whether some work has failed since its last success. A request counts for a minute."""
        return any(not each.is_request or now_s - each.last_s < ERRORS_FOR_S for each in self._streaks.values())

    def lasting(self, now_s: float) -> Fault | None:
        """Return the latest failure of the first work whose failures count."""
        return next((each.fault for each in self._streaks.values() if each.counts(now_s)), None)
