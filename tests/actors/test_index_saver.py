"""ApplyActor saves the key index in the background, and names it only in the store that it describes."""

import errno

import pytest

from actcd.actors.apply.index_saver import FILES_PER_QUOTA_MAX, RETRY_S, save_copy
from actcd.actors.messages.apply import InstallSnapshot, ReportStoreSize
from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.core.alarms.quota import DEFAULT_QUOTA_BYTES
from actcd.core.mvcc.index.key_index import RECORD_COST_BYTES
from actcd.core.mvcc.index.saving import SAVED_INDEX
from actcd.core.mvcc.store import Store
from actcd.core.types import Term
from tests.actors.apply_rig import Machine
from tests.support.entries import Log, contents, make_applier
from tests.support.large_revisions import make_steps_small, save_indexes_often

FAILED = "failed to save the key index; the next start takes longer"


class Saving(Machine):
    """Its index is due after three changes."""

    def put(self, *keys):
        self.apply(*[self.log.put(key) for key in keys])

    def tick(self, now_s=0.0):
        """Return the saves that a tick begins. Other jobs of the same thread are finished."""
        self.actor.handle(Tick(now_s))
        saves = []
        for work in self.defragmenter.take():
            if is_save(work):
                saves.append(work)
            else:
                self.actor.handle(Reply(work.token, work.job()))
        return saves

    def finish(self, work):
        self.actor.handle(Reply(work.token, work.job()))

    def begin_installation(self):
        """The snapshot has only the key "new"."""
        ahead, log = make_applier(), Log()
        ahead.apply([log.put(b"new") for _ in range(9)], Term(1))
        ahead.store.flush()
        self.coming = contents(ahead.store.backend)
        self.tell(InstallSnapshot(ahead.raft_snapshot(), self.raft))

    def after_a_power_loss(self):
        self.backend.crash()
        return Store.open(self.backend)


def is_save(work):
    return getattr(work.job, "func", None) is save_copy


@pytest.fixture
def machine(monkeypatch):
    save_indexes_often(monkeypatch, 3)
    return Saving(quota_bytes=DEFAULT_QUOTA_BYTES)


def test_an_index_is_saved_when_it_is_due_and_one_at_a_time(machine):
    machine.put(b"a", b"b")
    assert machine.tick() == []
    machine.put(b"c")
    (save,) = machine.tick()
    index = machine.applier.store.key_index
    size_bytes, covered_bytes = index.size_bytes, index.unsaved_bytes
    machine.put(b"d")
    later_bytes = index.unsaved_bytes - covered_bytes
    assert machine.tick() == []
    machine.finish(save)
    assert (index.saved_bytes, index.unsaved_bytes, machine.tick()) == (size_bytes, later_bytes, [])
    machine.put(b"e", b"f")
    assert len(machine.tick()) == 1


