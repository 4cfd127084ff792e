"""The check of this member's own store.

Clients read data that is derived from the records, while the members' hashes cover only the records
(core/mvcc/upkeep/integrity_check.py).
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.state_questions import PinnedView
from actcd.actors.runtime.scheduler import UPKEEP
from actcd.core.alarms.corruption import Verdict
from actcd.core.mvcc.upkeep.hashing import HashKv
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.corruption.findings import Findings
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.clock import Clock
    from actcd.core.mvcc.view import View
    from actcd.core.types import MemberId

OWN: Final = "own"

OWN_S: Final = 3600.0
"""Interval of this check, unless the periodic check is more frequent. It reads the whole store."""


class OwnStoreCheck:
    """Checks regularly that this member serves the same data as its records contain."""

    def __init__(
        self,
        local: MemberId,
        every_s: float,
        first_s: float,
        replies: PendingReplies,
        scheduler: Scheduler,
        findings: Findings,
        clock: Clock,
        mark_for_rebuild: Callable[[int], None],
    ) -> None:
        """Check from *first_s* on, *every_s*; 0 disables the check.

        *mark_for_rebuild* sends that request with a token.
        """
        self._local = local
        self._every_s = every_s
        self._due_s = first_s
        self._replies = replies
        self._scheduler = scheduler
        self._findings = findings
        self._clock = clock
        self._mark_for_rebuild = mark_for_rebuild
        self._busy = False

    @property
    def due_s(self) -> float:
        return self._due_s if self._every_s else inf

    def tick(self, now_s: float) -> None:
        """Start the check if it is due."""
        if self._every_s and now_s >= self._due_s and not self._busy:
            self._busy = True
            self._replies.query(PinnedView(), self._begin)

    def _begin(self, view: View) -> None:
        at = HashKv(0, view.revision, view.compact_revision)
        self._scheduler.run(check_integrity_steps(view), partial(self._end, at), UPKEEP)

    def _end(self, at: HashKv, fault: str) -> None:
        self._busy = False
        self._due_s = self._clock.monotonic_s() + self._every_s
        if not fault:
            self._findings.report(OWN, at, Verdict())
            return
        advice = "restart this member, which then derives the data that it serves from its records again"
        self._findings.report(OWN, at, Verdict([(self._local, f"{fault}: {advice}")]))
        self._mark_for_rebuild(self._replies.expect(lambda _: self._findings.raise_alarm(self._local)))
