"""Faults that a cluster cannot mend by itself. One of them ends each run whose cluster has become complete.

The checks: members that serve agree; each acknowledged write stays in some seat's current data, because no person has
given it up; and a copy of the cluster dials no member of the original.
"""

from contextlib import closing
from random import Random

from actcd.core.membership.cluster import cluster_id_of
from actcd.core.membership.member import Member
from actcd.core.seats.own_step import Begin
from actcd.core.seats.report import State
from actcd.files.filesystem import SECTOR_SIZE_BYTES
from actcd.testing.history.revisions import Failure
from actcd.wal.segment import read_written, segment_names
from tests.sim.seats.machine import Disk, seats_of
from tests.sim.seats.world import World

COPY_SHAPES = {3: ((1, 0), (2, 1), (3, 2)), 5: ((1, 0), (3, 0), (4, 1))}
"""By the size of the original: the numbers of copied volumes, and of new seats."""


def strike(world):
    random = Random(f"double fault {world.seed}")
    random.choice((zeroed_end, hole, recovery_beside_damage, copy_of_another_size))(world, random)


def zeroed_end(world, random):
    """A follower loses the end of its log, and votes with those that never had it. Then the old leader returns."""
    _lose_synced_entries(world, random, lambda disk, earlier: disk.put_back(earlier))


def hole(world, random):
    """The same with one sector of zeros. The store loses its recent writes, as in a power loss."""

    def zero_a_sector(disk, earlier):
        disk.put_back((disk.fs, earlier[1]))
        with closing(disk.fs.open(disk.wal / str(segment_names(disk.wal, disk.fs)[-1]))) as file:
            at = random.randrange(0, len(read_written(file).rstrip(b"\0")), SECTOR_SIZE_BYTES)
            file.write_at(at, bytes(SECTOR_SIZE_BYTES))
            file.fdatasync()

    _lose_synced_entries(world, random, zero_a_sector)


def _lose_synced_entries(world, random, damage):
    lagging, (victim, *holders) = _stop_minority(world, random)
    victim.stop()
    earlier = victim.disk.copy()
    victim.start()
    _write_some(world, random)
    away, rest = [it.name for it in holders], [it.name for it in (victim, *lagging)]
    world.network.cuts |= {pair for one in away for other in rest for pair in ((one, other), (other, one))}
    for machine in holders:
        if random.random() < 0.5:
            machine.fall(power=False)
    victim.stop()
    world.allow_fork()
    damage(victim.disk, earlier)
    world.start()
    world.is_idle = random.random() < 0.3
    world.run(random.choice((5.0, 40.0)))  # after the longer time, the new leader may need a snapshot
    world.network.cuts.clear()
    world.run(15.0)
    _check(world)


def recovery_beside_damage(world, random):
    """The members with the newest writes lose their logs, and a person recovers the cluster from a lagging one."""
    (source, *_), damaged = _stop_minority(world, random)
    _write_some(world, random)
    for machine in damaged:
        machine.stop()
        machine.disk.lose_log()
        if random.random() < 0.8:  # otherwise it finds the recovered cluster before its damage
            machine.start()
    world.run(3.0)
    [seat] = seats_of([source.number])
    member = Member(source.future_id(), (seat.url,), name=seat.name)
    source.is_up = True
    source.begin(Begin(member.id, cluster_id_of([member.id]), (member,), True, source.disk.cluster_id))
    world.start()
    world.run(15.0)
    _check(world)


def copy_of_another_size(world, random):
    """Copies of some volumes start at other addresses, before or after their original."""
    world.shows_list = random.random() < 0.3
    staging = copy_volumes(world, random, *random.choice(COPY_SHAPES[len(world.listed)]))
    start = random.choice((copy_starts_first, original_starts_first))
    start(staging, random.choice((0.0, random.uniform(0.0, 15.0), random.uniform(0.0, 15.0))))


def copy_volumes(world, random, copied_count, new_count):
    """Stop *world*. Return a world at other addresses, with copies of some volumes, and seats with new names."""
    copied = random.sample(sorted(world.listed), copied_count)
    staging = World(world.seed, [*copied, *sorted(world.machines.keys() - world.listed)[:new_count]], original=world)
    staging.allow_fork()
    for number in sorted(world.listed):
        world.machines[number].stop()
    for number in sorted(copied):
        disk = world.machines[number].disk
        twin = Disk(staging.machines[number], staging, Begin(disk.id, disk.cluster_id, (), is_founder=False))
        twin.begin = None
        twin.put_back(disk.copy(to=twin))
        staging.machines[number].disk = twin
        staging.check_first_start(twin)
    return staging


def copy_starts_first(staging, delay_s):
    staging.schedule.after(delay_s, staging.original.start)
    _run_copy(staging)


def original_starts_first(staging, delay_s):
    """The copy reaches the original only after *delay_s*."""
    staging.original.start()
    unlisted = staging.original.listed - staging.listed
    staging.network.cuts |= {(f"m{one}", f"m{other}") for one in staging.listed for other in unlisted}
    staging.schedule.after(delay_s, staging.network.cuts.clear)
    _run_copy(staging)


def _run_copy(staging):
    world = staging.original
    staging.start()
    world.run(17.0)
    world.shows_list = True  # the copy does not remove members without a list by itself
    if len(staging.listed) > 1:
        staging.acknowledged = world.acknowledged[:1]
        staging.settle()
    else:
        world.run(3.0)
        [(_, reason)] = staging.waiting().values()
        if "may be a copy" not in reason:
            raise Failure(f"the copy of one member waits for {reason}")
    world.settle()


def _stop_minority(world, random):
    """Return the machines that were stopped, and the others."""
    world.run(5.0)  # machines that have just crashed start by themselves
    machines = [world.machines[number] for number in random.sample(sorted(world.listed), len(world.listed))]
    machines.sort(key=lambda machine: machine.disk is world.leader)
    stopped, others = machines[: len(machines) // 2], machines[len(machines) // 2 :]
    for machine in stopped:
        machine.stop()
    return stopped, others


def _write_some(world, random):
    count = len(world.acknowledged) + random.choice((1, 3, 20))
    if not world.run(60.0, lambda: len(world.acknowledged) >= count):
        raise Failure(f"a majority takes no writes: {world.waiting()}")
    world.is_idle = True
    world.run(3.0)


def _check(world):
    world.is_idle = True
    world.run(5.0)
    stores = {it.name: _keys_of(world, it.disk) for it in world.machines.values() if it.disk is not None}
    serving = {disk.name: stores[disk.name] for disk in world.members if disk.engine.open and disk.raft.leader_id}
    if len({*serving.values()}) > 1:
        raise Failure(f"members serve different numbers of keys: { {name: len(it) for name, it in serving.items()} }")
    if lost := set(world.acknowledged).difference(*stores.values()):
        raise Failure(f"the acknowledged writes {sorted(lost)[:5]} were given up without a person")
    for name, (state, reason) in world.waiting().items():
        if state == State.SUPERSEDED.value and not reason.startswith("a person"):
            raise Failure(f"{name} has stopped, and waits for {reason!r}")


def _keys_of(world, disk):
    return frozenset(key for key in world.acknowledged if key in disk.backend.live_keys)
