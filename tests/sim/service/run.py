"""One run: steady clients at every member, and illnesses one after the other."""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from math import inf
from random import Random

import pytest

from actcd.core.errors import MemberBehind
from actcd.core.raft.role import Role
from actcd.proto import rpc_pb2 as pb
from actcd.testing.history.revisions import Failure
from tests.sim.cluster import Cluster
from tests.sim.connections import Call
from tests.sim.reused_leases import LeaseReuser
from tests.sim.service.clients import SHORT_TTL_S, TTL_S, DyingHolder, Holder, Requests, Watcher
from tests.sim.service.contenders import Contender
from tests.sim.service.illnesses import ILLNESSES
from tests.sim.service.plants import PLANTS
from tests.sim.settings import from_seed

BOUND_S = 0.25
"""Longest time of a request at a healthy member, without the delay of the illness."""
SPLIT_VOTE_S = 0.4
"""Added with five members, where two of the four survivors can become candidates."""
RECOVERY_S = 2.0
"""After an illness, its members count as sick for this long."""
REQUEST_TIMEOUT_S = 7.0
MARGIN = 0.95
"""A member may react at this share of a threshold, because it counts ticks of its own clock."""
REQUESTS_PER_S = 12
IDS_PER_REUSER = 1 << 32
BEHIND_S = 3.0
LEADERLESS_S = 5.0
"""Times in which a member ends its watches when it is behind, and when it has no leader."""


def settings_of(seed):
    """Return a cluster on cloud volumes and a network that keeps order and loses nothing, as TCP does."""
    random = Random(f"service {seed}")
    members = random.choice((3, 3, 3, 5))
    return replace(
        from_seed(seed),
        members=members,
        clients=0,
        watchers=0,
        faults=(),
        hop_s=random.choice((0.0, 0.0002)),
        sync_s=random.choice((0.001, 0.004, 0.01)),
        latency_s=random.choice((0.0002, 0.001, 0.003)),
        background_sync=False,
        in_order=True,
        clock_rates=tuple(random.uniform(0.99, 1.01) for _ in range(members)),
        lease_checkpoint_s=inf,
        snapshot_count=10_000,
        catch_up_entries=5000,
        changes_members=False,
        authenticates=False,
        segment_size_bytes=65536,
    )


class Disk:
    """The durations of a member's syncs."""

    def __init__(self, run, member):
        self.sync_s = run.cluster.settings.sync_s
        self._run = run
        self._hangs_until_s = 0.0
        member.next_sync_s = self._next_sync_s

    def hang(self, length_s):
        self._hangs_until_s = self._run.now_s + length_s

    def _next_sync_s(self):
        now_s = self._run.now_s + self._run.cluster.schedule.spent_s
        return max(0.0, self._hangs_until_s - now_s) + self.sync_s * self._run.random.uniform(0.8, 1.2)


