"""Limits the rate of lines that clients or a sick machine can cause without end."""

from __future__ import annotations

import threading
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from structlog import DropEvent

from actcd.core.usage.load import host_of
from actcd.daemon.logging.event_ids import MESSAGES

if TYPE_CHECKING:
    from collections.abc import Callable, Container

    from structlog.typing import EventDict

SUBJECTS_MAX: Final = 100
"""Subjects of one event that have a rate of their own at a time. All further ones share one."""

_DAY_S: Final = 86_400.0
_ADDRESS_FIELDS: Final = frozenset(("remote", "remote_addr", "peer"))


class Rate(NamedTuple):
    """For each subject, at most *burst* lines at once, and then one per interval."""

    burst: int
    interval_s: float
    subject: tuple[str, ...] = ()
    """The fields that distinguish subjects, so that a noisy one hides no other. Of an address, only the host counts."""


RATES: Final = {
    "archive-awaits-promotion": Rate(1, 60.0, ("extension",)),
    "archive-interrupted": Rate(1, 60.0, ("extension", "job", "error")),
    "archive-job-failed": Rate(1, 60.0, ("extension", "job", "error")),
    "auth-changed": Rate(1000, 0.1),
    "call-crashed": Rate(1, 10.0),
    "connection-ended": Rate(1, 1.0, ("peer",)),
    "extension-guard-failed": Rate(1, 1.0, ("extension", "user")),
    "extension-guard-reported": Rate(1, 1.0, ("extension", "user")),
    "extension-handler-failed": Rate(3, 10.0, ("extension", "handler", "user")),
    "heartbeat-late": Rate(3, 10.0),
    "limit-exceeded": Rate(1, 10.0, ("limit", "action", "user")),
    "limit-reported": Rate(1, 10.0, ("limit", "would_be", "user")),
    "login-failed": Rate(20, 1.0, ("remote",)),
    "member-entries-kept": Rate(1, 10.0, ("peer_id",)),
    "member-paused": Rate(3, 10.0),
    "read-denied": Rate(5, 60.0, ("user", "remote", "method")),
    "read-index-slow": Rate(3, 10.0),
    "request-denied": Rate(5, 10.0, ("user", "remote")),
    "tls-certificate-expiring": Rate(1, _DAY_S, ("setting", "not_after")),
    "tls-certificate-invalid": Rate(1, _DAY_S, ("setting", "not_after")),
    "tls-client-rejected": Rate(1, 60.0, ("remote_addr", "reason")),
    "tls-peer-rejected": Rate(1, 60.0, ("remote_addr", "reason")),
    "token-expired": Rate(5, 10.0, ("user", "remote")),
    "token-invalid": Rate(5, 10.0, ("user", "remote")),
}


class RateLimit:
    """Drops lines beyond their rate. The subject's next line has their number as `skipped`. For any thread."""

    def __init__(self, now_s: Callable[[], float], unlimited: Container[str] = ()) -> None:
        self._now_s = now_s
        self._lock = threading.Lock()
        self._by_message = {
            MESSAGES[event]: _EventLimit(rate) for event, rate in RATES.items() if event not in unlimited
        }

    def __call__(self, _logger: object, _method: str, call: EventDict) -> EventDict:
        if (limit := self._by_message.get(str(call.get("event")))) is not None:
            with self._lock:
                skipped = limit.admit(call, self._now_s())
            if skipped is None:
                raise DropEvent
            if skipped:
                call["skipped"] = skipped
        return call


class _Budget:
    def __init__(self) -> None:
        self.rested_s = -inf
        """The time from which the subject has its whole burst again."""
        self.skipped = 0


class _EventLimit:
    """The budgets of one event's subjects."""

    def __init__(self, rate: Rate) -> None:
        self._rate = rate
        self._budgets: dict[int, _Budget] = {}
        """By the hash of the subject, whose length clients choose."""
        self._shared = _Budget()
        self._sweep_due_s = -inf

    def admit(self, call: EventDict, now_s: float) -> int | None:
        """Return the number of lines that were dropped before this one; None if it is dropped, too."""
        burst, interval_s, fields = self._rate
        budget = self._budget_of(_subject_of(call, fields), now_s)
        rested_s = max(budget.rested_s, now_s)
        if rested_s - now_s > (burst - 1) * interval_s:
            budget.skipped += 1
            return None
        budget.rested_s = rested_s + interval_s
        skipped, budget.skipped = budget.skipped, 0
        return skipped

    def _budget_of(self, subject: int, now_s: float) -> _Budget:
        if subject not in self._budgets:
            if len(self._budgets) >= SUBJECTS_MAX and now_s >= self._sweep_due_s:
                self._sweep_due_s = now_s + self._rate.interval_s
                self._budgets = {each: budget for each, budget in self._budgets.items() if budget.rested_s > now_s}
            if len(self._budgets) >= SUBJECTS_MAX:
                return self._shared
            self._budgets[subject] = _Budget()
        return self._budgets[subject]


def _subject_of(call: EventDict, fields: tuple[str, ...]) -> int:
    texts = []
    for name in fields:
        text = str(call.get(name))
        texts.append(host_of(text) if name in _ADDRESS_FIELDS else text)
    return hash(tuple(texts))
