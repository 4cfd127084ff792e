"""The nemesis: faults in a cluster of real servers, one at a time, each repaired after a while."""

from __future__ import annotations

import os
import signal
import threading
import time
from contextlib import suppress
from random import Random
from typing import TYPE_CHECKING, Final

import grpc

from actcd.proto.rpc_pb2 import MoveLeaderRequest
from tests.e2e.client import connect
from tests.e2e.cluster import BEHIND_ENTRIES, lengthen_log
from tests.e2e.failpoints import set_point
from tests.e2e.full_stores import SLOW_INSTALLATION
from tests.e2e.harness import reserve_port, wait_for

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.e2e.cluster import Cluster, MemberProcess
    from tests.nemesis.clients import Workload
    from tests.nemesis.disks import SmallDisk

FAULTS_MIN: Final = 3
"""The minimum per run, however slow the machine is. A run without faults shows nothing."""

LASTS_S: Final = (0.3, 3.0)
CALM_S: Final = (0.2, 1.5)
"""The time between two faults, with all members running. A cluster that never works shows nothing."""

DELAY_S: Final = (0.01, 0.2)

INSTALLING: Final = (
    "raftBeforeSaveSnap",
    "raftAfterSaveSnap",
    "raftBeforeApplySnap",
    "applyBeforeOpenSnapshot",
    "installBeforeWrite",
    "installAfterWrite",
    "raftAfterApplySnap",
)
"""Failpoints that a member passes while it loads a snapshot."""

WRITES_MAX: Final = 20
"""The approximate number of writes that replace a small store."""

DEATHS_MAX: Final = 3

STORE_STALL_S: Final = 2
"""The duration of each write to a stalled store."""

LEFT_BYTES: Final = (0, 1 << 16, 24 << 20, 48 << 20)