class Run:
    """Illnesses set *sick*, whose clients may fail, and *frozen*, which do not even respond.

    Clients of members that are only *delayed* must be served.
    """

    def __init__(self, seed, trace):
        self.random = Random(f"illnesses {seed}")
        self.cluster = Cluster(seed, trace, settings=settings_of(seed))
        self.cluster.network.calm = True
        self.after = self.cluster.schedule.after
        self.disks = {member: Disk(self, member) for member in self.cluster.members}
        self.sick = self.frozen = self.delayed = set()
        self.lock_holder = None
        self._sick_until_s = {}
        self.bound_s, self.sick_silence_s = BOUND_S, BEHIND_S
        self.elected_s = 0.0
        self.requests = Requests(self)
        self._clients = [self.requests]
        self._leases = count(1)
        self._leaders_count = 0
        self._was_transferred = False

    @property
    def now_s(self):
        return self.cluster.schedule.now_s

    def play(self, names):
        members = self.cluster.members
        self._await(lambda: all(member.engine.open for member in members))
        for member in members:
            self.requests.send_steadily(member, REQUESTS_PER_S / len(members))
            self._clients += [Watcher(self, member), Holder(self, member, self._grant(TTL_S))]
        contenders = [Contender(self, member, self._grant(3600)) for member in members]
        self._clients += contenders
        for name in names:
            self._suffer(name)
        self.bound_s, before = BOUND_S, sum(each.acquired_count for each in contenders)
        self._await(lambda: sum(each.acquired_count for each in contenders) >= before + len(members))

    def bound_at(self, member):
        return self.bound_s + (self.delay_s if member in self.delayed else 0.0)

    def was_sick(self, member, since_s):
        return member in self.sick or self._sick_until_s.get(member, -inf) > since_s

    def may_be_behind(self, member, at_least_s=0.0):
        return member in self.delayed and min(self.now_s - self._delayed_s, self.delay_s) >= MARGIN * max(
            self.behind_s, at_least_s
        )

    def may_fail(self, member, status, since_s):
        """Whether a member that is far behind has refused a call at its entrance."""
        is_refused = status.message == MemberBehind.text and self.now_s - since_s < BOUND_S
        return is_refused and self.may_be_behind(member, REQUEST_TIMEOUT_S)

    def _suffer(self, name):
        act, members = ILLNESSES[name], self.cluster.members
        self.wait(self.random.uniform(0.0, 1.0))
        [self.leader] = [member for member in members if member.raft.role is Role.LEADER]
        self.followers = [member for member in members if member is not self.leader]
        self.follower, self.other = self.random.sample(self.followers, 2)
        dying = self.hold_lease(self.random.uniform(0.0, 2.0))
        self.cluster.schedule.note("", f"{name}: leader {self.leader.name}, follower {self.follower.name}")
        self.bound_s = BOUND_S + act.delay_s + (SPLIT_VOTE_S if len(members) > 3 and act.elections == (1,) else 0.0)
        self._elections, before = act.elections, self._leaders_count
        act(self)
        self._heal()
        self._await(lambda: dying.has_ended)
        if self._leaders_count - before not in self._elections:
            raise Failure(f"{name} caused {self._leaders_count - before} elections instead of {self._elections}")
        self._was_transferred |= self._leaders_count > before

    def _heal(self):
        self.cluster.network.heal()
        for member, disk in self.disks.items():
            disk.sync_s = self.cluster.settings.sync_s
            if not member.running:
                self.cluster.faults.start(member)
        self.wait(RECOVERY_S)
        self._sick_until_s |= dict.fromkeys(self.sick, self.now_s)
        self.sick = self.frozen = self.delayed = set()
        self.sick_silence_s = BEHIND_S

    def _grant(self, ttl_s):
        lease = next(self._leases)
        self.call(self.cluster.members[0], "Lease/LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=ttl_s))
        return lease

    def _await(self, is_done):
        if not self.cluster.schedule.run_until(self.now_s + 20.0, lambda: self._check() or is_done()):
            raise Failure("the cluster makes no progress")

    def _check(self):
        if (leaders_count := len(self.cluster.checks.raft.leaders)) > self._leaders_count:
            self._leaders_count, self.elected_s = leaders_count, self.now_s
        for client in self._clients:
            client.check()

    # -- for illnesses -------------------------------------------------------------------------------------------------

    def wait(self, length_s):
        self.after(length_s, lambda: None)  # the schedule would jump past the end
        self.cluster.schedule.run_until(self.now_s + length_s, self._check)

    def call(self, member, method, request):
        """Wait for the response to one call, and return its status and message."""
        answers = []
        payload = request.SerializeToString()
        Call(self.cluster, member, f"/etcdserverpb.{method}", "client", payload, lambda *it: answers.append(it))
        self._await(lambda: answers)
        return answers[0]

    def await_successor(self):
        """Wait until a follower leads, and has committed an entry of its term.  Return that term."""
        nodes = [member.raft for member in self.followers]
        self._await(lambda: any(it.role is Role.LEADER and it.log.matches(it.commit, it.term) for it in nodes))
        return max(node.term for node in nodes)

    def await_equal_stores(self):
        """Wait until all members have applied all committed entries."""
        nodes = [member.raft for member in self.cluster.members]
        self._await(lambda: min(node.applied for node in nodes) == max(node.commit for node in nodes))

    def reuse_lease(self):
        return LeaseReuser(self.cluster, next(self._leases) * IDS_PER_REUSER, self.followers)

    def delay(self, member, lengths_s, behind_s):
        """Return one of *lengths_s*, for which *member* will be delayed.  After *behind_s*, it counts as behind."""
        self.delayed, self._delayed_s, self.behind_s = {member}, self.now_s, behind_s
        self.delay_s = self.random.choice(lengths_s)
        return self.delay_s

    def add(self, client):
        self._clients.append(client)

    def hold_lease(self, length_s):
        holder = DyingHolder(self, self.leader, self._grant(SHORT_TTL_S), self.now_s + length_s)
        self._clients.append(holder)
        return holder

    def pause(self, members, length_s):
        for member in members:
            member.host.pause(length_s)
        self.wait(length_s)

    def cut(self, member, others):
        self.sick, self.sick_silence_s = {member}, LEADERLESS_S
        for other in others:
            self.cluster.network.link(member.id, other.id).cut = True
            self.cluster.network.link(other.id, member.id).cut = True

    def move(self, leader, to):
        request = pb.MoveLeaderRequest(targetID=to.id).SerializeToString()
        Call(self.cluster, leader, "/etcdserverpb.Maintenance/MoveLeader", "operator", request, lambda *_: None)

    def excuse_recent_transfer(self):
        """Allow a slow leader to stay if it may have got its leadership by a transfer."""
        if self._was_transferred:
            self._elections = (0, 1)


def illnesses_of(seed, plant=""):
    """Return two illnesses.  Consecutive seeds begin with each one in turn."""
    names = list(ILLNESSES)
    return [PLANTS[plant].illness] if plant else [names[seed % len(names)], Random(seed).choice(names)]


def run(seed, trace, plant=""):
    """Return the broken guarantee, or an empty text, and the number of successful requests."""
    with pytest.MonkeyPatch.context() as patches:
        if plant:
            patches.setattr(PLANTS[plant].target, PLANTS[plant].replacement)
        played = Run(seed, trace)
        try:
            played.play(illnesses_of(seed, plant))
        except Failure as failure:
            return str(failure), played.requests.count
    return "", played.requests.count
