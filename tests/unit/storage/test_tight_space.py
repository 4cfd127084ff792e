"""The store on a disk with little space: batches in pieces, merges, and starts without room to merge."""

import errno
import os
import shutil
from contextlib import closing, suppress
from random import Random

import pytest

from actcd.core.mvcc.backend import JobCancelled, MemoryBackend
from actcd.core.mvcc.key_encoding import DERIVED_END, DERIVED_START
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.mvcc.upkeep.rebuild import REBUILD_MARK, needs_rebuild, rebuild_in_place
from actcd.core.steps import finish
from actcd.files.errors import finds_space
from actcd.storage import leveldb, leveldb_opening, leveldb_writer, plyvel
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_batch_writer import BatchWriter
from actcd.storage.leveldb_writer import disk_full
from actcd.storage.received_snapshot import replace_store
from actcd.storage.schema import StorageError

pytestmark = pytest.mark.long

MIB = 1 << 20
KEYS = sorted(Random(number).randbytes(500).hex().encode() for number in range(4000))
KEYS_BYTES = sum(map(len, KEYS))


class Volume:
    """Reports the free space of a disk that has only one folder, and records the largest size of that."""

    def __init__(self, folder):
        self.folder, self.size_bytes, self.peak_bytes = folder, 1 << 40, 0

    def used_bytes(self):
        sizes = {}
        for place, _, names in os.walk(self.folder):
            for name in names:
                with suppress(FileNotFoundError):
                    status = os.stat(f"{place}/{name}")  # noqa: PTH116
                    sizes[status.st_ino] = min(status.st_size, status.st_blocks * 512)
        return sum(sizes.values())

    def free_bytes(self, _path):
        used_bytes = self.used_bytes()
        self.peak_bytes = max(self.peak_bytes, used_bytes)
        return self.size_bytes - used_bytes

    def leave(self, free_bytes):
        self.size_bytes, self.peak_bytes = self.used_bytes() + free_bytes, 0


@pytest.fixture
def volume(tmp_path, monkeypatch):
    made = Volume(tmp_path / "db")
    for module in (leveldb, leveldb_opening, leveldb_writer):
        monkeypatch.setattr(module, "DISK", made)
    return made


@pytest.fixture
def store(volume):
    """A store in which all KEYS have a lease."""
    with closing(open_leveldb(volume.folder, durable=False)) as backend:
        made = Store.open(backend)
        made.build_key_index_step(1)
        put(made, KEYS)
        backend.compact()
        yield made


def put(store, keys, value=b""):
    transaction = store.transaction()
    for key in keys:
        transaction.put(key, value, lease=7)
    transaction.end()
    store.advance(store.applied_index + 1, 1)
    store.flush()


def deletion(store):
    """Return the batch that deletes all keys but the first, and creates the last again."""
    transaction = store.transaction()
    transaction.delete_range(KEYS[1], b"\0")
    transaction.end()
    transaction = store.transaction()
    transaction.put(KEYS[-1], b"again")
    transaction.end()
    store.advance(store.applied_index + 1, 1)
    return store.seal()


def expect_deleted(backend):
    assert not needs_rebuild(backend)
    store = Store.open(backend)
    while not store.build_key_index_step(1000):
        pass
    assert (store.key_index.live_keys.to_list(), list(store.attached_keys())) == ([KEYS[0], KEYS[-1]], [(7, KEYS[0])])
    assert store.view().count(b"\0", b"\0", revision=2) == len(KEYS)
    assert finish(check_integrity_steps(store.view())) == ""


def before_piece(monkeypatch, number, action):
    """Call *action* before the write with this *number*. The head of a batch has the number 0."""
    write, numbers = BatchWriter._write_piece, iter(range(1000))

    def counted(self, piece):
        if next(numbers) == number:
            action()
        write(self, piece)

    monkeypatch.setattr(BatchWriter, "_write_piece", counted)


def test_with_enough_space_a_batch_is_one_write(store, monkeypatch):
    store.backend.collect_garbage(0.89)
    before_piece(monkeypatch, 1, lambda: pytest.fail("a second write"))
    deletion(store).write()
    expect_deleted(store.backend)


def test_near_the_quota_a_large_deletion_frees_its_rows_while_it_is_written(store, volume):
    store.backend.fit_to_keys(2 * len(KEYS), 2 * KEYS_BYTES)
    store.backend.prepare_renewal()
    store.backend.renew()
    store.backend.collect_garbage(0.9)
    before_bytes = volume.used_bytes()
    deletion(store).write()
    assert volume.peak_bytes - before_bytes < 4 * KEYS_BYTES
    assert store.backend.files_bytes() - before_bytes < 2 * KEYS_BYTES
    expect_deleted(store.backend)


