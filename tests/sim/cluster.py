"""One run: a cluster, its clients and its faults, from a seed to a result.

The first phase tests safety: faults occur, and the checks run after every step.  The second phase tests liveness: the
faults end, and the cluster must recover within a time limit.
"""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from actcd.core.alarms.alarm_store import Alarm
from actcd.core.raft.role import Role
from actcd.daemon.bootstrap.existing_cluster import RemoteCluster
from actcd.testing.history.revisions import Failure
from tests.sim.checker import Checks
from tests.sim.clients import SimClient
from tests.sim.faults import Faults
from tests.sim.leaks import check_leaks
from tests.sim.leases import Leases
from tests.sim.member import SimMember
from tests.sim.membership import MembershipNemesis
from tests.sim.model import Model
from tests.sim.mutants import NONE, PLANTS
from tests.sim.network import Network
from tests.sim.reused_leases import LeaseReuser
from tests.sim.schedule import Schedule, Trace
from tests.sim.settings import LIVENESS_S, SAFETY_S, Settings, dispatcher, from_seed
from tests.sim.users import Users
from tests.sim.watchers import Watcher
from tests.support.large_revisions import make_revisions_large, save_indexes_often

if TYPE_CHECKING:
    from actcd.actors.runtime.actor import NodeActor
    from actcd.actors.runtime.address import Address
    from actcd.core.types import MemberId

ANSWERS_AFTER_FAULTS = 3
"""Responses that each client must get after the faults have ended."""

SALT = b"$2a$04$simulatedsimulatedsime"
"""A random salt would change the checksums of the log, their lengths, and thus the place where a crash tears it."""

LEADERLESS_S = 5.0
"""Time after which all members have noticed that the leader is gone."""

FIRST_REUSED_LEASE = 1
"""The ids of the other clients' leases begin at 2^32."""

LEASES_OVERDUE_S = 5.0
"""How long an expired lease may still exist.  A new leader extends each lease by an election timeout."""


class Result(NamedTuple):
    """The result of a run."""

    seed: int
    failure: str
    trace: Trace
    virtual_s: float
    deliveries: int
    answers: int
    events: int
    revision: int
    terms: int
    settings: Settings


