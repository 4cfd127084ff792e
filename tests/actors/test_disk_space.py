"""DiskSpaceActor: its messages while the disk fills up."""

from __future__ import annotations

from pathlib import Path

import pytest

from actcd.actors.disk_space import DRIFT_BYTES, REST_S_MAX, DiskSpaceActor
from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.disk_space import DiskFullUpdate, ObserveDiskSpace, StoreSizeUpdate, UnappliedEntries
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.raft import LogSpaceUpdate, ReportUnapplied
from actcd.actors.messages.serve import DiskSpaceUpdate
from actcd.actors.messages.wal import ObserveDiskFull
from actcd.actors.messages.worker import Work
from actcd.core.alarms.disk_space import BOUNDLESS_BYTES, GROWN_PER_BYTE, PLENTY_BYTES, SHORTAGE_S_MAX, DiskSpaceMonitor
from actcd.core.alarms.quota_warning import QuotaWarning
from actcd.core.metrics import Sample
from actcd.core.raft import growth
from actcd.storage.reserve import ReserveFile
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox
from tests.support.memory_filesystem import MemoryFileSystem


class Positive:
    """Equals any number above 0."""

    __hash__ = None

    def __eq__(self, other):
        return other > 0


SOME = Positive()
FOLDER = Path("/data/member")
RESERVE_BYTES = 1000
WAITING = DiskSpaceUpdate(0, SOME, is_waiting=True)
PLENTY = DiskSpaceUpdate(BOUNDLESS_BYTES, SOME)


class Disk:
    """A DiskSpaceActor on a disk of 100,000 bytes, which also has another program's file."""

    def __init__(self, free_bytes: int | None = None) -> None:
        self.dispatcher = TestDispatcher()
        self.fs = MemoryFileSystem()
        self.fs.make_folder(FOLDER)
        self.others = self.fs.create(FOLDER / "others")
        self.wal, self.apply, self.raft, self.worker, self.listener = (
            FakeMailbox(),
            FakeMailbox(),
            FakeMailbox(),
            FakeMailbox(),
            FakeMailbox(),
        )
        self.measured_bytes = self.store_bytes = 10 * RESERVE_BYTES
        self.unapplied_bytes, self.is_alone, self.majority_growth_room = 0, True, growth.BOUNDLESS
        self.needed_bytes, self.emptying_bytes = -(1 << 40), 0
        self.lacks_space = False
        self.is_published = True
        self.log_taken_bytes = 0
        self.reserve = ReserveFile(FOLDER / "reserve", self.fs)
        self.fs.capacity_bytes = 1 << 40
        if free_bytes is not None:
            self.leave(free_bytes)
        self.actor = self.dispatcher.spawn(
            DiskSpaceActor,
            bounds=DiskSpaceMonitor(100, RESERVE_BYTES),
            quota=QuotaWarning(100 << 30, compacts=False),
            reserve=self.reserve,
            log_free_bytes=lambda: self.fs.free_bytes(FOLDER) - self.log_taken_bytes,
            is_published=lambda: self.is_published,
            wal=self.wal,
            apply=self.apply,
            raft=self.raft,
            worker=self.worker,
            clock=self.dispatcher.clock,
            logger=self.dispatcher.logger,
        )
        assert self.wal.take() == [ObserveDiskFull(self.actor.actor_ref)]
        self.answer(works=False)
        self.dispatcher.tell(self.actor, ObserveDiskSpace(self.listener))

    def leave(self, free_bytes: int) -> None:
        """Resize the other file so that this much space is free beside the reserve."""
        self.fs.capacity_bytes = 100_000
        self.others.truncate(100_000 - self.reserve.held_bytes - free_bytes)

    def tick(self, after_s: float = 0.0) -> None:
        """Send a tick, and answer the actor's queries."""
        self.dispatcher.clock.now_s += after_s
        self.dispatcher.tell(self.actor, Tick(0.0))
        self.answer()

    def rests(self, after_s: float = 0.0) -> bool:
        """Send a tick, and return whether the actor has asked nothing."""
        self.dispatcher.clock.now_s += after_s
        self.dispatcher.tell(self.actor, Tick(0.0))
        has_asked = bool(self.apply.messages or self.raft.of(ReportUnapplied))
        self.answer()
        return not has_asked

    def answer(self, *, works: bool = True) -> None:
        """Answer as the raft core and the store, and run the worker's jobs if it *works*."""
        for asked in self.apply.take():
            size_bytes = self.store_bytes if asked.is_scarce else self.measured_bytes
            self.excess_bytes = asked.excess_bytes
            asked.reply_to.tell(
                StoreSizeUpdate(1, size_bytes, self.needed_bytes, self.emptying_bytes, 0, self.lacks_space)
            )
        for asked in self.raft.of(ReportUnapplied):
            self.growth_room = asked.growth_room
            asked.reply_to.tell(UnappliedEntries(self.unapplied_bytes, self.is_alone, self.majority_growth_room))
        self.raft.messages = [each for each in self.raft.messages if not isinstance(each, ReportUnapplied)]
        self.dispatcher.run()
        for work in self.worker.take() if works else ():
            assert isinstance(work, Work)
            self.dispatcher.tell(self.actor, Reply(work.token, work.job()))