class Nemesis:
    """Runs on its own thread."""

    def __init__(
        self, cluster: Cluster, disk: SmallDisk | None, workload: Workload, say: Callable[[str], None]
    ) -> None:
        """*disk* is the first member's disk, if it has one that can be filled."""
        self.faults_count = 0
        self._disk = disk
        self._cluster = cluster
        self._workload = workload
        self._say = say
        self._random = Random(f"nemesis {workload.seed}")
        self._stop = threading.Event()
        self._kinds: tuple[Callable[[], None], ...] = (
            self._kill_some,
            self._kill_leader,
            self._kill_all,
            self._pause_one,
            self._pause_leader,
            self._cut_leader_off,
            self._cut_in_two,
            self._silence_one,
            self._deafen_one,
            self._delay,
            self._move_leader,
            self._kill_while_installing,
            self._return_by_snapshot,
            self._stall_store,
            *(() if disk is None else (self._fill_disk,)),
        )

    def run(self, seconds: float) -> None:
        """Inject faults for *seconds*, at least FAULTS_MIN, each kind equally often; then repair everything."""
        end_s = time.monotonic() + seconds
        kinds: list[Callable[[], None]] = []
        while (time.monotonic() < end_s or self.faults_count < FAULTS_MIN) and not self._stop.is_set():
            if not kinds:
                kinds = self._random.sample(self._kinds, len(self._kinds))
            self._wait(CALM_S)
            kinds.pop()()
            self.faults_count += 1
        self._cluster.heal()

    def stop(self) -> None:
        """Inject no more faults."""
        self._stop.set()

    def _wait(self, bounds_s: tuple[float, float]) -> None:
        self._stop.wait(self._random.uniform(*bounds_s))

    def _any(self) -> MemberProcess:
        return self._random.choice(self._cluster.members)

    def _leader(self) -> MemberProcess:
        leaders = self._cluster.leaders()
        return self._random.choice(leaders) if leaders else self._any()

    def _others(self, member: MemberProcess) -> list[MemberProcess]:
        return [other for other in self._cluster.members if other is not member]

    def _minority(self) -> list[MemberProcess]:
        members = self._cluster.members
        return self._random.sample(members, self._random.randint(1, max(1, (len(members) - 1) // 2)))

    # -- the faults --------------------------------------------------------------------------------------------------

    def _kill_some(self) -> None:
        self._kill(self._minority())

    def _kill_leader(self) -> None:
        self._kill([self._leader()])

    def _kill_all(self) -> None:
        self._kill(self._cluster.members)

    def _kill(self, victims: list[MemberProcess]) -> None:
        self._say(f"kill -9 {names(victims)}")
        for victim in victims:
            self._end_life(victim)
        self._wait(LASTS_S)
        for victim in victims:
            victim.launch()
        for victim in victims:
            victim.wait_until_ready()

    def _end_life(self, victim: MemberProcess) -> None:
        self._workload.lives[victim.name] = self._workload.lives.get(victim.name, 0) + 1
        victim.kill()

    def _leave_one_behind(self) -> MemberProcess:
        victim = self._any()
        self._say(f"kill -9 {victim.name}, and let it fall behind")
        self._end_life(victim)
        lengthen_log(self._random.choice(self._others(victim)), BEHIND_ENTRIES)
        return victim

    def _return_by_snapshot(self) -> None:
        """Let a member fall behind, and install the leader's snapshot slowly, while it still has its old store."""
        victim = self._leave_one_behind()
        victim.environment = SLOW_INSTALLATION
        self._cluster.restart(victim)
        victim.environment = {}

    def _kill_while_installing(self) -> None:
        """Let a member fall behind, and kill it repeatedly while it loads the leader's snapshot."""
        victim = self._leave_one_behind()
        for _ in range(self._random.randint(1, DEATHS_MAX)):
            point = self._random.choice(INSTALLING)
            terms = f"{self._random.randrange(WRITES_MAX)}*off->panic" if point.endswith("Write") else "panic"
            victim.environment = {"GOFAIL_FAILPOINTS": f"{point}={terms}"}
            process = victim.launch()
            wait_for(lambda process=process: process.poll() is not None or victim.is_ready(), 60.0, "it dies or serves")
            self._say(
                f"{victim.name} {'serves in spite of' if process.poll() is None else 'has died of'} {point}={terms}"
            )
            self._end_life(victim)
        victim.environment = {}
        self._cluster.restart(victim)

    def _stall_store(self) -> None:
        """Let the writes of a member's store take seconds, as LevelDB's merges can: as follower, then as leader."""
        victim = self._leader() if self._random.random() < 0.5 else self._any()
        if victim.program.name != "actcd":
            return  # releases of etcd have no failpoints
        self._say(f"kill -9 {victim.name}, and restart it with failpoints")
        self._end_life(victim)
        with reserve_port() as reserved:
            address = f"127.0.0.1:{reserved.getsockname()[1]}"
            victim.environment = {"GOFAIL_HTTP": address}
            self._cluster.restart(victim)
            set_point(address, "beforeCommit", f'sleep("{STORE_STALL_S}s")')
            self._wait_during_stall(victim)
            for leader in self._cluster.leaders():
                self._transfer(leader, self._others(victim)[0] if leader is victim else victim)
            self._wait_during_stall(victim)
            self._end_life(victim)
        victim.environment = {}
        self._cluster.restart(victim)

    def _wait_during_stall(self, victim: MemberProcess) -> None:
        role = "leader" if victim in self._cluster.leaders() else "follower"
        self._say(f"stall the store of the {role} {victim.name}")
        self._stop.wait(STORE_STALL_S)

    def _fill_disk(self) -> None:
        """Leave the first member little or no disk space, and possibly restart it during that time."""
        assert self._disk is not None, "nothing to fill"
        victim, left_bytes = self._cluster.members[0], self._random.choice(LEFT_BYTES)
        self._say(f"leave {left_bytes} bytes on the disk of {victim.name}")
        self._disk.fill(left_bytes)
        try:
            self._wait(LASTS_S)
            if self._random.random() < 0.5:
                self._say(f"kill -9 {victim.name}, whose disk is full")
                self._end_life(victim)
                victim.launch()
                self._wait(LASTS_S)
        finally:
            self._disk.clear()
        assert victim.process is not None, "not started"
        if victim.process.poll() is not None:
            self._say(f"{victim.name} exited with {victim.process.returncode} and is restarted")
            self._end_life(victim)
            victim.launch()
        victim.wait_until_ready()

    def _pause_one(self) -> None:
        self._pause(self._any())

    def _pause_leader(self) -> None:
        self._pause(self._leader())

    def _pause(self, victim: MemberProcess) -> None:
        self._say(f"stop {victim.name}")
        os.kill(victim.pid, signal.SIGSTOP)
        try:
            self._wait(LASTS_S)
        finally:
            os.kill(victim.pid, signal.SIGCONT)

    def _cut_leader_off(self) -> None:
        leader = self._leader()
        self._cut([leader], self._others(leader))

    def _cut_in_two(self) -> None:
        part = self._minority()
        self._cut(part, [member for member in self._cluster.members if member not in part])

    def _cut(self, one: list[MemberProcess], other: list[MemberProcess]) -> None:
        self._say(f"partition {names(one)} from {names(other)}")
        self._cluster.cut(one, other)
        self._wait(LASTS_S)
        self._cluster.heal()

    def _silence_one(self) -> None:
        member = self._leader() if self._random.random() < 0.5 else self._any()
        self._say(f"drop all messages from {member.name}")
        self._cluster.silence(member, self._others(member))
        self._wait(LASTS_S)
        self._cluster.heal()

    def _deafen_one(self) -> None:
        sender, receiver = self._random.sample(self._cluster.members, 2)
        self._say(f"drop messages from {sender.name} to {receiver.name}")
        self._cluster.silence(sender, [receiver])
        self._wait(LASTS_S)
        self._cluster.heal()

    def _delay(self) -> None:
        delay_s = self._random.uniform(*DELAY_S)
        self._say(f"delay all messages by {delay_s:.3f} s")
        self._cluster.delay(delay_s)
        self._wait(LASTS_S)
        self._cluster.heal()

    def _move_leader(self) -> None:
        leader = self._leader()
        self._transfer(leader, self._random.choice(self._others(leader)))

    def _transfer(self, leader: MemberProcess, target: MemberProcess) -> None:
        self._say(f"transfer leadership from {leader.name} to {target.name}")
        request = MoveLeaderRequest(targetID=self._cluster.member_id(target))
        with suppress(grpc.RpcError), connect(leader.endpoint) as client:
            client.maintenance.MoveLeader(request, timeout=LASTS_S[1], metadata=leader.metadata)


def names(members: list[MemberProcess]) -> str:
    """Return the names of *members*."""
    return ", ".join(member.name for member in members)
