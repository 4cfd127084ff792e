"""One run from a seed: random faults, and then the cluster must become complete by itself.

In most seeds, a disk is lost only while the cluster can bear that. In the others any disk but the last may be lost, and
the cluster may end without a majority: it must then wait, and say so. A complete one gets a fault of double_faults.py.
"""

from random import Random

import pytest

from actcd.core.seats.report import State
from actcd.testing.history.revisions import Failure
from tests.sim.seats import double_faults
from tests.sim.seats.world import MACHINES, World
from tests.support.large_revisions import save_indexes_often

FAULTS_S = 60.0
RECKLESS_SHARE = 0.3


class Nemesis:
    def __init__(self, world):
        self._world = world
        self._random = random = Random(f"nemesis {world.seed}")
        self.is_reckless = random.random() < RECKLESS_SHARE
        gentle = random.sample([self._kill, self._kill_leader, self._partition, self._pause, self._all_down], 2)
        grave = random.sample([self._wipe, self._wipe, self._damage, self._put_back, self._old_volume, self._edit], 3)
        self._faults = [*gentle, *grave, world.compact]
        self._pause_s = random.choice((2.0, 5.0))
        self._shelved = {}
        self._is_restoring = False
        self._was_wiped_while_founding = False
        world.has_faults, world.network.calm = True, False
        for number in sorted(world.listed):
            world.schedule.after(random.uniform(0.0, 2.0), world.machines[number].start)
        world.schedule.after(random.uniform(0.0, 3.0), self._strike)

    def end(self):
        world = self._world
        world.has_faults, world.network.calm = False, True
        world.network.cuts.clear()
        for disk in world.members:
            disk.live_on()

    def _strike(self):
        if self._world.has_faults:
            self._random.choice(self._faults)()
            # Founding takes only a moment, and needs faults, too.
            pause_s = self._pause_s if self._world.acknowledged else 0.7
            self._world.schedule.after(self._random.expovariate(1.0 / pause_s), self._strike)

    def _any(self):
        return self._world.machines[self._random.choice(sorted(self._world.listed))]

    def _kill(self):
        self._any().fall(power=self._random.random() < 0.5)

    def _kill_leader(self):
        if self._world.leader is not None:
            self._world.leader.machine.fall(power=True)

    def _all_down(self):
        for machine in self._world.machines.values():
            if machine.is_up and self._world.acknowledged:
                machine.fall(power=True)

    def _pause(self):
        if (machine := self._any()).is_member:
            machine.disk.host.pause(self._random.uniform(0.5, 6.0))

    def _partition(self):
        cuts, names = self._world.network.cuts, [f"m{number}" for number in MACHINES]
        side = self._random.sample(names, self._random.randint(1, 3))
        pairs = {(one, other) for one in side for other in names if other not in side}
        pairs |= {pair[::-1] for pair in pairs if self._random.random() < 0.9}
        self._world.schedule.note("net", f"partition {sorted(side)}")
        cuts |= pairs
        self._world.schedule.after(self._random.uniform(1.0, 8.0), lambda: cuts.difference_update(pairs))

    def _edit(self):
        world = self._world
        with_data = [it.number for it in world.members if it.number in world.listed and it.raft.log.last_term > 1]
        if world.acknowledged and with_data and not self._is_restoring:
            kept = self._random.choice(with_data)
            others = [number for number in MACHINES if number != kept]
            world.edit({kept, *self._random.sample(others, self._random.choice((2, 2, 4)))}, spread_s=5.0)

    def _victim(self):
        """Return a machine whose data may be lost now, or None."""
        world, machine = self._world, self._any()
        if self._is_restoring:
            return None
        if self.is_reckless:
            others = [it.disk for it in world.machines.values() if it is not machine and it.is_member]
            # If all listed seats are empty, they found a cluster, which is a documented limit.
            others = [it for it in others if it.number in world.listed or not world.acknowledged]
            keeps_data = any(it.raft.log.last_term > 1 and it.id in it.raft.conf_state.voters for it in others)
            has_voted = any(
                it.raft.log.last_term > 1 for it in [*others, *filter(None, [machine.is_member and machine.disk])]
            )
            return machine if keeps_data or not (has_voted or world.serving) else None
        if world.is_complete():
            return machine
        if (
            not world.places.keys() - world.ids().values()
            and not world.acknowledged
            and not self._was_wiped_while_founding
        ):
            self._was_wiped_while_founding = True
            return machine
        return None

    def _wipe(self):
        if (machine := self._victim()) is not None and (disk := self._world.wipe(machine.number)) is not None:
            self._shelved[machine.number] = disk

    def _damage(self):
        if (machine := self._victim()) is not None and machine.is_member and self._world.acknowledged:
            self._world.schedule.note(machine.name, "loses its log")
            machine.fall(power=False)
            machine.disk.lose_log()

    def _old_volume(self):
        """Give a machine the disk that it had lost, in place of its current one."""
        if (machine := self._victim()) is not None and machine.number in self._shelved:
            self._world.wipe(machine.number)
            machine.disk = self._shelved.pop(machine.number)

    def _put_back(self):
        """Copy a follower's volume, and put it back later.

        The others have all entries by then. Otherwise it could vote before a leader shows it the loss, which is a
        documented limit.
        """
        world, machine = self._world, self._any()
        if self.is_reckless or self._is_restoring or not world.is_complete() or machine.disk is world.leader:
            return
        self._is_restoring, disk = True, machine.disk
        machine.stop()
        files = disk.copy()
        machine.start()

        def stop():
            machine.stop()
            machine.is_up = True  # so that nothing starts it
            restore(disk.raft.log.last, disk.raft.term)

        def restore(last, term):
            others = [it for it in world.members if it.number in world.listed]
            is_safe = (
                len(others) == len(world.listed) - 1 and world.leader is not None and world.leader.raft.term >= term
            )
            if is_safe and all(it.raft.commit > last for it in others):
                machine.stop()
                if machine.disk is disk:
                    world.schedule.note(machine.name, "is put back")
                    disk.put_back(files)
                self._is_restoring = False
                machine.start()
            else:
                world.schedule.after(0.5, lambda: restore(last, term))

        world.schedule.after(3.0, stop)


def run(seed, lines_max=200):
    """Return the world after the run of *seed*, and the failure; empty if there is none."""
    world = World(seed, Random(f"size {seed}").choice(((1, 2, 3), (1, 2, 3), (1, 2, 3, 4, 5))), lines_max=lines_max)
    try:
        with pytest.MonkeyPatch.context() as patch:
            save_indexes_often(patch, 5)
            _play(world)
    except Failure as failure:
        world.schedule.note("!", str(failure))
        return world, str(failure)
    return world, ""


def _play(world):
    nemesis = Nemesis(world)
    world.run(FAULTS_S)
    nemesis.end()
    world.run(10.0, world.is_complete)
    world.start()
    if nemesis.is_reckless and not world.run(60.0, world.is_complete):
        _check_waiting(world)
    else:
        world.settle()
        double_faults.strike(world)


def _check_waiting(world):
    waiting = world.waiting()
    if world.leader is not None:
        world.settle()
    elif not all(reason for _, reason in waiting.values()):
        raise Failure(f"there is no leader, and no reason: {waiting}")
    elif not any("a majority" in reason or state == State.DAMAGED.value for state, reason in waiting.values()):
        raise Failure(f"there is no leader, although no majority is missing: {waiting}")