@pytest.fixture
def disk() -> Disk:
    """A disk with enough space."""
    disk = Disk()
    assert disk.listener.take() == [PLENTY]
    return disk


@pytest.mark.parametrize(
    ("room", "expected"), [(growth.REFUSED, DiskSpaceUpdate(0, SOME)), (0, WAITING), (1, DiskSpaceUpdate(1, SOME))]
)
def test_listeners_get_no_more_room_than_a_majority_has(disk, room, expected):
    """The member's own report and its status stay those of its own disk. Otherwise the refusal would never end."""
    seat = FakeMailbox()
    disk.dispatcher.tell(disk.actor, ObserveDiskSpace(seat, writes=False))
    disk.is_alone, disk.majority_growth_room = False, room
    disk.tick()
    disk.tick()
    assert (disk.listener.take()[-1], seat.take(), disk.growth_room) == (expected, [PLENTY], growth.BOUNDLESS)
    disk.majority_growth_room = growth.BOUNDLESS
    disk.tick()
    assert disk.listener.take() == [PLENTY]
    for text in (
        "too few other members have disk space; only requests that free space are accepted",
        "a majority of the members has disk space again; writes are accepted",
    ):
        assert len(disk.dispatcher.logged(text)) == (room == growth.REFUSED)


def test_a_majority_with_room_does_not_lift_the_limit_of_the_own_disk(disk):
    disk.is_alone, disk.majority_growth_room = False, 1 << 20
    disk.leave(200)
    disk.tick()
    assert disk.listener.take() == [WAITING]
    disk.tick(60.0)
    disk.tick()
    assert (disk.listener.take(), disk.growth_room) == ([DiskSpaceUpdate(0, SOME)], growth.REFUSED)


def test_a_member_that_is_alone_ignores_the_room_of_its_former_majority(disk):
    disk.majority_growth_room = growth.REFUSED
    disk.tick()
    assert disk.listener.take() == []


def test_a_store_that_waits_for_space_stops_all_writes(disk):
    """Its batch may be larger than the free space, however large that is."""
    disk.lacks_space = True
    disk.tick()
    assert disk.listener.take() == [DiskSpaceUpdate(0, entries_bytes=0)]
    disk.lacks_space = False
    disk.tick()
    assert disk.listener.take() == [PLENTY]


def test_a_store_that_waits_for_space_lets_its_member_start(disk):
    """The member serves reads only after the entry that publishes it."""
    disk.lacks_space, disk.is_published = True, False
    disk.tick()
    assert not disk.listener.take()
    disk.is_published = True
    disk.tick()
    assert disk.listener.take() == [DiskSpaceUpdate(0, entries_bytes=0)]


def test_the_first_listener_is_notified_of_a_full_disk_before_it_serves() -> None:
    """After a start there may be little more than the reserve, and the first put must not be accepted."""
    assert Disk(free_bytes=50).listener.take() == [DiskSpaceUpdate(0, entries_bytes=0)]


