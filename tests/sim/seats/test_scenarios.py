"""Failures of cluster automation, by their numbers in docs/internals/seats.md, and random runs."""

from random import Random

import pytest

from actcd.core.raft import follower
from actcd.core.seats import own_step
from actcd.core.seats.report import State
from actcd.core.seats.survey import Survey
from actcd.testing.history.revisions import Failure
from tests.sim.seats import double_faults
from tests.sim.seats.machine import Machine
from tests.sim.seats.nemesis import run
from tests.sim.seats.world import World

pytestmark = pytest.mark.long

SEED = 4
extended = pytest.mark.extended


def founded(listed=(1, 2, 3), **options):
    world = World(SEED, listed, **options)
    world.start()
    world.settle()
    return world


def known(world):
    return world.leader.booted.applier.cluster.members


def has_learner(world):
    return world.leader is not None and any(member.is_learner for member in known(world))


def test_the_first_seat_loses_its_disk_and_joins():
    """1 and 5."""
    world = founded()
    before = world.ids()
    world.wipe(1)
    world.start()
    assert world.run(15.0, world.is_complete)
    world.settle()
    assert [world.ids()[number] == before[number] for number in (1, 2, 3)] == [False, True, True]


@pytest.mark.parametrize("is_damaged", [False, pytest.param(True, marks=extended)])
def test_an_idle_cluster_that_is_compacted_at_its_latest_revision_replaces_a_member(is_damaged):
    world = founded()
    world.is_idle, before = True, world.ids()
    world.run(2.0)
    world.compact()
    world.run(2.0)
    lost = next(disk for disk in world.members if disk is not world.leader)
    assert lost.booted.applier.store.compact_revision == lost.booted.applier.store.revision
    if is_damaged:
        lost.machine.fall(power=False)
        lost.lose_log()
    else:
        world.wipe(lost.number)
    assert world.run(30.0, lambda: world.is_complete() and world.ids() != before), world.waiting()


def test_two_empty_seats_wait_for_the_one_with_data():
    """3, 6, 9 and 12: first it is away, then it has no majority."""
    world = founded()
    world.machines[3].stop()
    for number in (1, 2):
        world.wipe(number)
    world.run(30.0)
    assert "m3 does not report" in world.waiting()["m1"][1]
    world.start()
    world.run(30.0)
    assert "m1 is empty; m2 is empty" in world.waiting()["m3"][1]
    assert len(world.places) == 3


@extended
def test_an_emptied_member_cannot_vote_away_a_write():
    """4: only the leader and the emptied member have the write, and the leader is away."""
    world = founded()
    leader = world.leader.machine
    behind, emptied = (world.machines[number] for number in sorted({1, 2, 3} - {leader.number}))
    behind.stop()
    count = len(world.acknowledged)
    assert world.run(30.0, lambda: len(world.acknowledged) > count + 3)
    leader.stop()
    world.wipe(emptied.number)
    behind.start()
    assert not world.run(30.0, lambda: world.leader is not None)
    leader.start()
    world.settle()


@extended
def test_founding_waits_for_a_late_seat_and_for_equal_lists():
    """7, 34 and 37."""
    world = World(SEED)
    world.start((1, 2))
    world.run(20.0)
    world.machines[3].edit((1, 3, 4))
    world.start((3,))
    world.run(20.0)
    assert not world.places
    assert "the list of m3 has m4=http://m4:2380 and lacks m2=" in world.waiting()["m1"][1]
    world.machines[3].edit((1, 2, 3))
    world.settle()
    assert len(world.places) == 3


@extended
def test_a_founder_whose_companions_have_restarted_founds_again():
    world = World(SEED)
    world.start()
    assert world.run(10.0, lambda: bool(world.places))
    world.machines[1].disk.host.pause(1.0)
    for number in (2, 3):
        world.wipe(number)
    world.settle()


@extended
def test_grows_from_one_and_shrinks_with_old_volumes():
    """2, 10, 24, 25 and 26."""
    world = founded((1,))
    world.edit((1, 2, 3, 4, 5))
    world.settle()
    first, disk = world.ids(), world.machines[1].disk
    world.edit((3, 4, 5))
    world.settle()
    world.machines[1].stop()
    world.machines[1].edit((1, 2, 3, 4, 5))
    world.start((1,))
    world.run(30.0)
    assert (world.machines[1].state, world.machines[1].disk, world.is_complete()) == (State.REMOVED, disk, True)
    world.edit((1, 2, 3, 4, 5))
    world.settle()
    assert [world.ids()[number] == first[number] for number in range(1, 6)] == [False, False, True, True, True]


@extended
def test_stops_and_silence_change_nothing():
    """11, 14 and 15."""
    world = founded()
    before = world.ids()
    for number, length_s in ((1, 5.0), (2, 5.0), (3, 150.0)):
        world.machines[number].stop()
        world.run(length_s)
        world.start()
        world.settle()
    assert world.ids() == before


@extended
@pytest.mark.parametrize("damage", ["log", "put back"])
def test_a_damaged_member_is_rebuilt_from_the_leader(damage):
    """13, 29 and 32."""
    world = founded()
    machine = next(disk.machine for disk in world.members if disk is not world.leader)
    disk = machine.disk
    machine.stop()
    files = disk.copy()
    machine.start()
    world.settle()
    world.run(3.0)
    machine.stop()
    disk.lose_log() if damage == "log" else disk.put_back(files)
    machine.start()
    assert world.run(10.0, lambda: machine.state is State.DAMAGED)
    world.settle()
    assert machine.disk.id != disk.id