class Cluster:
    """All parts of one run."""

    def __init__(self, seed: int, trace: Trace, plant: str = "", settings: Settings | None = None) -> None:
        self.seed = seed
        self.settings = settings or settings_of(seed, plant)
        self.planted = PLANTS[plant] if plant else NONE
        self.schedule = Schedule(Random(f"schedule {seed}"), trace)
        self.network = Network(self.schedule, Random(f"network {seed}"), self.settings)
        self.truth = Model()
        self.leases = Leases(self.schedule, max(self.settings.clock_rates))
        self.checks = Checks(self.truth, self.leases)
        self.floor = 0
        """The highest revision in any client's response, except for serializable reads."""
        self.refused: list[bytes] = []
        """Values of rejected writes, which must never appear in the store."""
        self.members = [SimMember(number, self) for number in range(1, self.settings.members + 1)]
        self.gone: set[int] = set()
        """Ids of members that were removed permanently."""
        self.faults = Faults(self)
        for member in self.members:
            self.faults.start(member)
        self.users = Users(self) if self.settings.authenticates else None
        self.clients = [SimClient(number, self) for number in range(1, self.settings.clients + 1)]
        self.watchers = [Watcher(number, self) for number in range(1, self.settings.watchers + 1)]
        self.operator = MembershipNemesis(self) if self.settings.changes_members else None

    def plant(self, actor: NodeActor[Any]) -> Address[Any]:
        """Return the address of *actor* for other actors.  With a planted bug, it is that of the mutant."""
        planted = self.planted
        if planted.make is not None and type(actor) is planted.kind:
            return planted.make(actor)
        return actor.actor_ref

    def found_by(self, joining: SimMember) -> RemoteCluster | None:
        """Return the cluster as a member describes it that knows *joining*; None if no running member does."""
        for member in self.members:
            if member.running:
                known = tuple(member.booted.applier.cluster.members)
                if joining.id in {each.id for each in known}:
                    return RemoteCluster(member.booted.metadata.cluster_id, known)
        return None

    def add(self, number: int, member_id: MemberId) -> None:
        """Start a member that was added to the cluster."""
        member = SimMember(number, self, joining=member_id)
        self.members.append(member)
        self.faults.start(member)

    def retired(self, member: SimMember) -> None:
        """Remove a member that has noticed its removal.  Raises Failure if the operator has not requested that."""
        if self.operator is None or member.id not in self.operator.removing:
            raise Failure(f"{member.name} considers itself removed, but the operator has not removed it")
        self.gone.add(member.id)
        if member in self.members:
            self.schedule.note(member.name, "was removed")
            self.members.remove(member)
            if member.running:
                member.end(power=False)

    def run(self) -> None:
        """Run both phases.  Raises Failure."""
        reuser = LeaseReuser(self, FIRST_REUSED_LEASE, self.members)
        self.schedule.run_until(SAFETY_S)
        reuser.stop()
        self.schedule.note("", "faults end")
        self.faults.end()
        answers = [client.answered_ok for client in self.clients]

        def served() -> bool:
            pairs = zip(self.clients, answers, strict=True)
            return all(client.answered_ok >= before + ANSWERS_AFTER_FAULTS for client, before in pairs)

        if not self.schedule.run_until(SAFETY_S + LIVENESS_S, served):
            raise Failure(f"clients are not served: {[client.answered_ok for client in self.clients]} since {answers}")
        for client in self.clients:
            client.stop()
        self._settle("the last request")
        if len(self.members) > 1:
            survivor, *others = self.members
            for member in others:
                member.end(power=False)
            self.schedule.run_until(self.schedule.now_s + LEADERLESS_S)
            check_leaks(self, survivor)
        # Some errors on disk are detected only by the next start.
        for member in self.members:
            member.end(power=member.number % 2 == 0)
        for member in self.members:
            self.faults.start(member)
        self._settle("a last restart")
        self._check_refused()
        if self.operator is not None and self.settings.shrinks:
            self.operator.shrink_to_one()
            self._settle("shrinking to one member")

    def _settle(self, after: str) -> None:
        if not self.schedule.run_until(self.schedule.now_s + LIVENESS_S, lambda: not self._unsettled()):
            raise Failure(f"not settled {LIVENESS_S} s after {after}: {self._unsettled()}")

    def _unsettled(self) -> str:
        """Return the reason why the cluster is not fully recovered; empty if it is."""
        if self.operator is not None and self.operator.unfinished:
            return self.operator.unfinished
        down = [member.name for member in self.members if not member.running]
        if down:
            return f"{down} are down"
        leaders = [member.name for member in self.members if member.raft.role is Role.LEADER]
        if len(leaders) != 1:
            return f"{leaders} lead"
        applied = {member.name: member.booted.applier.store.applied_index for member in self.members}
        commits = {member.raft.commit for member in self.members}
        if len({*applied.values(), *commits}) != 1:
            return f"applied {applied}, committed {sorted(commits)}"
        stores = {member.name: member.booted.applier.store for member in self.members}
        unwritten = [name for name, store in stores.items() if store.unsealed or store.staging.writing]
        if unwritten:
            return f"{unwritten} have changes that are not written"
        if len({member.backend.digest_now() for member in self.members}) != 1:
            raise Failure(f"stores differ at index {applied}")
        unverified = [text for client in self.clients for text in client.unverified.values()]
        if unverified:
            return f"no store contains the acknowledged writes: {unverified}"
        behind = [watcher.name for watcher in self.watchers if not watcher.complete]
        if behind:
            return f"{behind} lack events"
        reading = {member.name: member.backend.open_snapshots.count for member in self.members}
        if max(reading.values()) > (dispatcher() == "threads"):  # there, the published view is pinned
            return f"no client is active, but views of the store are open: {reading}"
        busy = [member.name for member in self.members if member.checks_snapshots]
        if busy:
            return f"{busy} are still transferring snapshots"
        overdue = self.leases.overdue(LEASES_OVERDUE_S)
        if overdue:
            return f"leases {[f'{lease:x}' for lease in overdue]} have not ended"
        return ""

    def _check_refused(self) -> None:
        for value in self.refused:
            revision = self.truth.revision_of(value)
            if revision is not None:
                raise Failure(f"the write of {value!r} was rejected, but took effect at revision {revision}")
        for member in self.members:
            member.check_whole()
            if member.booted.applier.alarms.active(Alarm.CORRUPT):
                raise Failure(f"{member.name} has the alarm CORRUPT, although all stores are equal")
        if self.floor > self.truth.revision:
            raise Failure(f"revision {self.floor} was acknowledged, but the store is at {self.truth.revision}")


def settings_of(seed: int, plant: str) -> Settings:
    """Return the settings of *seed*, changed so that the bug *plant* can have an effect."""
    settings = from_seed(seed)
    if not plant:
        return settings
    changed = replace(settings, faults=PLANTS[plant].faults, **PLANTS[plant].changes)
    rates = [changed.clock_rates[number % settings.members] for number in range(changed.members)]
    return replace(changed, clock_rates=tuple(rates))


def run(seed: int, *, lines_max: int | None = 200, plant: str = "") -> Result:
    """Run *seed* and return the result."""
    trace = Trace(lines_max)
    failure = ""
    cluster = Cluster(seed, trace, plant)
    try:
        with pytest.MonkeyPatch.context() as limits:
            limits.setattr("bcrypt.gensalt", lambda *_, **__: SALT)
            save_indexes_often(limits, cluster.settings.unsaved_changes)
            if cluster.settings.rows_per_step:
                make_revisions_large(limits, cluster.settings.rows_per_step)
            cluster.run()
    except Failure as failed:
        failure = str(failed)
        cluster.schedule.note("!", failure)
    return Result(
        seed,
        failure,
        trace,
        cluster.schedule.now_s,
        cluster.schedule.deliveries,
        sum(client.answered_ok for client in cluster.clients),
        sum(watcher.events for watcher in cluster.watchers),
        cluster.truth.revision,
        len(cluster.checks.raft.leaders),
        cluster.settings,
    )