def test_with_enough_space_it_only_creates_the_reserve(disk: Disk) -> None:
    """The reserve exists before a listener serves. Listeners are notified only when space becomes scarce."""
    assert disk.reserve.held_bytes == RESERVE_BYTES
    disk.tick()
    assert (disk.listener.take(), disk.raft.take()) == ([], [])


@pytest.fixture
def resting(disk):
    assert [disk.rests(), disk.rests()] == [False, True]
    return disk


def test_a_sudden_fill_during_a_rest_is_noticed_at_the_next_tick(resting):
    resting.leave(50)
    resting.tick()
    assert resting.listener.take() == [WAITING]


@pytest.mark.parametrize("is_log", [False, True])
@pytest.mark.parametrize("sign", [1, -1])
def test_a_large_change_of_either_disk_ends_a_rest(resting, sign, is_log):
    rests = []
    for change_bytes in (DRIFT_BYTES - 1, 1, 0):
        resting.log_taken_bytes += sign * change_bytes
        resting.fs.capacity_bytes += 0 if is_log else sign * change_bytes
        rests.append(resting.rests())
    assert rests == [True, False, True]


def test_a_reserve_that_is_deleted_during_a_rest_is_created_at_its_end(resting):
    resting.fs.remove(FOLDER / "reserve")
    assert [resting.rests(REST_S_MAX - 0.25), resting.rests(0.25)] == [True, False]
    assert resting.reserve.held_bytes == RESERVE_BYTES


@pytest.mark.parametrize("is_plenty", [False, True])
@pytest.mark.parametrize("more_bytes", [0, 1])
def test_a_rest_begins_only_where_no_limit_can_be_crossed_unnoticed(disk, is_plenty, more_bytes):
    """The limits are the space below which writes are counted, and that below which the member warns."""
    if is_plenty:
        disk.fs.capacity_bytes = PLENTY_BYTES + DRIFT_BYTES + RESERVE_BYTES + RESERVE_BYTES // 4 + more_bytes
    else:
        disk.needed_bytes = disk.fs.free_bytes(FOLDER) - DRIFT_BYTES - more_bytes
    assert [disk.rests() for _ in range(3)][-1] == bool(more_bytes)


@pytest.mark.parametrize(
    ("name", "value"), [("unapplied_bytes", 1), ("majority_growth_room", growth.BOUNDLESS - 1), ("lacks_space", True)]
)
def test_there_is_no_rest_while_writes_wait_or_are_limited(disk, name, value):
    disk.is_published = False
    setattr(disk, name, value)
    assert not any(disk.rests() for _ in range(3))


def test_a_store_that_lacks_space_during_a_rest_stops_writes_without_another_tick(resting):
    resting.dispatcher.tell(resting.actor, StoreSizeUpdate(1, resting.store_bytes, 0, 0, 0, lacks_space=True))
    resting.answer()
    assert resting.listener.take() == [DiskSpaceUpdate(0, entries_bytes=0)]


def test_a_changed_store_is_asked_again_before_the_next_rest(resting):
    """Otherwise it would never learn the free space under a steady load."""
    resting.dispatcher.tell(resting.actor, StoreSizeUpdate(2, resting.store_bytes, 0, 0))
    resting.answer()
    assert not resting.rests()


def test_a_majority_without_room_ends_a_rest(resting):
    resting.dispatcher.tell(resting.actor, UnappliedEntries(0, alone=False, majority_growth_room=0))
    assert (resting.listener.take(), resting.rests()) == ([WAITING], False)


def test_a_failure_of_the_log_ends_a_rest(resting):
    resting.dispatcher.tell(resting.actor, DiskFullUpdate(full=True))
    assert not any(resting.rests() for _ in range(2))


