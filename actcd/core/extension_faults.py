"""Why an extension does not do its work, and which of its failures have lasted long enough to count."""

from __future__ import annotations

from enum import Enum
from typing import Final, NamedTuple

HANGS_AFTER_S: Final = 60.0
"""The time for one call of an extension's method, unless the extension has asked for more."""
ERRORS_FOR_S: Final = 60.0
"""Work that has only failed for this long makes its extension failing. An election or a restart is shorter."""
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
    is_request: bool
    fault: Fault

    def is_forgotten(self, now_s: float) -> bool:
        return self.is_request and now_s - self.last_s >= REQUESTS_COUNT_FOR_S

    def counts(self, now_s: float) -> bool:
        """Whether it has lasted. A job stays undone until it succeeds, but a route must keep failing."""
        end_s = self.last_s if self.is_request else now_s
        return end_s - self.first_s >= ERRORS_FOR_S and not self.is_forgotten(now_s)


class Failures:
    """The failures of each work of an extension since its last success. They outlast a crash."""

    def __init__(self) -> None:
        self._streaks: dict[str, _Streak] = {}

    def note_failure(self, fault: Fault, now_s: float, *, is_request: bool) -> None:
        known = self._streaks.get(fault.handler)
        first_s = now_s if known is None or known.is_forgotten(now_s) else known.first_s
        self._streaks[fault.handler] = _Streak(first_s, now_s, is_request, fault)

    def note_success(self, work: str) -> None:
        self._streaks.pop(work, None)

    def clear(self) -> None:
        self._streaks.clear()

    def lasting(self, now_s: float) -> Fault | None:
        """Return the latest failure of the first work whose failures count."""
        return next((each.fault for each in self._streaks.values() if each.counts(now_s)), None)
