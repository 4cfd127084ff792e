"""Faults and their recovery.

Each kind of fault occurs at random, at the rate in the settings, and ends after some time.  A member whose process has
ended is restarted later, and the restart may fail, too.
"""

from __future__ import annotations

import errno
from random import Random
from typing import TYPE_CHECKING

from actcd.core.raft.role import Role
from actcd.proto.rpc_pb2 import MoveLeaderRequest
from tests.sim.connections import Call

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.sim.cluster import Cluster
    from tests.sim.member import SimMember

DOWN_S = (0.05, 4.0)
PARTITION_S = (0.5, 6.0)
PAUSE_S = (0.1, 4.0)
FULL_DISK_S = (0.5, 5.0)
SLOW_SYNC_S = 0.3
STALL_S = (1.0, 6.0)
LEADERS_STALL_SHARE = 0.7
REJECTING_SHARE = 0.3
"""Fraction of the isolations by a firewall that rejects connections, so that a living leader seems to be gone."""
CLOCK_JUMP_S = 10.0
CLOCK_JUMP_FACTORS = (1.0, 1e3, 3e7)
"""A time server corrects seconds, an operator hours; typing errors can be years."""
COMEBACK_S = (2.0, 6.0)
HEARD_AGAIN_S = 0.5
"""Time after which an isolated member knows the leader again and has caught up."""
ENDS_AT_CHANGE = 0.5
"""Probability that a crash occurs at a change of the disk, where it can leave an operation incomplete."""
POWER_FAILS_AFTER_START = 0.2
POWER_FAILS_AFTER_S = (0.01, 0.1, 1.0)
"""Probability and delay of a power failure after a restart.  The new process may have read data that the old one had
written but not synced."""
STARTS_CUT_SHORT = 0.1
"""Probability that a member crashes again during or shortly after its start."""
CHANGES_BEFORE_DEATH = 40
INSTALLS_CUT_SHORT = 0.6
"""Probability that a member crashes while it installs a snapshot."""
CHANGES_OF_INSTALL = 24
"""Approximate number of changes to the store and to files during an installation."""

STORE_STALL_S = (1.0, 6.0)
"""Range of the delay of a write to the store."""