def test_growth_is_refused_before_entries_are(disk: Disk) -> None:
    """The reserve is released step by step, for requests that free space."""
    disk.leave(50)
    disk.tick()
    assert disk.listener.take() == [WAITING]
    assert (disk.reserve.held_bytes, disk.raft.take()) == (800, [LogSpaceUpdate(246)])
    assert not disk.dispatcher.log.entries
    disk.tick(SHORTAGE_S_MAX)
    assert disk.listener.take() == [DiskSpaceUpdate(0, SOME)]
    assert disk.dispatcher.logged("the disk is nearly full; only requests that free space are accepted")
    for _ in range(4):
        disk.leave(10)
        disk.tick()
    assert disk.listener.take()[-1] == DiskSpaceUpdate(0, entries_bytes=0)
    assert (disk.reserve.held_bytes, disk.raft.take()[-1]) == (250, LogSpaceUpdate(0))
    disk.leave(80_000)
    disk.tick()
    assert disk.raft.take()[-1].size_bytes > 0
    [now] = disk.listener.take()
    assert now.growth_bytes > 0
    assert disk.reserve.held_bytes == RESERVE_BYTES
    assert disk.dispatcher.logged("there is space on the disk again; writes are accepted")


def test_the_store_and_the_operator_learn_how_much_space_is_missing(disk):
    disk.emptying_bytes = 9000
    disk.leave(5000)
    disk.tick()
    disk.tick(SHORTAGE_S_MAX)
    assert disk.excess_bytes == 5000 - 9000 - RESERVE_BYTES // 4
    [line] = disk.dispatcher.log.entries
    disk.leave(5000 + line["missing_bytes"] - 1)
    disk.tick()
    assert disk.listener.take()[-1].refuses_growth
    disk.leave(5000 + line["missing_bytes"])
    disk.tick()
    assert disk.listener.take()[-1].growth_bytes > 0


def test_while_space_is_scarce_the_store_is_measured_each_time(disk: Disk) -> None:
    """After a fast writer has grown the store, a reserve of last second's size is too small."""
    disk.measured_bytes, disk.store_bytes = 0, RESERVE_BYTES // 2
    disk.reserve.give_up()
    disk.leave(80_000)
    disk.tick()
    assert disk.reserve.held_bytes == 100
    disk.tick()
    assert disk.reserve.held_bytes == RESERVE_BYTES // 2


@pytest.mark.parametrize(("free_bytes", "value"), [(80_000, 0), (50, 1)])
def test_there_is_a_metric_for_alerts(disk: Disk, free_bytes: int, value: int) -> None:
    """Not all monitoring systems read the log."""
    metrics = FakeMailbox()
    disk.leave(free_bytes)
    disk.tick()
    disk.tick(SHORTAGE_S_MAX)
    disk.dispatcher.tell(disk.actor, Collect(3, metrics))
    samples = [Sample("actcd_disk_refuses_growth", value), Sample("actcd_disk_missing_bytes", 0)]
    assert metrics.take() == [Collected(3, samples)]


