"""Runs a mix of clients on the real actors, and checks that the protection harms no client, and ends."""

from dataclasses import replace
from functools import partial
from itertools import count
from math import inf
from struct import Struct
from typing import NamedTuple

import pytest

from actcd.actors.runtime.scheduler import SLICE_S
from actcd.core.apply.applier import Applier
from actcd.core.apply.overload import Hold
from actcd.core.raft.fitness import SLOW_FACTOR
from actcd.core.raft.leader import Leader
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
SETTLES_S = 2.0
"""Time for the writes that were held when the backlog had drained."""
CALM_S = 6.0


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
        self.ends_s = writer.begins_s + writer.lasts_s
        for _ in range(writer.workers or writer.portion or 1):
            self._write_after(writer.begins_s)

    def _write_after(self, delay_s):
        self.open_count += 1
        self._run.cluster.schedule.after(delay_s, self._write)

    def _write(self):
        run, writer, began_s, ends = self._run, self._writer, self._run.now_s, []
        number = next(self._numbers)
        if writer.per_s and began_s + 1.5 / writer.per_s < self.ends_s:
            self._write_after(1 / writer.per_s)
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
            run.cluster.schedule.after(writer.killed_after_s or writer.timeout_s, leave)

    def _end(self, write):
        self.writes.append(write)
        self.open_count -= 1
        writer = self._writer
        if self._run.now_s < self.ends_s:
            for _ in range(1 if writer.workers else writer.portion * (self.open_count <= writer.portion // 10)):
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

    def __init__(self, seed, mix, patch, **changes):
        settings = replace(
            settings_of(seed),
            members=len(mix.syncs_s),
            clock_rates=(1.0,) * len(mix.syncs_s),
            hop_s=0.0,
            latency_s=0.0002,
            segment_size_bytes=1 << 20,
            **changes,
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
        for fault in mix.faults:
            cluster.schedule.after(fault.begins_s, partial(self._inflict, fault))

    def _inflict(self, fault):
        member = self.members[fault.member]
        if fault.kind == "stalls":
            member.host.hold_entries(fault.lasts_s)
        elif fault.kind == "pauses":
            member.host.pause(fault.lasts_s)
        else:
            member.raft.transfer_leader(member.id)

    @property
    def now_s(self):
        return self.cluster.schedule.now_s - self._began_s

    def _spend(self, applier, entry):
        if (at := entry.data.find(COST_MARK)) >= 0:
            [cost_s] = COST.unpack_from(entry.data, at + len(COST_MARK))
            self.cluster.schedule.spent_s += cost_s * self._slowness[id(applier)]

    def start(self, writers):
        return [Client(self, number, writer) for number, writer in enumerate(writers)]

    def wait_until(self, condition, failure):
        if not self.cluster.schedule.run_until(self.cluster.schedule.now_s + ENDS_WITHIN_S, condition):
            raise Failure(failure)

    def finish(self, clients):
        """Return the writes of each of the *clients*."""
        self.wait_until(lambda: not any(each.open_count for each in clients), "writes have no end")
        return [client.writes for client in clients]

    def drain(self):
        """Wait until all members have applied the entries that any has now."""
        nodes = [each.raft for each in self.members]
        last = max(node.log.last for node in nodes)
        self.wait_until(lambda: all(node.applied >= last for node in nodes), "the backlog stays")


def writes_of(mix, seed=0, *, is_protected=True):
    """Return the writes of each client. Raises Failure, also for an election, unless a slow leader has handed over."""
    with pytest.MonkeyPatch.context() as patch:
        if not is_protected:
            patch.setattr("actcd.core.apply.overload.Overload.hold_of", lambda *_: Hold.NONE)
        reasons, hand_over = [], Leader.hand_over
        patch.setattr(Leader, "hand_over", lambda self, reason: (reasons.append(reason), hand_over(self, reason)))
        run = Run(seed, mix, patch)
        term = run.members[0].raft.term
        writes = run.finish(run.start(mix.writers))
        has_slow_disk = mix.syncs_s[0] > SLOW_FACTOR * min(mix.syncs_s)
        handovers_count = reasons.count("it is slower than the others") if has_slow_disk else 0
        if max(each.raft.term for each in run.members) > term + handovers_count:
            raise Failure("there was an election")
        return writes


def errors_in_calm_of(mix, load_count, seed, usual_backlog_ticks=None):
    """Return the errors of the first *load_count* clients in the calm phase, and its longest backlog in ticks.

    With *usual_backlog_ticks*, that phase begins SETTLES_S after the trouble's backlog has drained to this length.
    """
    with pytest.MonkeyPatch.context() as patch:
        run, calm_s, backlogs = Run(seed, mix, patch), 0.0, []
        clients = run.start(mix.writers)

        def backlog_ticks():
            return max(each.raft.lag.backlog_ticks for each in run.members)

        if usual_backlog_ticks is not None:
            run.finish(clients[load_count:])
            run.wait_until(lambda: run.now_s > mixes.TROUBLE_S, "the time stands still")
            run.drain()
            run.wait_until(lambda: backlog_ticks() <= usual_backlog_ticks, "the backlog stays")
            calm_s = run.now_s + SETTLES_S
        for client in clients[:load_count]:
            client.ends_s = calm_s + CALM_S
        run.wait_until(lambda: backlogs.append(backlog_ticks()) or run.now_s > calm_s + CALM_S, "the time stands still")
        writes = run.finish(clients[:load_count])
    return [[each.error for each in own if each.error and each.began_s >= calm_s] for own in writes], max(backlogs)


def aftermath_of(fresh, troubled, seed=0):
    """Return how a client that a *fresh* cluster serves still fails after the trouble, or an empty text."""
    usual, backlog_ticks = errors_in_calm_of(fresh, len(fresh.writers), seed)
    later, _ = errors_in_calm_of(troubled, len(fresh.writers), seed, backlog_ticks)
    for number in innocents_of(fresh, usual):
        if (errors := later[number]) and not fails_by_itself(fresh, number, seed):
            return f"{len(errors)} writes of client {number} fail after the trouble: {errors[0]}"
    return ""


def fails_by_itself(fresh, number, seed):
    """Return whether a client also fails without trouble and protection, though too rarely for one calm phase."""
    longer = replace(fresh, writers=tuple(replace(each, lasts_s=5 * CALM_S) for each in fresh.writers))
    return any(write.error for write in writes_of(longer, seed, is_protected=False)[number])


def innocents_of(mix, errors):
    """Return the numbers of the clients that are more patient than every client with *errors*."""
    timeouts_s = [writer.timeout_s or inf for writer in mix.writers]
    failing_s = max([timeouts_s[n] for n, own in enumerate(errors) if any(own)], default=0.0)
    return [n for n, timeout_s in enumerate(timeouts_s) if timeout_s > failing_s]


def harm_of(mix, seed=0):
    """Return how the protection harms an innocent client, or an empty text, and the number of innocent clients.

    A client is innocent if it is more patient than every client that fails without the protection.
    """
    unprotected, protected = writes_of(mix, seed, is_protected=False), writes_of(mix, seed)
    innocents = innocents_of(mix, [[write.error for write in writes] for writes in unprotected])
    any_fails = len(innocents) < len(mix.writers)
    for number in innocents:
        errors = [write.error for write in protected[number] if write.error]
        if errors:
            return f"{len(errors)} of {len(protected[number])} writes of client {number} fail: {errors[0]}", 0
        off_s, on_s = (sorted(write.took_s for write in each[number]) for each in (unprotected, protected))
        # Without any failure, each write is compared with that of the same rank; otherwise the slowest ones are.
        for off, on in [(off_s[-1], on_s[-1]), *([] if any_fails else zip(off_s, on_s, strict=False))]:
            if on > 2 * off + 0.1:
                return f"a write of client {number} takes {on:.2f} s instead of {off:.2f} s", 0
    return "", len(innocents)


def run(seed):
    """Return the failure of *seed* or an empty text, its last mix, and the number of its innocent clients."""
    mix = mixes.from_seed(seed)
    try:
        harm, innocents_count = harm_of(mix, seed)
        if not harm:
            fresh, mix = mixes.with_trouble(seed)
            harm = aftermath_of(fresh, mix, seed)
    except Failure as failure:
        harm, innocents_count = str(failure), 0
    return harm, mix, innocents_count
