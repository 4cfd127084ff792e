"""Counts and logs the requests that limits delay or refuse, on one listener."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from actcd.core.log_rates import LogRates
from actcd.core.metrics import Sample

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.core.usage.limits import Limit
    from actcd.net.rpc import Context

DELAYED: Final = "delayed"
REFUSED: Final = "refused"


class LimitEvents:
    """Belongs to the listener's thread. *now_s* returns monotonic seconds."""

    def __init__(self, now_s: Callable[[], float], logger: structlog.stdlib.BoundLogger) -> None:
        self._now_s = now_s
        self._logger = logger
        self._rates = LogRates()
        self._counts: Counter[tuple[Limit, str]] = Counter()
        self._taken: Counter[tuple[Limit, str]] = Counter()

    def set_limits(self, limits: Sequence[Limit]) -> None:
        """Start the counts of new and changed limits at 0, and drop those of removed ones."""
        keys = [(limit, action) for limit in limits for action in (DELAYED, REFUSED)]
        self._counts = Counter({key: self._counts[key] for key in keys})
        self._taken &= self._counts

    def note(self, limit: Limit, action: str, context: Context, user: str) -> None:
        key = limit, action
        self._counts[key] += 1
        fields = {"limit": limit.name, "count": self._counts[key], "user": user, "remote": context.peer}
        if limit.report_only:
            fields["would_be"] = action
            if self._rates.admit("limit-reported", fields, self._now_s()):
                self._logger.warning("requests exceed a limit that only reports", **fields)
        else:
            fields["action"] = action
            if self._rates.admit("limit-exceeded", fields, self._now_s()):
                self._logger.warning("requests exceed a limit", **fields)

    def take(self) -> tuple[tuple[Limit, str, int], ...]:
        """Return the counts since the previous call."""
        news, self._taken = self._counts - self._taken, self._counts.copy()
        return tuple((limit, action, count) for (limit, action), count in news.items())

    def samples(self) -> list[Sample]:
        return [
            Sample("actcd_limit_requests_total", count, (limit.name, str(limit.report_only).lower(), action))
            for (limit, action), count in self._counts.items()
        ]
