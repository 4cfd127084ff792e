"""The rates of all events in the log that clients, a sick machine or a failing bucket can cause without end.

The log applies them to each line. A caller that may have thousands of lines a second uses LogRates itself, before it
builds the line, because a call of the logger costs as much as a refused request.
"""

from __future__ import annotations

from math import inf
from typing import Any, Final, NamedTuple

from actcd.core.usage.load import host_of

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
    "archive-interrupted": Rate(1, 60.0, ("extension", "job", "error", "since")),
    "archive-job-failed": Rate(1, 60.0, ("extension", "job", "error", "since")),
    "audit-not-rotated": Rate(1, 3600.0, ("extension",)),
    "auth-changed": Rate(1000, 0.1),
    "call-crashed": Rate(1, 10.0),
    "accept-failed": Rate(1, 10.0),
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
    "request-slow": Rate(10, 1.0),
    "tls-certificate-expiring": Rate(1, _DAY_S, ("setting", "not_after")),
    "tls-certificate-invalid": Rate(1, _DAY_S, ("setting", "not_after")),
    "tls-client-rejected": Rate(1, 60.0, ("remote_addr", "reason")),
    "tls-peer-rejected": Rate(1, 60.0, ("remote_addr", "reason")),
    "token-expired": Rate(5, 10.0, ("user", "remote")),
    "token-invalid": Rate(5, 10.0, ("user", "remote")),
}


class LogRates:
    """The budgets of all events and their subjects. For one thread at a time."""

    def __init__(self) -> None:
        self._limits = {event: _EventLimit(rate) for event, rate in RATES.items()}

    def admit(self, event: str, fields: dict[str, Any], now_s: float) -> bool:
        """Return whether a line is within the rate of the subject in its *fields*.

        If so, add the field `skipped`: the number of the subject's lines that were omitted since its last one.
        """
        return self._limits[event].admit(fields, now_s)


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

    def admit(self, fields: dict[str, Any], now_s: float) -> bool:
        rate = self._rate
        budget = self._budget_of(_subject_of(fields, rate.subject), now_s)
        rested_s = max(budget.rested_s, now_s)
        if rested_s - now_s > (rate.burst - 1) * rate.interval_s:
            budget.skipped += 1
            return False
        budget.rested_s = rested_s + rate.interval_s
        fields["skipped"] = budget.skipped
        budget.skipped = 0
        return True

    def _budget_of(self, subject: int, now_s: float) -> _Budget:
        if subject not in self._budgets:
            if len(self._budgets) >= SUBJECTS_MAX and now_s >= self._sweep_due_s:
                self._sweep_due_s = now_s + self._rate.interval_s
                self._budgets = {each: budget for each, budget in self._budgets.items() if budget.rested_s > now_s}
            if len(self._budgets) >= SUBJECTS_MAX:
                return self._shared
            self._budgets[subject] = _Budget()
        return self._budgets[subject]


def _subject_of(fields: dict[str, Any], names: tuple[str, ...]) -> int:
    texts = []
    for name in names:
        text = str(fields.get(name))
        texts.append(host_of(text) if name in _ADDRESS_FIELDS else text)
    return hash(tuple(texts))