def test_a_deletion_needs_no_room_for_all_of_its_rows_at_once(store, volume):
    """As one batch, it would need eleven times the size of its keys."""
    volume.leave(6 * KEYS_BYTES)
    deletion(store).write()
    assert volume.peak_bytes <= volume.size_bytes
    expect_deleted(store.backend)


def test_a_batch_waits_for_the_tables_that_a_view_keeps(store, volume):
    """It must leave the room for the merge that follows."""
    view, batch = store.view().pin(), deletion(store)
    volume.leave(6 * KEYS_BYTES)
    assert not finds_space(batch.write)
    assert (view.count(b"\0", b"\0"), store.view().count(b"\0", b"\0")) == (len(KEYS), 2)
    del view
    batch.write()
    expect_deleted(store.backend)


@pytest.mark.parametrize("is_being_replaced", [False, True])
def test_a_snapshot_does_not_wait_for_the_view_that_lasts_until_it_is_installed(
    store, volume, tmp_path, is_being_replaced
):
    view, backend = store.view().pin(), store.backend
    backend.compact()  # now only the view keeps its tables
    small = Store.open(MemoryBackend())
    put(small, [b"new"])
    export(small.view(), tmp_path / "snapshot")
    volume.leave(KEYS_BYTES * 5 // 2)  # for the marks of deletion, but not for a merge of the old tables
    backend.is_being_replaced = is_being_replaced
    assert finds_space(lambda: replace_store(tmp_path / "snapshot", backend, b"{}")) == is_being_replaced
    assert view.count(b"\0", b"\0") == len(KEYS)
    assert Store.open(backend).view().count(b"\0", b"\0") == (1 if is_being_replaced else len(KEYS))


@pytest.mark.parametrize("number", [0, 1, 3])
def test_a_batch_continues_after_a_failed_piece_and_a_reopening(store, monkeypatch, number):
    backend = store.backend

    def fail():
        backend.has_failed = True
        raise disk_full(backend.log.folder)

    backend.collect_garbage(1.0)
    batch = deletion(store)
    before_piece(monkeypatch, number, fail)
    assert not finds_space(batch.write)
    backend.prepare_reopen()
    backend.reopen()
    batch.write()
    expect_deleted(backend)


@pytest.mark.parametrize("number", [0, 3])
def test_a_start_completes_a_batch_that_a_stop_has_interrupted(store, volume, monkeypatch, number):
    store.backend.collect_garbage(1.0)
    before_piece(monkeypatch, number, store.backend.cancel_jobs)
    with pytest.raises(JobCancelled):
        deletion(store).write()
    store.backend.close()
    volume.leave(4 * KEYS_BYTES)
    with closing(open_leveldb(volume.folder, durable=False)) as backend:
        assert needs_rebuild(backend)
        rebuild_in_place(backend)
        expect_deleted(backend)


@pytest.mark.parametrize("is_earlier", [False, True], ids=["in the batch", "before it"])
def test_the_last_piece_keeps_a_mark_for_wrong_rows(store, is_earlier):
    store.backend.collect_garbage(1.0)
    store.staging.change(REBUILD_MARK, b"")
    if is_earlier:
        store.flush()
    deletion(store).write()
    assert needs_rebuild(store.backend)


def compact(store):
    store.begin_compaction(store.revision)
    while not store.compaction_step(1000):
        pass
    store.flush()


def collected_bytes(backend, fullness, *, lacks_space=False):
    for _ in range(16):
        backend.collect_garbage(fullness, lacks_space=lacks_space)
    return backend.files_bytes()


def test_an_emptied_store_near_its_limit_is_freed_without_a_defragmentation(store):
    deletion(store).write()
    store.settle()
    compact(store)
    assert collected_bytes(store.backend, 0.89) > KEYS_BYTES
    assert collected_bytes(store.backend, 0.9) < KEYS_BYTES // 2


def test_without_space_for_writes_nothing_is_left_for_a_defragmentation(store):
    """The garbage is a twentieth of the last record file, and live rows that were overwritten."""
    for _ in range(2):
        put(store, KEYS[:1000], bytes(1))
    put(store, [b"large"], bytes(18 * MIB))
    compact(store)
    before_bytes = collected_bytes(store.backend, 1.0)
    after_bytes = collected_bytes(store.backend, 1.0, lacks_space=True)
    store.backend.compact()
    assert before_bytes - MIB > after_bytes == pytest.approx(store.backend.files_bytes(), abs=MIB // 10)


@pytest.mark.parametrize(
    ("garbage_bytes", "live_bytes", "lacks_space", "is_freed"),
    [
        (MIB - 1000, MIB, False, False),
        (MIB, MIB, False, True),
        (MIB, 8 * MIB, False, True),
        (MIB, 10 * MIB, False, False),
        (MIB, 10 * MIB, True, True),
    ],
)
def test_the_last_record_file_is_cleaned_for_a_megabyte_and_a_tenth(
    volume, garbage_bytes, live_bytes, lacks_space, is_freed
):
    with closing(open_leveldb(volume.folder, durable=False)) as backend:
        store = Store.open(backend)
        for size_bytes in (garbage_bytes, live_bytes):
            put(store, [b"key"], bytes(size_bytes))
        compact(store)
        assert (collected_bytes(backend, 1.0, lacks_space=lacks_space) < live_bytes + MIB // 2) == is_freed


@pytest.mark.parametrize(
    ("has_garbage", "free_mib", "is_dropped"),
    [(True, 10, True), (True, 100, False), (False, 10, False)],
    ids=["garbage", "room to merge", "no garbage"],
)
def test_a_start_without_room_to_merge_drops_the_derived_rows(store, volume, has_garbage, free_mib, is_dropped):
    if has_garbage:  # too little for LevelDB to merge it by itself
        store.backend.write(list(store.backend.scan(DERIVED_START, DERIVED_END)))
    store.backend.close()
    volume.leave(free_mib * MIB)
    with closing(open_leveldb(volume.folder)) as backend:
        assert needs_rebuild(backend) == is_dropped
        assert (len(list(backend.scan_keys(DERIVED_START, DERIVED_END))) == 1) == is_dropped
        if is_dropped:
            rebuild_in_place(backend)
        reopened = Store.open(backend)
        while not reopened.build_key_index_step(1000):
            pass
        assert (reopened.key_index.live_keys.to_list(), finish(check_integrity_steps(reopened.view()))) == (KEYS, "")


def unfinished_table(volume):
    """Return a table of 4 MiB, like those that a failed merge leaves behind."""
    path = volume.folder / "900000.ldb"
    path.write_bytes(os.urandom(4 * MIB))
    return path


def test_the_tables_of_a_failed_merge_make_room_for_opening_the_store_again(store, volume):
    backend, table = store.backend, unfinished_table(volume)
    backend.has_failed = True
    for size_mib, is_enough in ((4, False), (40, True)):  # the merge must fit, too
        table.write_bytes(bytes(size_mib * MIB))
        volume.leave(MIB)
        backend.prepare_reopen()
        backend.reopen()
        assert (backend.has_failed, table.exists()) == (not is_enough, not is_enough)
    assert store.view().count(b"\0", b"\0") == len(KEYS)


def test_a_start_on_a_full_disk_frees_them_first_and_says_how_much_it_needs(store, volume, monkeypatch):
    def fail(path, **_options):
        raise plyvel.IOError(f"IO error: {path}/000099.ldb: {os.strerror(errno.ENOSPC)}".encode())

    store.backend.close()
    tables, table = set(volume.folder.glob("*.ldb")), unfinished_table(volume)
    volume.leave(0)
    monkeypatch.setattr(plyvel, "DB", fail)
    with pytest.raises(StorageError, match=r"000099.ldb: No space left on device. It needs 2.1 MB of free space"):
        open_leveldb(volume.folder)
    assert set(volume.folder.glob("*.ldb")) == tables - {table}


def test_a_replacement_that_finds_no_space_leaves_the_store_whole(store, monkeypatch):
    def fail(folder, _parts):
        shutil.rmtree(folder)
        raise disk_full(folder)

    monkeypatch.setattr(leveldb_opening, "_fill_database", fail)
    assert not finds_space(store.backend.drop_derived_rows)
    deletion(store).write()
    expect_deleted(store.backend)


def test_a_new_database_that_cannot_create_its_next_log_replaces_nothing(tmp_path, monkeypatch):
    """LevelDB then writes no table, and reports no error. The new database would be empty."""
    fill_database = leveldb_opening._fill_database

    def fill_without_next_log(folder, parts):
        def blocking_parts():
            yield from parts
            for log in list(folder.glob("*.log")):
                for more in range(1, 4):
                    log.with_stem(f"{int(log.stem) + more:06}").symlink_to("missing/log")

        fill_database(folder, blocking_parts())

    monkeypatch.setattr(leveldb_opening, "_fill_database", fill_without_next_log)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        backend.write([(b"Urita", b"a user")])
        assert not finds_space(backend.drop_derived_rows)
        assert backend.get(b"Urita") == b"a user"