@extended
def test_a_dead_learner_is_not_promoted_and_makes_way():
    """16, 17 and 18."""
    world = founded()
    world.edit((1, 2, 3, 4, 5))
    assert world.run(30.0, lambda: len(world.members) == 4)
    world.run(2.0)
    [dead] = world.ids().keys() - {1, 2, 3}
    world.machines[dead].stop()
    world.run(40.0)
    assert sorted(member.is_learner for member in known(world)) == [False, False, False, True]
    assert world.run(60.0, lambda: sum(not member.is_learner for member in known(world)) == 4)
    assert f"m{dead}" not in [member.name for member in known(world)]
    world.start()
    world.settle()


@extended
@pytest.mark.parametrize("victim", ["leader", "joiner", "partition"])
@pytest.mark.parametrize("step", ["removed", "added", "started", "promoted"])
def test_each_side_fails_at_each_step_of_a_replacement(step, victim):
    """20, 22 and 23."""
    world = founded()
    leader = world.leader.machine
    joiner = world.machines[min({1, 2, 3} - {leader.number})]
    lost = world.wipe(joiner.number)
    cluster = leader.disk.booted.applier.cluster
    reached = {
        "removed": lambda: cluster.is_removed(lost.id),
        "added": lambda: has_learner(world),
        "started": lambda: joiner.is_member,
        "promoted": lambda: cluster.is_removed(lost.id) and len(cluster.voters) == 3,
    }[step]
    while not reached():
        assert world.schedule.now_s < 60.0
        world.schedule.step()
    if victim == "partition":
        world.network.cuts |= {pair for it in ("m1", "m2", "m3") for pair in ((it, leader.name), (leader.name, it))}
        world.schedule.after(10.0, world.network.cuts.clear)
    else:
        (leader if victim == "leader" else joiner).fall(power=True)
    world.run(5.0)
    world.settle()


@extended
def test_one_seat_is_replaced_ten_times():
    """21."""
    world = founded()
    for _ in range(10):
        world.wipe(2)
        world.settle()
    assert len(world.places) == 13


@pytest.mark.parametrize("start", [double_faults.copy_starts_first, double_faults.original_starts_first])
@pytest.mark.parametrize("shape", [(3, 0), pytest.param((4, 1), marks=extended)])
def test_a_copy_never_dials_an_original_without_a_list_that_answers_late(shape, start):
    """43. It answers just before the copy would remove its members."""
    world = founded((1, 2, 3, 4, 5))
    world.shows_list = False
    start(double_faults.copy_volumes(world, Random(SEED), *shape), 9.5)


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=extended) for seed in range(2, 21))])
def test_random_faults(seed):
    world, failure = run(seed)
    assert not failure, "\n".join([*world.trace.lines, failure])


def test_detects_an_id_that_starts_twice(monkeypatch):
    """The planted bug: future ids follow from the name, like etcd's ids."""
    monkeypatch.setattr(Machine, "future_id", lambda machine: machine.number)
    world = founded()
    world.wipe(2)
    with pytest.raises(Failure, match="a second time"):
        world.settle()


def test_detects_a_second_cluster(monkeypatch):
    """The planted bug: a majority of empty seats is enough to found."""
    world = founded()
    monkeypatch.setattr(own_step, "_obstacles", lambda survey: [] if len(survey.reports) > 1 else ["a majority"])
    world.machines[3].stop()
    for number in (1, 2):
        world.wipe(number)
    with pytest.raises(Failure, match="two clusters have served"):
        world.run(60.0)


@extended
def test_detects_data_that_is_moved_aside_too_early(monkeypatch):
    """The planted bug: a damaged member does not wait for its removal."""
    world = founded()
    monkeypatch.setattr(own_step, "_start_anew", lambda *_: own_step.MoveAside(""))
    world.machines[3].wait(State.DAMAGED)
    for number in (1, 2):
        world.machines[number].stop()
    with pytest.raises(Failure, match="was not removed"):
        world.run(10.0)


@extended
def test_detects_a_lost_write():
    world = founded()
    world.acknowledged.append(b"never written")
    with pytest.raises(Failure, match="lacks the acknowledged writes"):
        world.settle()


@extended
@pytest.mark.parametrize(
    ("fault", "bug", "failure"),
    [
        (double_faults.zeroed_end, (follower, "contradicts", lambda *_: False), "different numbers|given up"),
        (double_faults.copy_of_another_size, (Survey, "is_of_original", lambda *_: False), "dials the original"),
        (double_faults.recovery_beside_damage, (own_step, "_own_leader", lambda _, it: it.leader()), "given up"),
    ],
)
def test_detects_a_missing_protection_against_a_double_fault(monkeypatch, fault, bug, failure):
    """42, 43 and 44. Some variants of each fault are harmless."""

    def try_variants():
        for seed in range(1, 9):
            fault(founded(), Random(seed))

    monkeypatch.setattr(*bug)
    with pytest.raises(Failure, match=failure):
        try_variants()
