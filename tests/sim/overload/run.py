"""Runs a mix of clients on the real actors, and compares the outcomes with and without the protection."""

from dataclasses import replace
from functools import partial
from itertools import count
from math import inf
from struct import Struct
from typing import NamedTuple

import pytest

from actcd.actors.runtime.scheduler import SLICE_S
from actcd.core.apply.applier import Applier
from actcd.core.raft.role import Role
from actcd.net.rpc import Code
from actcd.proto import rpc_pb2 as pb
from actcd.testing.history.revisions import Failure
from tests.sim.cluster import Cluster
from tests.sim.connections import Call
from tests.sim.overload import mixes
from tests.sim.schedule import Trace
from tests.sim.service.run import settings_of

COST_MARK, COST = b"cost:", Struct("d")
"""A value begins with these, and the time to apply it."""

ENDS_WITHIN_S = 120.0


class Write(NamedTuple):
    began_s: float
    """Since the clients have started."""
    took_s: float
    error: str
    """Empty if it was answered in time."""


class Client:
    def __init__(self, run, number, writer):
        self.writes = []
        self.open_count = 0
        self._run, self._name, self._writer = run, f"c{number}", writer
        self._numbers = count()
        begins_s = [n / writer.per_s for n in range(round(writer.per_s * writer.lasts_s))] + writer.workers * [0.0]
        for begin_s in begins_s:
            self._write_after(writer.begins_s + begin_s)

    def _write_after(self, delay_s):
        self.open_count += 1
        self._run.cluster.schedule.after(delay_s, self._write)

    def _write(self):
        run, writer, began_s, ends = self._run, self._writer, self._run.now_s, []
        number = next(self._numbers)
        value = COST_MARK + COST.pack(writer.cost_s) + f"{self._name} {number}".encode()  # the checks need it unique
        request = pb.PutRequest(key=self._name.encode(), value=value.ljust(writer.size_bytes))

        def end(error):
            if not ends:
                ends.append(error)
                self._end(Write(began_s, run.now_s - began_s, error))

        def leave():
            if not ends:
                call.leave()
                end("deadline exceeded")

        call = Call(
            run.cluster,
            run.members[writer.member],
            "/etcdserverpb.KV/Put",
            f"{self._name}:{number % writer.connections}",
            request.SerializeToString(),
            lambda status, _: end("" if status.code is Code.OK else status.message),
            None if writer.hides_timeout else writer.timeout_s,
        )
        if writer.timeout_s is not None:
            run.cluster.schedule.after(writer.timeout_s, leave)

    def _end(self, write):
        self.writes.append(write)
        self.open_count -= 1
        if self._writer.workers and self._run.now_s < self._writer.begins_s + self._writer.lasts_s:
            self._write_after(0.0)


def schedule_as_the_real_loop(host):
    """Run long work in slices, and handle all due messages of the core loop before each of them."""
    core = host.loop("Core")
    inboxes = [actor.actor_inbox for actor in host.actors if actor.actor_inbox.dispatcher is core]

    def turn():
        if any(not inbox.empty() and inbox.due_s <= host.schedule.now_s for inbox in inboxes):
            core.call(turn)
        else:
            core.scheduler.turn()

    core.scheduler._slice_s, core.scheduler._wake = SLICE_S, partial(core.call, turn)


class Run:
    """A cluster with the disks and distances of a mix, whose members spend the cost of each write that they apply."""

    def __init__(self, seed, mix, patch):
        settings = replace(
            settings_of(seed),
            members=len(mix.syncs_s),
            clock_rates=(1.0,) * len(mix.syncs_s),
            hop_s=0.0,
            latency_s=0.0002,
            segment_size_bytes=1 << 20,
        )
        self.cluster = cluster = Cluster(seed, Trace(0), settings=settings)
        cluster.network.calm = True
        cluster.checks.check = lambda _member: None  # the other simulations check raft, which takes most of the time
        assert cluster.schedule.run_until(30.0, lambda: all(each.engine.open for each in cluster.members))
        self.members = sorted(cluster.members, key=lambda each: each.raft.role is not Role.LEADER)
        for member, sync_s in zip(self.members, mix.syncs_s, strict=True):
            member.next_sync_s = partial(float, sync_s)
            schedule_as_the_real_loop(member.host)
            far = self.members[-1].id
            cluster.network.link(member.id, far).extra_s = cluster.network.link(far, member.id).extra_s = mix.distance_s
        self._slowness = {id(each.booted.applier): mix.slowness[n] for n, each in enumerate(self.members)}
        begin = Applier.begin
        patch.setattr(Applier, "begin", lambda *args: self._spend(*args[:2]) or begin(*args))
        self._began_s = cluster.schedule.now_s

    @property
    def now_s(self):
        return self.cluster.schedule.now_s - self._began_s

    def _spend(self, applier, entry):
        if (at := entry.data.find(COST_MARK)) >= 0:
            [cost_s] = COST.unpack_from(entry.data, at + len(COST_MARK))
            self.cluster.schedule.spent_s += cost_s * self._slowness[id(applier)]

    def serve(self, writers):
        """Return the writes of each of the *writers*. Raises Failure."""
        term, schedule = self.members[0].raft.term, self.cluster.schedule
        clients = [Client(self, number, writer) for number, writer in enumerate(writers)]
        if not schedule.run_until(schedule.now_s + ENDS_WITHIN_S, lambda: not any(each.open_count for each in clients)):
            raise Failure("writes have no end")
        if {each.raft.term for each in self.members} != {term}:
            raise Failure("there was an election")
        return [client.writes for client in clients]


def writes_of(mix, seed=0, *, is_protected=True):
    with pytest.MonkeyPatch.context() as patch:
        if not is_protected:
            patch.setattr("actcd.core.apply.overload.EVIDENCE_S", inf)
        return Run(seed, mix, patch).serve(mix.writers)


def harm_of(mix, seed=0):
    """Return how the protection harms an innocent client, or an empty text, and the number of innocent clients.

    A client is innocent if it is more patient than every client that fails without the protection.
    """
    unprotected, protected = writes_of(mix, seed, is_protected=False), writes_of(mix, seed)
    timeouts_s = [writer.timeout_s or inf for writer in mix.writers]
    failing_s = [timeouts_s[n] for n, writes in enumerate(unprotected) if any(write.error for write in writes)]
    innocents = [n for n, timeout_s in enumerate(timeouts_s) if timeout_s > max(failing_s, default=0.0)]
    for number in innocents:
        errors = [write.error for write in protected[number] if write.error]
        if errors:
            return f"{len(errors)} of {len(protected[number])} writes of client {number} fail: {errors[0]}", 0
        off_s, on_s = (sorted(write.took_s for write in each[number]) for each in (unprotected, protected))
        # Without any failure, each write is compared with that of the same rank; otherwise the slowest ones are.
        for off, on in [(off_s[-1], on_s[-1]), *([] if failing_s else zip(off_s, on_s, strict=False))]:
            if on > 2 * off + 0.1:
                return f"a write of client {number} takes {on:.2f} s instead of {off:.2f} s", 0
    return "", len(innocents)


def run(seed):
    """Return the failure of *seed* or an empty text, its mix, and the number of its innocent clients."""
    mix = mixes.from_seed(seed)
    try:
        harm, innocents_count = harm_of(mix, seed)
    except Failure as failure:
        harm, innocents_count = str(failure), 0
    return harm, mix, innocents_count