class Faults:
    """Causes the faults of one run."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._schedule = cluster.schedule
        self._random = Random(f"faults {cluster.seed}")
        self._dates = Random(f"dates {cluster.seed}")
        self._kinds: dict[str, Callable[[], None]] = {
            "kill": lambda: self._end(self._any_running(), power=False),
            "power": lambda: self._end(self._any_running(), power=True),
            "all_down": self._end_all,
            "kill_leader": lambda: self._end(self._leader(), power=self._random.random() < 0.5),
            "pause": self._pause,
            "slow_disk": self._slow_disk,
            "stall_disk": self._stall_disk,
            "stall_store": self._stall_store,
            "full_disk": self._fill_disk,
            "sync_error": self._fail_sync,
            "partition": self._partition,
            "isolate_leader": lambda: self._isolate(self._leader()),
            "one_way": self._cut_one_way,
            "transfer": self._transfer,
            "comeback": self._come_back,
            "clock_jump": self._jump_clock,
        }
        self.over = not cluster.settings.faults
        for kind, rate in cluster.settings.faults:
            self._plan(kind, rate)

    def _plan(self, kind: str, rate: float) -> None:
        def happen() -> None:
            if not self.over:
                self._kinds[kind]()
                self._plan(kind, rate)

        self._schedule.after(self._random.expovariate(rate), happen)

    def end(self) -> None:
        """Stop causing faults, and repair everything."""
        self.over = True
        self._cluster.network.calm = True
        self._cluster.network.heal()
        for member in self._cluster.members:
            member.sync_s = self._cluster.settings.sync_s
            member.fs.capacity_bytes = None
            if member.running:
                member.live_on()
            elif not member.restarting:
                self._restart_later(member)

    def fell(self, member: SimMember, *, power: bool | None = None) -> None:
        """Handle the end of a process, and schedule its restart.

        If *power* is None, the machine loses power in half the cases.  Otherwise, data whose sync has failed remains in
        the machine's cache, and the next process reads it.
        """
        member.end(power=self._random.random() < 0.5 if power is None else power)
        self._restart_later(member)

    def installs(self, member: SimMember) -> None:
        """Let some members crash while they install a snapshot."""
        if not self.over and self._random.random() < INSTALLS_CUT_SHORT:
            member.die_after(self._random.randrange(CHANGES_OF_INSTALL), power=self._random.random() < 0.5)

    def _any_running(self) -> SimMember | None:
        running = [member for member in self._cluster.members if member.running]
        return self._random.choice(running) if running else None

    def _leader(self) -> SimMember | None:
        leaders = [member for member in self._cluster.members if member.running and member.raft.role is Role.LEADER]
        return self._random.choice(leaders) if leaders else None

    def _end(self, member: SimMember | None, *, power: bool) -> None:
        """End a process, immediately or at one of its next changes of the disk."""
        if member is None:
            return
        if self._random.random() < ENDS_AT_CHANGE:
            member.die_after(self._random.randrange(CHANGES_BEFORE_DEATH), power=power)
        else:
            self.fell(member, power=power)

    def _end_all(self) -> None:
        for member in self._cluster.members:
            if member.running:
                self.fell(member, power=True)

    def _restart_later(self, member: SimMember) -> None:
        member.restarting = True
        self._schedule.after(self._random.uniform(*DOWN_S), lambda: self.start(member))

    def start(self, member: SimMember) -> None:
        """Start *member*.  If it crashes during the start, schedule another one."""
        if member.lost or member not in self._cluster.members:
            return
        if not self.over and self._random.random() < STARTS_CUT_SHORT:
            member.die_after(self._random.randrange(CHANGES_BEFORE_DEATH), power=self._random.random() < 0.5)
        if not member.start():
            self.fell(member)
            return
        member.restarting = False
        if not self.over and self._random.random() < POWER_FAILS_AFTER_START:
            life = member.life
            after_s = self._random.choice(POWER_FAILS_AFTER_S)
            self._schedule.after(after_s, lambda: self._fail_power(member, life))

    def _fail_power(self, member: SimMember, life: int) -> None:
        if not self.over and member.running and member.life == life:
            self.fell(member, power=True)

    def _fail_sync(self) -> None:
        member = self._any_running()
        if member is not None:
            member.crashes_expected = True
            member.fs.next_sync_error = errno.EIO
            self._schedule.note(member.name, "next sync fails")

    def _pause(self) -> None:
        member = self._any_running()
        if member is not None and member.host is not None:
            length_s = self._random.uniform(*PAUSE_S)
            self._schedule.note(member.name, f"is suspended for {length_s:.3f} s")
            member.host.pause(length_s)

    def _slow_disk(self) -> None:
        member = self._any_running()
        if member is not None:
            self._schedule.note(member.name, "disk is slow")
            member.sync_s = SLOW_SYNC_S
            self._schedule.after(self._random.uniform(*PARTITION_S), lambda: self._speed_up(member))

    def _stall_disk(self) -> None:
        """Let one sync of a member, usually the leader, take as long as several elections."""
        member = self._leader() if self._random.random() < LEADERS_STALL_SHARE else self._any_running()
        if member is not None:
            length_s = self._random.uniform(*STALL_S)
            self._schedule.note(member.name, f"next sync takes {length_s:.3f} s")
            member.stall_s = length_s

    def _stall_store(self) -> None:
        """Delay one write of a member's store by seconds, as compactions in LevelDB can.  Everything else continues."""
        member = self._leader() if self._random.random() < LEADERS_STALL_SHARE else self._any_running()
        if member is not None:
            length_s = self._random.uniform(*STORE_STALL_S)
            self._schedule.note(member.name, f"next write to its store takes {length_s:.3f} s")
            member.store_stall_s = length_s

    def _speed_up(self, member: SimMember) -> None:
        member.sync_s = self._cluster.settings.sync_s

    def _fill_disk(self) -> None:
        member = self._any_running()
        # A start releases the reserve and restores it at its end.  Without any free space in between, the start would
        # fail.
        if member is not None and member.booted.reserve.held_bytes:
            self._schedule.note(member.name, "disk is full")
            member.fs.capacity_bytes = member.fs.used_bytes() + self._random.randrange(2000)
            self._schedule.after(self._random.uniform(*FULL_DISK_S), lambda: self._make_room(member))

    def _make_room(self, member: SimMember) -> None:
        self._schedule.note(member.name, "disk has space again")
        member.fs.capacity_bytes = None

    def _partition(self) -> None:
        ids = [member.id for member in self._cluster.members]
        self._random.shuffle(ids)
        cut = self._random.randrange(1, len(ids))
        one, other = sorted(ids[:cut]), sorted(ids[cut:])
        self._schedule.note("net", f"partition {[f'{each:x}' for each in one]} {[f'{each:x}' for each in other]}")
        for left in one:
            for right in other:
                self._cluster.network.link(left, right).cut = True
                self._cluster.network.link(right, left).cut = True
        self._heal_later()

    def _isolate(self, member: SimMember | None) -> None:
        if member is None:
            return
        self._schedule.note("net", f"{member.name}, the leader, is isolated")
        for other in self._cluster.members:
            if other is not member:
                self._cluster.network.link(member.id, other.id).cut = True
                self._cluster.network.link(other.id, member.id).cut = True
        if self._random.random() < REJECTING_SHARE:
            self._cluster.network.refuse_dials(member.id)
        self._heal_later()

    def _cut_one_way(self) -> None:
        sender, to = self._random.sample(self._cluster.members, 2)
        self._schedule.note("net", f"no messages from {sender.name} to {to.name}")
        self._cluster.network.link(sender.id, to.id).cut = True
        self._heal_later()

    def _come_back(self) -> None:
        """Isolate the leader until another one is elected, and then make it the leader again.

        Its state during the isolation must have no effect.
        """
        leader = self._leader()
        if leader is not None:
            after_s = self._random.uniform(*COMEBACK_S)
            self._isolate(leader)
            self._schedule.after(after_s, self._heal)
            self._schedule.after(after_s + HEARD_AGAIN_S, lambda: self._transfer(leader))

    def _transfer(self, target: SimMember | None = None) -> None:
        leader = self._leader()
        if leader is None or self.over:
            return
        target = target or self._random.choice(self._cluster.members)
        self._schedule.note(leader.name, f"is asked to transfer the leadership to {target.name}")
        request = MoveLeaderRequest(targetID=target.id)
        Call(
            self._cluster,
            leader,
            "/etcdserverpb.Maintenance/MoveLeader",
            "operator",
            request.SerializeToString(),
            lambda status, _: self._schedule.note("", f"transfer: {status.code.name} {status.message}"),
        )

    def _jump_clock(self) -> None:
        member = self._random.choice(self._cluster.members)
        by_s = self._random.uniform(-CLOCK_JUMP_S, CLOCK_JUMP_S)
        by_s *= self._dates.choice(CLOCK_JUMP_FACTORS)
        self._schedule.note(member.name, f"wall clock jumps by {by_s:.3f} s")
        member.clock.wall_offset_s += by_s

    def _heal_later(self) -> None:
        self._schedule.after(self._random.uniform(*PARTITION_S), self._heal)

    def _heal(self) -> None:
        self._schedule.note("net", "healed")
        self._cluster.network.heal()
