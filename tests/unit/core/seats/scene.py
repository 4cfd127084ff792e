"""The reports of a cluster's seats, from which steps are decided."""

from actcd.core.membership.member import Member
from actcd.core.seats.leader_step import leader_step
from actcd.core.seats.listed import Policy, Seat
from actcd.core.seats.memory import Memory
from actcd.core.seats.own_step import own_step
from actcd.core.seats.report import LogPosition, NoReport, Report, State
from actcd.core.seats.survey import Survey

CLUSTER = 77
SILENT = NoReport("connection refused")
USUAL = Policy()


def seat(name):
    return Seat(name, f"http://{name}:2380")


def member(name, **fields):
    return Member(ord(name), (seat(name).url,), name=name)._replace(**fields)


class Scene:
    """The seats of *listed*. Those of *voters* are healthy members, led by the first one; the others are empty."""

    def __init__(self, listed="abc", voters="abc", learners=""):
        self.listed = tuple(map(seat, listed))
        members = (*map(member, voters), *(member(name, is_learner=True) for name in learners))
        log = LogPosition(2, ord(voters[0]), 2, 9, 9, 9) if voters else LogPosition()
        self.answers = {name: Report(name, self.listed, State.EMPTY, 1000 + ord(name), "3.7.4") for name in listed}
        for each in members:
            self.answers[each.name] = Report(
                each.name, self.listed, State.MEMBER, each.id, "3.7.4", CLUSTER, members=members, log=log
            )
        self.memory, self.now_s, self.connected = Memory(), 0.0, set()

    def change(self, names, **fields):
        for name in names:
            self.answers[name] = self.answers[name]._replace(**fields)

    @property
    def survey(self):
        return Survey(self.listed, {seat(name): answer for name, answer in self.answers.items()})

    def lead(self, after_s=0.0, policy=USUAL):
        self.now_s += after_s
        self.memory.see(self.answers["a"], self.survey, self.now_s)
        return leader_step(self.answers["a"], self.survey, self.memory, self.connected, policy)

    def own(self, name, earlier=None, policy=USUAL):
        return own_step(self.answers[name], self.survey, earlier, policy)

    def hashes(self, **by_name):
        self.memory.keep_hashes({ord(name): made for name, made in by_name.items()}, self.now_s, is_complete=True)
