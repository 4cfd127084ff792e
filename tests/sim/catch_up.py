"""A member joins or returns while a client writes. One snapshot must suffice, and its later failure must cost little.

The limits of the log and of the stream between members are scaled down by the same factor as the load.
"""

from dataclasses import replace
from functools import partial
from math import inf
from random import Random
from typing import NamedTuple

import pytest

from actcd.actors.messages.raft import Unreachable
from actcd.core.raft import retention
from actcd.core.raft.messages import MessageType
from actcd.net.rafthttp.streams import UNSENT_BYTES_MAX
from actcd.proto import rpc_pb2 as pb
from actcd.testing.history.revisions import Failure
from tests.sim.connections import Call
from tests.sim.member import SimMember, peer_urls
from tests.sim.overload.mixes import Mix, Writer
from tests.sim.overload.run import Client, Run
from tests.sim.snapshot_transfers import PIECES, Upload
from tests.support.large_revisions import save_indexes_often

SCALE = 2000
WRITES_PER_S = 10
ENTRY_BYTES = 1000
"""Together they stand for 19 MiB per second."""
WRITER = Writer(0, 0.0, 1.0, ENTRY_BYTES, per_s=WRITES_PER_S, lasts_s=inf)
BURSTS_COUNT = 2


class Story(NamedTuple):
    joins: bool
    tail_entries: int
    transfer_s: float
    install_s: float
    speed: float
    """The rate of the member's link, as a multiple of the load."""
    breaks_after_s: float
    """The time from the snapshot until the stream of appends breaks once."""
    burst_s: float = 0
    """After the snapshot, the client pauses for twice this time and triples its rate for this time, in turns."""


def story_of(seed):
    choice = Random(f"catch up {seed}").choice
    choices = (False, True), (20, 5000), (1, 10, 30), (0, 5, 40), (1.5, 3, 20), (1, 5, 20), (0, 2, 10)
    return Story(*map(choice, choices))


class Stream:
    """The leader's stream to one member. It has a limited rate, and drops appends when its buffer is full."""

    def __init__(self, network, member_id, speed):
        self._carry, self._schedule, self._member_id = network.carry, network.schedule, member_id
        self._bytes_per_s = speed * WRITES_PER_S * ENTRY_BYTES
        self._busy_until_s = 0.0
        self._breaks_count = 0
        network.carry = self._send

    def break_off(self, sender):
        self._breaks_count += 1
        self._busy_until_s = 0.0
        sender.raft.tell(Unreachable(self._member_id))

    def _send(self, sender, message):
        wait_s = max(self._busy_until_s - self._schedule.now_s, 0.0)
        if message.to != self._member_id or message.type is not MessageType.APPEND:
            self._carry(sender, message)
        elif wait_s * self._bytes_per_s > UNSENT_BYTES_MAX / SCALE:
            sender.raft.tell(Unreachable(message.to))
        else:
            wait_s += (1 + len(message.entries) * ENTRY_BYTES) / self._bytes_per_s
            self._busy_until_s = self._schedule.now_s + wait_s
            self._schedule.after(wait_s, partial(self._arrive, self._breaks_count, sender, message))

    def _arrive(self, breaks_count, sender, message):
        if breaks_count == self._breaks_count:
            self._carry(sender, message)


class CatchUp(Run):
    def __init__(self, seed, story, patch):
        for name in ("TAIL_BYTES_MAX", "CATCH_UP_BYTES_MAX"):
            patch.setattr(retention, name, getattr(retention, name) // SCALE)
        super().__init__(
            seed, Mix((), (0.002,) * 3), patch, catch_up_entries=story.tail_entries, changes_strictly=False
        )
        self._story, self._leader, self._snapshots_count = story, self.members[0], 0
        config = self._leader.raft.config
        self._leader.raft.config = replace(
            config,
            inflight_bytes_max=config.inflight_bytes_max // SCALE,
            message_bytes_max=config.message_bytes_max // SCALE,
        )
        self.cluster.network.check_s = lambda: 0.0
        patch.setattr(
            Upload, "_later", lambda _, act: self.cluster.schedule.after(story.transfer_s / (PIECES + 1), act)
        )
        self.cluster.faults.over = True
        self.cluster.faults.installs = self._install

    def _spend(self, applier, entry):
        """Apply entries in no time."""

    def _install(self, _member):
        self._snapshots_count += 1
        self.cluster.schedule.after(self._story.breaks_after_s, partial(self._stream.break_off, self._leader.peers))
        if burst_s := self._story.burst_s:
            self._clients[0].ends_s = 0.0
            burst = replace(WRITER, per_s=3 * WRITES_PER_S, lasts_s=burst_s)
            writers = [replace(burst, begins_s=(3 * number + 2) * burst_s) for number in range(BURSTS_COUNT)]
            for writer in (*writers, replace(WRITER, begins_s=3 * BURSTS_COUNT * burst_s)):
                self._clients.append(Client(self, len(self._clients), writer))
                self._clients[-1].ends_s += self.now_s
        # The bursts are scheduled first, because the time of the installation would delay their start.
        self.cluster.schedule.spent_s += self._story.install_s

    def _pass(self, length_s):
        self.cluster.schedule.run_until(self.cluster.schedule.now_s + length_s)

    def _add_learner(self):
        request, answers = pb.MemberAddRequest(peerURLs=map(str, peer_urls(4)), isLearner=True), []
        method, payload = "/etcdserverpb.Cluster/MemberAdd", request.SerializeToString()
        Call(self.cluster, self._leader, method, "operator", payload, lambda _, answer: answers.append(answer))
        self.wait_until(lambda: answers, "no learner is added")
        return SimMember(4, self.cluster, joining=pb.MemberAddResponse.FromString(answers[0]).member.ID)

    def play(self):
        """Raises Failure."""
        story, leader = self._story, self._leader.raft
        self._clients = self.start([WRITER])
        if not story.joins:
            self.members[2].end(power=False)
        self._pass(10.0)
        late = self._add_learner() if story.joins else self.members[2]
        self._stream = Stream(self.cluster.network, late.id, story.speed)
        assert late.start()
        self.wait_until(lambda: late.raft.applied >= leader.applied - 1 or self._snapshots_count > 1, "it stays behind")
        self._pass(3 * (BURSTS_COUNT + 1) * story.burst_s)
        if self._snapshots_count != 1:
            raise Failure(f"{late.name} has got {self._snapshots_count} snapshots")
        self._pass(retention.SNAPSHOT_PATIENCE_S)
        late.host.pause(100.0)
        self._pass(10.0)
        if len(leader.log) > min(story.tail_entries, retention.TAIL_BYTES_MAX / ENTRY_BYTES) + WRITES_PER_S:
            raise Failure(f"the leader keeps {len(leader.log)} entries for a member that hangs")
        if errors := [write.error for client in self._clients for write in client.writes if write.error]:
            raise Failure(f"{len(errors)} writes fail: {errors[0]}")


def run(seed, story=None):
    """Return the failure of *seed*, or an empty text."""
    with pytest.MonkeyPatch.context() as patch:
        save_indexes_often(patch, 200)
        try:
            CatchUp(seed, story or story_of(seed), patch).play()
        except Failure as failure:
            return str(failure)
    return ""
