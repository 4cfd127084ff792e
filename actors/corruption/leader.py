"""The checks of the leader: periodically, and after each compaction.

Both compare all other members with this one. A check that is under way when the leader changes has no result.
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.actors.corruption.initial import RETRY_S_MIN
from actcd.actors.messages.state_questions import HashesOfCompactions
from actcd.core.alarms.corruption import compaction_verdict, periodic_verdict
from actcd.core.types import MemberId, Term

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.corruption.findings import Findings
    from actcd.actors.corruption.hashes import MemberHashes
    from actcd.actors.messages.common import SoftState
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.read_index import ReadIndexQueue
    from actcd.core.alarms.corruption import Answer, Verdict
    from actcd.core.clock import Clock
    from actcd.core.mvcc.upkeep.hashing import HashKv

PERIODIC: Final = "periodic"
COMPACTION: Final = "compaction"


class LeaderCheck:
    """The schedule of one check, which runs at its interval and in one term at a time."""

    def __init__(
        self,
        local: MemberId,
        every_s: float,
        hashes: MemberHashes,
        findings: Findings,
        clock: Clock,
        may_blame: Callable[[MemberId], bool],
    ) -> None:
        """*every_s*: 0 disables the check. An alarm names the whole cluster unless *may_blame* accepts its member."""
        self._may_blame = may_blame
        self._local = local
        self._every_s = every_s
        self._hashes = hashes
        self._findings = findings
        self._clock = clock
        self._term = Term(0)
        """The term in which this member leads; 0 if it does not."""
        self._due_s = 0.0
        self._busy_term = Term(0)
        """The term of the running check; 0 if there is none."""

    def take_role(self, role: SoftState) -> None:
        """Start the interval when this member becomes the leader."""
        if role.is_leader and not self._term:
            self._due_s = self._clock.monotonic_s() + self._every_s
        if not role.is_leader:
            self._busy_term = Term(0)
        self._term = role.term if role.is_leader else Term(0)

    @property
    def due_s(self) -> float:
        return self._due_s if self._every_s and self._term else inf

    def tick(self, now_s: float) -> None:
        """Start the check if it is due."""
        if self._every_s and self._term and self._busy_term != self._term and now_s >= self._due_s:
            self._due_s = now_s + self._every_s
            self._busy_term = self._term
            self._check(self._term)

    def _check(self, term: Term) -> None:
        """Compare the members. _end() has to follow, unless *term* has passed."""
        raise NotImplementedError

    def _end(self) -> None:
        self._busy_term = Term(0)

    def _report(self, check: str, own: HashKv, found: Verdict) -> None:
        found = found.blaming_only(self._may_blame)
        self._findings.report(check, own, found)
        for member, _ in found.alarms:
            self._findings.raise_alarm(member)


class PeriodicCheck(LeaderCheck):
    """Compares the members' current data."""

    def __init__(
        self,
        local: MemberId,
        every_s: float,
        hashes: MemberHashes,
        findings: Findings,
        clock: Clock,
        may_blame: Callable[[MemberId], bool],
        reads: ReadIndexQueue[Callable[[], None]],
    ) -> None:
        super().__init__(local, every_s, hashes, findings, clock, may_blame)
        self._reads = reads
        self._retry_s = RETRY_S_MIN
        """Delay before members that could not be compared are asked again. The interval is its maximum."""

    def take_role(self, role: SoftState) -> None:
        if role.is_leader and not self._term:
            self._retry_s = RETRY_S_MIN
        super().take_role(role)

    def _check(self, term: Term) -> None:
        def with_before(before: HashKv) -> None:
            self._hashes.request(self._hashes.others(), before.revision, partial(with_answers, before))

        def with_answers(before: HashKv, answers: dict[MemberId, Answer]) -> None:
            if self._term == term:
                then = partial(self._hashes.own, partial(with_after, before, answers))
                self._reads.add(then, self._clock.monotonic_s())

        def with_after(before: HashKv, answers: dict[MemberId, Answer], after: HashKv) -> None:
            if self._term == term:
                self._judge(before, periodic_verdict(self._local, before, answers, after, after.revision))

        self._hashes.own(with_before)

    def _judge(self, own: HashKv, found: Verdict) -> None:
        self._end()
        self._report(PERIODIC, own, found)
        if found.left:
            self._due_s = min(self._due_s, self._clock.monotonic_s() + self._retry_s)
            self._retry_s = min(2 * self._retry_s, self._every_s)
        else:
            self._retry_s = RETRY_S_MIN


class CompactionCheck(LeaderCheck):
    """Compares the hashes that each member made when it compacted, the newest first."""

    def __init__(
        self,
        local: MemberId,
        every_s: float,
        hashes: MemberHashes,
        findings: Findings,
        clock: Clock,
        may_blame: Callable[[MemberId], bool],
        replies: PendingReplies,
    ) -> None:
        super().__init__(local, every_s, hashes, findings, clock, may_blame)
        self._replies = replies
        self._checked_revision = 0
        """All compactions up to this revision have been checked."""
        self._incomparable: set[int] = set()
        """Compactions that can no longer be compared, because a member does not have the hash any more."""

    def _check(self, term: Term) -> None:
        def with_hashes(hashes: list[HashKv]) -> None:
            self._incomparable &= {made.revision for made in hashes}
            wanted = [
                made
                for made in hashes
                if made.revision > self._checked_revision and made.revision not in self._incomparable
            ]
            self._check_next(term, wanted)

        self._replies.query(HashesOfCompactions(), with_hashes)

    def _check_next(self, term: Term, hashes: Sequence[HashKv]) -> None:
        if self._term != term:
            return
        if not hashes or not self._hashes.others():
            self._end()
            return
        own, *older = hashes

        def with_answers(answers: dict[MemberId, Answer]) -> None:
            if self._term != term:
                return
            found = compaction_verdict(self._local, own, answers, self._hashes.copies(answers))
            self._report(COMPACTION, own, found)
            if found.passed:
                self._checked_revision = max(self._checked_revision, own.revision)
            if found.passed or found.alarms:
                self._end()
                return
            # Some members could not be compared. All may still have the hash of an older compaction.
            if all(answer.for_good for answer in found.left.values()):
                self._incomparable.add(own.revision)
            self._check_next(term, older)

        self._hashes.request(self._hashes.others(), own.revision, with_answers)