def test_scarce_space_is_reported_with_each_tick(disk: Disk) -> None:
    """Listeners count down from the last reported space, so they need a report even if nothing has changed."""
    disk.leave(3000)
    for _ in range(2):
        disk.tick()
        assert disk.listener.take() == [DiskSpaceUpdate(3000 // GROWN_PER_BYTE, SOME)]


def test_several_listeners_share_the_space(disk: Disk) -> None:
    """Each may accept its share before the next check."""
    other = FakeMailbox()
    disk.dispatcher.tell(disk.actor, ObserveDiskSpace(other))
    other.take()
    disk.leave(3000)
    disk.tick()
    assert disk.listener.take() == other.take() == [DiskSpaceUpdate(1500 // GROWN_PER_BYTE, SOME)]


def test_unapplied_entries_count(disk: Disk) -> None:
    """Recently accepted requests are neither in the log's memory nor on the disk."""
    disk.leave(3000)
    disk.unapplied_bytes = 400
    disk.tick()
    assert disk.listener.take() == [DiskSpaceUpdate(1800 // GROWN_PER_BYTE, SOME)]


def test_a_log_without_space_stops_all_writes(disk: Disk) -> None:
    """For example because of a user's quota: the disk may have space that the log cannot use."""
    for _ in range(2):
        disk.dispatcher.tell(disk.actor, DiskFullUpdate(full=True))
        disk.tick()
    assert disk.raft.take() == [LogSpaceUpdate(0)]
    assert disk.listener.take() == [DiskSpaceUpdate(0, entries_bytes=0)]
    disk.dispatcher.tell(disk.actor, DiskFullUpdate(full=False))
    disk.tick()
    assert disk.raft.take() == [LogSpaceUpdate(BOUNDLESS_BYTES)]
    assert disk.listener.take() == [PLENTY]


@pytest.mark.parametrize("store_failed_too", [False, True])
def test_a_failed_write_of_the_log_first_gets_space_from_the_reserve(disk: Disk, store_failed_too: bool) -> None:
    """Another program has filled the disk since the last tick. Deletes are rejected only if the log fails again."""
    disk.leave(0)
    if store_failed_too:
        disk.reserve.give_up()
    disk.dispatcher.tell(disk.actor, DiskFullUpdate(full=True))
    disk.tick()
    disk.tick()
    assert disk.listener.take() == [WAITING]
    disk.dispatcher.tell(disk.actor, DiskFullUpdate(full=True))
    disk.tick()
    assert disk.listener.take() == [DiskSpaceUpdate(0, entries_bytes=0)]


def test_a_reserve_that_is_being_deleted_is_not_counted_as_lost(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    """The store's writer deletes it on another thread. The system removes the name first, and then frees the space."""
    disk.leave(0)
    remove = disk.fs.remove

    def remove_slowly(path: Path) -> None:
        disk.fs.rename(path, FOLDER / "nameless")
        disk.dispatcher.tell(disk.actor, Tick(0.0))
        disk.answer(works=False)
        remove(FOLDER / "nameless")

    monkeypatch.setattr(disk.fs, "remove", remove_slowly)
    disk.reserve.give_up()
    disk.tick()
    assert disk.listener.take() == [WAITING]


def test_a_deleted_reserve_is_created_again(disk: Disk) -> None:
    """After an operator deletes the reserve file, its space counts as free space only."""
    disk.leave(0)
    disk.fs.remove(FOLDER / "reserve")
    disk.tick()
    assert disk.listener.take() == [WAITING]
    assert (disk.reserve.held_bytes, disk.raft.take()) == (250, [LogSpaceUpdate(229)])


def test_a_disk_without_preallocation_is_not_tried_again(disk: Disk) -> None:
    """All of its space is then free, and other programs may use it."""
    disk.reserve.give_up()
    disk.fs.preallocates = False
    disk.tick()
    disk.dispatcher.tell(disk.actor, Tick(0.0))
    disk.tick()
    assert disk.worker.messages == []
    assert disk.reserve.held_bytes == 0


def test_a_growing_store_is_reported_once_at_each_mark(disk):
    for percent in (49, 50, 48, 51, 95, 99, 30, 55):
        disk.dispatcher.tell(disk.actor, StoreSizeUpdate(percent << 30, 200 << 30, 0, 0))
    lines = disk.dispatcher.log.entries
    assert [line["percent"] for line in lines] == [50, 95, 55]
    assert "set auto-compaction-retention" in lines[0]["advice"]


def missing_bytes(disk):
    disk.dispatcher.tell(disk.actor, Collect(1, disk.listener))
    return {sample.family: sample.value for sample in disk.listener.take()[-1].samples}["actcd_disk_missing_bytes"]


def test_a_disk_without_room_for_a_return_by_snapshot_is_reported_once(disk):
    """It is reported again only after the disk has had a quarter more than it needs."""
    disk.needed_bytes, seen = 8000, []
    disk.tick()  # the reserve gets its size
    for free_bytes in (8000, 7999, 5000, 9999, 7000, 10_000, 7500):
        disk.leave(free_bytes)
        disk.tick()
        seen.append(missing_bytes(disk))
    assert seen == [0, 1, 3000, 0, 1000, 0, 500]
    assert [line["missing_bytes"] for line in disk.dispatcher.log.entries] == [1, 500]
