"""The reports of a cluster's seats, from which steps are decided."""

from copy import copy

import pytest

from actcd.core.membership.member import Member
from actcd.core.seats.leader_step import leader_step
from actcd.core.seats.listed import Policy, Seat
from actcd.core.seats.memory import Memory
from actcd.core.seats.own_step import own_step
from actcd.core.seats.report import LogPosition, NoReport, Report, State
from actcd.core.seats.survey import Survey

CLUSTER = 77
SILENT = NoReport("connection refused")
NO_LIST = NoReport("it runs without the list", has_no_list=True)
USUAL = Policy()
LOG = LogPosition(2, ord("a"), 2, 9, 9, 9)
LEADERLESS = LOG._replace(leader=0)


def cases(names, rows):
    """Parametrize a test with the values of *rows*, whose keys are the ids."""
    return pytest.mark.parametrize(names, rows.values(), ids=list(rows))


def summary(step):
    """Return the kind and the subject of *step*. As tuples, `Add(member)` and `Promote(member)` are equal."""
    match type(step).__name__:
        case "Add" | "Promote" | "Remove" | "Move" | "Transfer" as kind:
            return f"{kind} {step.member.name}"
        case "CompareHashes":
            return f"CompareHashes {''.join(map(chr, step.members))}"
        case "Become":
            return f"Become {step.state.value}"
        case "Vote" | "Wait" as kind:
            return f"{kind} {step[0]}"
        case "Start" if step.keeps_ids:
            return "Start with its ids"
        case kind:
            return kind if step else "nothing"


def is_step(step, expected):
    """Return whether *expected* is the summary of *step*. For a wait, it names only a part of the reason."""
    if expected.startswith("Wait "):
        return summary(step).startswith("Wait ") and expected.removeprefix("Wait ") in step.reason
    return summary(step) == expected


def seat(name):
    return Seat(name, f"http://{name}:2380")


def member(name, **fields):
    return Member(ord(name), (seat(name).url,), name=name)._replace(**fields)


def members(voters, learners=""):
    return (*map(member, voters), *(member(name, is_learner=True) for name in learners))


class Scene:
    """The seats of *listed*. Those of *voters* are healthy members, led by the first one; the others are empty."""

    def __init__(self, listed="abc", voters="abc", learners=""):
        self.listed = tuple(map(seat, listed))
        stored = members(voters, learners)
        log = LOG._replace(leader=ord(voters[0])) if voters else LogPosition()
        self.answers = {name: Report(name, self.listed, State.EMPTY, 1000 + ord(name), "3.7.4") for name in listed}
        for each in stored:
            self.answers[each.name] = Report(
                each.name, self.listed, State.MEMBER, each.id, "3.7.4", cluster_id=CLUSTER, members=stored, log=log
            )
        self.memory, self.now_s, self.connected, self.policy = Memory(), 0.0, set(), USUAL

    def change(self, names, **fields):
        for name in names:
            self.answers[name] = self.answers[name]._replace(**fields)

    def given(self, **attributes):
        """Return a copy with these *attributes*, and with an empty memory."""
        scene = copy(self)
        vars(scene).update(answers=dict(self.answers), memory=Memory(), **attributes)
        return scene

    def where(self, names, answer=None, **fields):
        """Return a copy in which the seats *names* give *answer*, or have these *fields* in their reports."""
        scene = self.given()
        scene.answers |= {name: (answer or self.answers[name])._replace(**fields) for name in names}
        return scene

    def emptied(self, names):
        """Return a copy in which the seats *names* have lost their disks."""
        scene = self.given()
        scene.answers |= {name: Report(name, self.listed, State.EMPTY, 2000 + ord(name), "3.7.4") for name in names}
        return scene

    @property
    def survey(self):
        return Survey(self.listed, {seat(name): answer for name, answer in self.answers.items()})

    def lead(self, after_s=0.0, policy=None):
        self.now_s += after_s
        self.memory.see(self.answers["a"], self.survey, self.now_s)
        return leader_step(self.answers["a"], self.survey, self.memory, self.connected, policy or self.policy)

    def own(self, name, earlier=None, policy=None):
        return own_step(self.answers[name], self.survey, earlier, policy or self.policy)

    def hashes(self, **by_name):
        self.memory.keep_hashes({ord(name): made for name, made in by_name.items()}, self.now_s, is_complete=True)
