"""One round of answers from the seats, and the facts that follow from it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.membership.strict_reconfig import quorum
from actcd.core.seats.cause import Cause
from actcd.core.seats.listed import Seat
from actcd.core.seats.report import NoReport, Report, State
from actcd.core.seats.space import missing_bytes

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from actcd.core.membership.member import Member

_NOT_ASKED: Final = NoReport("it was not asked")


def seat_of(member: Member, listed: Sequence[Seat]) -> Seat | None:
    """Return the seat that *member* holds. One that was added by hand has no name until it has started."""
    for seat in listed:
        if seat.name == member.name or (not member.name and seat.url in member.peer_urls):
            return seat
    return None


def place_of(member: Member, listed: Sequence[Seat]) -> Seat:
    """Return the seat of *member*, or its stored name and address if it is not listed."""
    return seat_of(member, listed) or Seat(member.name or member.hex_id, next(iter(member.peer_urls), ""))


def dialled(member: Member, listed: Sequence[Seat]) -> tuple[str, ...]:
    """Return the URLs at which *member* is reached. The list wins, so a cluster survives a change of all addresses."""
    seat = seat_of(member, listed)
    return member.peer_urls if seat is None else (seat.url,)


def places(listed: Sequence[Seat], members: Iterable[Member]) -> list[Seat]:
    """Return the addresses for a round: all seats, and the members that are not listed."""
    return list(dict.fromkeys([*listed, *(place_of(member, listed) for member in members)]))


def names(seats: Iterable[Seat]) -> str:
    return ", ".join(sorted(seat.name for seat in seats))


class Survey(NamedTuple):
    listed: tuple[Seat, ...]
    """The list of the asking seat or command."""
    answers: Mapping[Seat, Report | NoReport]
    echo: Report | NoReport = _NOT_ASKED
    """The answer at the asking seat's own address."""

    def answer(self, seat: Seat) -> Report | NoReport:
        answer = self.answers.get(seat, _NOT_ASKED)
        if self.is_of_original(seat):
            return NoReport("its list has other addresses for these members, so they may be a copy of its cluster")
        if isinstance(answer, Report) and answer.name != seat.name:
            return NoReport(f"{answer.name} answers at its address {seat.url}")
        if isinstance(answer, Report) and answer.state is State.STARTING:
            return NoReport("it is starting" + (answer.waiting and f", and waits for {answer.waiting}"))
        return answer

    def is_of_original(self, seat: Seat) -> bool:
        """Return whether the unlisted *seat* knows listed names, but none at its listed address.

        The listed seats then run on copies of its cluster's volumes, or it has not got the list of a move yet.
        """
        answer = self.answers.get(seat)
        if seat in self.listed or not isinstance(answer, Report):
            return False
        known = [each for each in places(answer.listed, answer.members) if each.name in dict(self.listed)]
        return bool(known) and not any(each in self.listed for each in known)

    def confirmed_urls(self, members: Iterable[Member]) -> set[str]:
        """Return the addresses whose answers show that they belong to this cluster, whose store has *members*.

        A member without a list dials the stored addresses, so it belongs to the cluster that runs at those.
        """
        has_stayed = any(seat.url in member.peer_urls for member in members for seat in self.listed)
        confirmed = set()
        for seat, answer in self.answers.items():
            belongs = not self.is_of_original(seat) if isinstance(answer, Report) else answer.has_no_list and has_stayed
            if belongs:
                confirmed.add(seat.url)
        return confirmed

    def report(self, seat: Seat) -> Report | None:
        answer = self.answer(seat)
        return answer if isinstance(answer, Report) else None

    @property
    def reports(self) -> list[Report]:
        return [report for seat in self.answers if (report := self.report(seat)) is not None]

    @property
    def heard(self) -> list[Report]:
        """The reports, with those of seats that are starting."""
        answers = [(seat, it) for seat, it in self.answers.items() if not self.is_of_original(seat)]
        return [it for seat, it in answers if isinstance(it, Report) and it.name == seat.name]

    @property
    def cluster_ids(self) -> tuple[int, ...]:
        """The clusters whose data the seats have, that of the seat which knows best first."""
        best = self.leader() or self.most_advanced()
        return tuple(dict.fromkeys(it.cluster_id for it in (best, *self.heard) if it and it.cluster_id))

    def leader(self, cluster_id: int = 0) -> Report | None:
        """Return the latest leader of this cluster, or of any for 0."""
        leaders = [each for each in self.reports if each.is_leader and cluster_id in {0, each.cluster_id}]
        return max(leaders, key=lambda each: each.log.term, default=None)

    def most_advanced(self) -> Report | None:
        """Return the running member with data whose log would win an election."""
        members = [report for report in self.reports if report.state is State.MEMBER and not report.is_blank]
        return max(members, key=lambda report: report.log.end, default=None)

    @property
    def members(self) -> tuple[Member, ...]:
        """The members according to the seat that knows best."""
        report = self.leader() or self.most_advanced()
        return () if report is None else report.members

    def running(self, member: Member, cluster_id: int) -> Report | None:
        """Return the report of *member* if it runs."""
        report = self.report(place_of(member, self.listed))
        is_it = report is not None and (report.state, report.id, report.cluster_id) == (
            State.MEMBER,
            member.id,
            cluster_id,
        )
        return report if is_it else None

    def healthy(self, leader: Report, earlier: Survey | None) -> list[Member]:
        """Return the members that follow *leader*, know its voters, and keep up.

        As in core/raft/lag.py, a member keeps up if it has synced and applied what was committed a moment *earlier*.
        """
        before = earlier and earlier.leader(leader.cluster_id)
        commit = before.log.commit if before else leader.log.commit
        voters = [member.id for member in leader.voters]
        return [
            member
            for member in leader.members
            if (report := self.running(member, leader.cluster_id)) is not None
            and (report.log.leader, report.log.term) == (leader.id, leader.log.term)
            and report.log.applied >= commit
            and [each.id for each in report.voters] == voters
            and member.id not in leader.diverged
        ]

    def tolerance(self, leader: Report, earlier: Survey | None) -> int:
        """Return how many more voters may fail. It is negative if the healthy ones are no majority."""
        return sum(not member.is_learner for member in self.healthy(leader, earlier)) - quorum(len(leader.voters))

    def describe(self, seat: Seat) -> str:
        """Return a clause on a seat that is not a healthy member."""
        answer = self.answer(seat)
        if isinstance(answer, NoReport):
            return f"{seat.name} does not report ({answer.reason})"
        if answer.cause is Cause.DIVERGED:
            return f"{seat.name} waits for {answer.waiting or 'a person'}"
        if answer.state is not State.MEMBER:
            return f"{seat.name} is {answer.state.value}"
        if (leader := self.leader()) is not None and leader.cluster_id != answer.cluster_id:
            return f"{seat.name} has the data of another cluster"
        if leader is not None and missing_bytes(answer, leader.needed_bytes):
            return f"{seat.name} is behind, and short of disk space"
        return f"{seat.name} is " + ("behind" if answer.log.leader else "without a leader")

    def other_list(self, report: Report) -> str:
        """Return a clause on how the list of *report* differs; empty if it does not."""
        more, less = set(report.listed) - set(self.listed), set(self.listed) - set(report.listed)
        ways = [f"{how} {', '.join(map(str, sorted(it)))}" for how, it in (("has", more), ("lacks", less)) if it]
        return f"the list of {report.name} {' and '.join(ways)}" if ways else ""
