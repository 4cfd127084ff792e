"""What a seat remembers of earlier rounds. Forgetting any of it only delays the next step."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from actcd.core.membership.strict_reconfig import quorum

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from actcd.core.membership.member import Member
    from actcd.core.seats.report import Report
    from actcd.core.seats.survey import Survey
    from actcd.core.types import MemberId

AGREED_S: Final = 10.0
"""An unlisted member is removed only after all have had the same list for this long: a file may be half written."""

STEADY_S: Final = 5.0
"""Time for which a learner must have been healthy before its promotion."""

SILENT_S: Final = 60.0
"""Time after which a silent learner makes way for another seat."""

HASHES_S: Final = 60.0
"""Time after which the hashes of the members are compared again, if all of them have answered."""


class Memory:
    def __init__(self) -> None:
        self.earlier: Survey | None = None
        """The round before the latest."""
        self.hashes: Mapping[MemberId, int] | None = None
        """Hashes of the members at one revision, if they were compared recently, and the members are the same."""
        self._are_hashes_complete = False
        """Whether all members that were healthy at that comparison have answered."""
        self._copies: Collection[MemberId] = ()
        """The members among them whose hashes do not count (core/alarms/copy_mark.py)."""
        self.members: tuple[Member, ...] = ()
        """The members according to others. Through them, a seat that is no member finds a leader that is not listed."""
        self._latest: Survey | None = None
        self._now_s = self._agreed_since_s = self._hashes_until_s = 0.0
        self._leadership: object = None
        self._healthy_since: dict[MemberId, tuple[float, int]] = {}
        """For each healthy learner, the time since which it is, and the leader's commit index then."""
        self._steady: set[MemberId] = set()
        self._heard_s: dict[MemberId, float] = {}

    def see(self, own: Report, survey: Survey, now_s: float) -> None:
        """Take note of a round that has ended at *now_s*."""
        self.earlier, self._latest, self._now_s = self._latest, survey, now_s
        self.members = survey.members
        running = {each.id: report for each in own.members if (report := survey.running(each, own.cluster_id))}
        is_agreed = all(report.listed == survey.listed for report in running.values())
        if self.earlier is None or self.earlier.listed != survey.listed or not is_agreed:
            self._agreed_since_s = now_s
        leadership = (own.log.term, [(member.id, member.is_learner) for member in own.members])
        fit = survey.healthy(own, self.earlier)
        has_newcomer = self._are_hashes_complete and any(member.id not in (self.hashes or ()) for member in fit)
        if leadership != self._leadership or has_newcomer or now_s >= self._hashes_until_s:
            self._leadership, self.hashes = leadership, None
        learners = [member.id for member in own.members if member.is_learner]
        self._heard_s = {it: now_s if it in running else self._heard_s.get(it, now_s) for it in learners}
        healthy = [member.id for member in fit if member.is_learner]
        self._healthy_since = {it: self._healthy_since.get(it, (now_s, own.log.commit)) for it in healthy}
        self._steady = {
            learner
            for learner, (since_s, commit) in self._healthy_since.items()
            if now_s - since_s >= STEADY_S and running[learner].log.applied >= commit
        }

    def keep_hashes(
        self, hashes: Mapping[MemberId, int], now_s: float, *, is_complete: bool, copies: Collection[MemberId] = ()
    ) -> None:
        """Take note of a comparison. An incomplete one is repeated after as long as it has taken, and a second."""
        self.hashes, self._copies, self._are_hashes_complete = hashes, copies, is_complete
        self._hashes_until_s = now_s + (HASHES_S if is_complete else now_s - self._now_s + 1.0)

    @property
    def agreed_s(self) -> float:
        """For how long all running members have had this seat's list."""
        return self._now_s - self._agreed_since_s

    def is_steady(self, learner: MemberId) -> bool:
        """Return whether *learner* has been healthy for STEADY_S, and has applied the commits before that period."""
        return learner in self._steady

    def silent_s(self, learner: MemberId) -> float:
        return self._now_s - self._heard_s[learner]

    def diverged(self, own: Report) -> tuple[MemberId, ...]:
        """Return the members whose hash differs from that of a majority of the voters."""
        hashes = self.hashes or {}
        counted = [it.id for it in own.voters if it.id in hashes and it.id not in self._copies]
        for shared, count in Counter(hashes[it] for it in counted).most_common(1):
            if count >= quorum(len(own.voters)):
                return tuple(sorted(member for member, made in hashes.items() if made != shared))
        return ()
