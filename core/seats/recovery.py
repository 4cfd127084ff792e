"""Whether a seat may give up its cluster or its data, as a person asks, and what that may lose."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.membership.strict_reconfig import quorum
from actcd.core.seats.report import NoReport, State
from actcd.core.seats.status import why_not_stop
from actcd.core.seats.survey import names, place_of

if TYPE_CHECKING:
    from actcd.core.seats.report import Report
    from actcd.core.seats.status import Status
    from actcd.core.seats.survey import Survey


class Refused(Exception):
    """The text is for the operator."""


class Recovery(NamedTuple):
    source: Report
    warnings: tuple[str, ...]
    """Sentences that describe the possible loss."""


def plan_recovery(name: str, survey: Survey) -> Recovery:
    """Return the plan for a new cluster from the data of the seat *name*. Raises Refused."""
    if (leader := survey.leader()) is not None:
        raise Refused(f"{leader.name} leads a cluster, so there is nothing to recover; see `actcd cluster status`")
    for seat in survey.answers:
        if isinstance(answer := survey.answer(seat), NoReport) and answer.has_no_list:
            raise Refused(f"{seat.name} runs without the list, and may have a majority or newer data: stop it first")
    best = survey.most_advanced()
    if best is None:
        raise Refused("no running member has data. Start those that have some, or restore a snapshot or an archive")
    if len({report.cluster_id for report in survey.reports if report.state is State.MEMBER}) > 1:
        raise Refused("the seats belong to different clusters: stop those whose data is not wanted")
    own = next((each for each in survey.reports if each.name == name and each.state is State.MEMBER), None)
    if own is None or own.is_blank or own.log.end != best.log.end:
        raise Refused(f"{best.name} has the most advanced log of the running members: run this command there")
    absent = [place_of(each, survey.listed) for each in own.voters if survey.running(each, own.cluster_id) is None]
    if len(own.voters) - len(absent) >= quorum(len(own.voters)):
        raise Refused("a majority of the voters runs. If they elect no leader, they cannot reach each other")
    warnings = [
        f"{name} has revision {own.revision}, and {own.log.last - own.log.applied} further entries, which are kept.",
        f"Writes that only {names(absent)} had stored are lost, even if they were acknowledged.",
    ]
    if silent := [seat for seat in absent if survey.report(seat) is None]:
        warnings.append(
            f"{names(silent)} did not answer. Make sure that they are stopped: while they run and cannot reach {name}, "
            "they may serve as a second cluster."
        )
    if others := [each.name for each in survey.reports if each.state is State.MEMBER and each.name != name]:
        warnings.append(f"{', '.join(others)} will stop serving, and wait for `actcd cluster rejoin`.")
    return Recovery(own, tuple(warnings))


def check_rejoin(name: str, found: Status) -> None:
    """Raise Refused unless a cluster runs that does not need the data of the seat *name*."""
    if reason := why_not_stop(name, found):
        raise Refused(f"the data of {name} may still be needed: {reason}")