def test_the_name_is_written_durably_with_the_changes_that_the_index_describes(machine):
    """The copy lacks the changes during the save, which a start reads from the records."""
    machine.put(b"a", b"b", b"c")
    (save,) = machine.tick()
    machine.put(b"d")
    machine.finish(save)
    assert contents(machine.backend) == []
    machine.work()
    store = machine.after_a_power_loss()
    assert (store.view().count(b"a", b"z"), store.key_index.unsaved_bytes // RECORD_COST_BYTES) == (4, 1)


def test_a_failed_save_is_logged_and_repeated_after_a_pause(machine, monkeypatch):
    def fail(*_, **__):
        raise OSError(errno.EIO, "Input/output error")

    machine.put(b"a", b"b", b"c")
    (save,) = machine.tick(10.0)
    machine.tick(15.0)
    with monkeypatch.context() as patch:
        patch.setattr(machine.backend, "save_index", fail)
        machine.finish(save)
    machine.write()
    assert "Input/output error" in machine.dispatcher.logged(FAILED)[0]["error"]
    assert (machine.backend.get(SAVED_INDEX), machine.tick(14.9 + RETRY_S)) == (None, [])
    machine.finish(*machine.tick(15.0 + RETRY_S))
    machine.work()
    assert machine.after_a_power_loss().key_index.unsaved_bytes == 0


def test_a_save_needs_twice_its_size_beyond_the_space_for_puts(machine):
    machine.put(b"a", b"b", b"c")
    size_bytes, counts = machine.applier.store.key_index.size_bytes, []
    for excess_bytes in (2 * size_bytes, 2 * size_bytes + 1):
        machine.tell(ReportStoreSize(machine.listener, False, excess_bytes))
        counts.append(len(machine.tick()))
    assert counts == [0, 1]


@pytest.mark.parametrize(("excess_bytes", "saves_count"), [(1, 0), (0, 1)])
def test_an_index_that_a_full_disk_has_deleted_is_saved_again_when_there_is_space(machine, excess_bytes, saves_count):
    machine.put(b"a", b"b", b"c")
    machine.finish(*machine.tick())
    machine.work()
    machine.tell(ReportStoreSize(machine.listener, False, excess_bytes))
    assert machine.tick(100.0) == []
    machine.tell(ReportStoreSize(machine.listener, False, 1 << 30))
    assert len(machine.tick(101.0)) == saves_count


def leave_room(machine, room_bytes):
    """Let the current and the retired files be this much below their limit."""
    files_bytes = int(FILES_PER_QUOTA_MAX * DEFAULT_QUOTA_BYTES) - room_bytes
    machine.backend.files_bytes, machine.backend.retired_bytes = lambda: files_bytes - 100, lambda: 100


def save_three(machine):
    machine.put(b"a", b"b", b"c")
    machine.finish(*machine.tick())
    machine.work()
    return machine.applier.store.key_index


@pytest.mark.parametrize("spare_bytes", [0, 1])
def test_a_save_needs_room_within_the_limit_of_the_files(machine, spare_bytes):
    machine.put(b"a", b"b", b"c")
    machine.write()
    leave_room(machine, machine.applier.store.key_index.size_bytes + spare_bytes)
    assert len(machine.tick()) == spare_bytes
    machine.applier.close()
    assert len(machine.backend.saved_indexes) == spare_bytes, "at a stop"


@pytest.mark.parametrize("room_bytes", [0, 1])
def test_the_index_is_deleted_before_changes_that_need_its_room_are_written(machine, room_bytes):
    save_three(machine)
    machine.put(b"d")
    leave_room(machine, machine.applier.store.staging.unwritten_bytes + room_bytes)
    assert (machine.tick(), len(machine.backend.saved_indexes)) == ([], room_bytes)


@pytest.mark.parametrize("excess_bytes", [0, 1])
def test_the_index_is_deleted_when_puts_lack_disk_space(machine, excess_bytes):
    save_three(machine)
    machine.tell(ReportStoreSize(machine.listener, False, excess_bytes))
    assert (machine.tick(), len(machine.backend.saved_indexes)) == ([], excess_bytes)


@pytest.mark.parametrize("spare_bytes", [0, 1])
def test_the_old_index_is_deleted_first_if_the_new_one_fits_only_then(machine, spare_bytes):
    index = save_three(machine)
    machine.put(b"d", b"e", b"f")
    machine.write()
    leave_room(machine, index.size_bytes - index.saved_bytes + spare_bytes)
    assert (machine.tick(), len(machine.backend.saved_indexes)) == ([], 1 - spare_bytes)
    leave_room(machine, index.size_bytes + spare_bytes)
    assert len(machine.tick()) == spare_bytes


@pytest.mark.parametrize(("spare_bytes", "excess_bytes", "is_saved"), [(1, 1, True), (0, 1, False), (1, 0, False)])
def test_a_running_save_ends_when_its_space_is_needed(machine, spare_bytes, excess_bytes, is_saved):
    machine.put(b"a", b"b", b"c")
    machine.write()
    (save,) = machine.tick()
    leave_room(machine, machine.applier.store.key_index.size_bytes + spare_bytes)
    machine.tell(ReportStoreSize(machine.listener, False, excess_bytes))
    machine.tick()
    machine.finish(save)
    assert (len(machine.backend.saved_indexes), machine.dispatcher.logged(FAILED)) == (is_saved, [])
    leave_room(machine, 1 << 30)
    machine.tell(ReportStoreSize(machine.listener, False, 1 << 30))
    for again in machine.tick():
        machine.finish(again)
    assert len(machine.backend.saved_indexes) == 1


def test_no_save_begins_within_an_entry(machine, monkeypatch):
    """A start would take the saved part of the deletion for all of it."""
    make_steps_small(monkeypatch, 1)
    machine.put(b"a", b"b", b"c")
    machine.begin(machine.log.request(delete_range={"key": b"a", "range_end": b"z"})[0])
    assert (machine.applier.unfinished is None, machine.tick()) == (False, [])
    machine.dispatcher.run()
    assert len(machine.tick()) == 1


def test_a_save_that_ends_within_an_entry_is_named_after_that_entry(machine, monkeypatch):
    make_steps_small(monkeypatch, 1)
    machine.put(b"a", b"b", b"c")
    (save,) = machine.tick()
    machine.begin(machine.log.request(delete_range={"key": b"a", "range_end": b"z"})[0])
    machine.finish(save)
    assert (machine.applier.unfinished is None, machine.writer.messages) == (False, [])
    machine.dispatcher.run()
    machine.work()
    store = machine.after_a_power_loss()
    assert (store.applied_index, store.view().count(b"a", b"z"), store.key_index.saved_bytes > 0) == (4, 0, True)


def test_no_save_begins_while_a_snapshot_is_installed(machine):
    machine.put(b"a", b"b", b"c")
    machine.begin_installation()
    assert machine.tick() == []
    machine.work()
    machine.work()
    assert len(machine.tick()) == 1, "the new store has no saved index"


@pytest.mark.parametrize("jobs_count", [0, 1, 2], ids=["before the last batch", "during the replacement", "after it"])
def test_the_index_of_a_replaced_store_is_never_named(machine, jobs_count):
    machine.put(b"a", b"b", b"c")
    (save,) = machine.tick()
    machine.begin_installation()
    for _ in range(jobs_count):
        machine.work()
    machine.finish(save)
    for _ in range(4):
        machine.write()
    assert (machine.backend.get(SAVED_INDEX), machine.applier.store.key_index.saved_bytes) == (None, 0)
    assert Store.open(machine.backend).view().count(b"a", b"z") == 1


@pytest.mark.parametrize("is_complete", [False, True])
def test_a_stop_during_an_installation_writes_nothing_into_the_new_store(machine, is_complete):
    """The old index and the old applied index would make half a store look whole."""
    machine.put(b"a", b"b", b"c")
    machine.begin_installation()
    machine.work()
    machine.coming = machine.coming if is_complete else machine.coming[-1:]
    machine.worker.take()[0].job()
    machine.applier.close()
    assert contents(machine.backend) == machine.coming


def test_the_memory_of_the_index_and_of_unwritten_changes_is_a_metric(machine):
    def memory_bytes():
        machine.tell(Collect(0, machine.listener))
        return next(it.value for it in machine.of(Collected)[-1].samples if it.family == "actcd_store_memory_bytes")

    machine.apply(machine.log.put(b"a", bytes(10_000)), machine.log.put(b"a"))
    assert memory_bytes() > 10_000
    machine.write()
    assert memory_bytes() == len(b"a") + 48 + 48
