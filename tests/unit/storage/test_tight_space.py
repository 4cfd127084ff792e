"""The store on a disk with little space: large batches, merges, and starts."""

import errno
import os
from contextlib import closing, suppress
from itertools import batched
from random import Random

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.record import decode_kv, untagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.files.errors import finds_space
from actcd.storage import leveldb, leveldb_batch_writer, leveldb_opening, plyvel
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_errors import disk_full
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
    for module in (leveldb, leveldb_batch_writer, leveldb_opening):
        monkeypatch.setattr(module, "DISK", made)
    return made


@pytest.fixture
def store(volume):
    """A store in which all KEYS have a lease, and LevelDB has a row of the size of each."""
    with closing(open_leveldb(volume.folder, durable=False)) as backend:
        made = Store.open(backend)
        for key in KEYS:
            made.bucket_put(Bucket.LEASE, key, b"")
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


def delete_rows(store, keys):
    for key in keys:
        store.bucket_delete(Bucket.LEASE, key)
    store.flush()


def live_keys(store):
    return [decode_kv(untagged(record)).key for record in store.view().range(b"\0", b"\0")]


def expect_deleted(backend):
    store = Store.open(backend)
    assert (live_keys(store), list(store.attached_keys())) == ([KEYS[0], KEYS[-1]], [(7, KEYS[0])])
    assert store.view().count(b"\0", b"\0", revision=2) == len(KEYS)
    assert finish(check_integrity_steps(store.view())) == ""


def test_deleted_rows_are_freed_while_more_are_written_also_beside_a_view(store):
    view, before_bytes = store.view().pin(), store.backend.files_bytes()
    for keys in batched(KEYS, 500, strict=True):
        delete_rows(store, keys)
        store.backend.collect_garbage()
        assert store.backend.files_bytes() < before_bytes + KEYS_BYTES // 2
    assert store.backend.files_bytes() < before_bytes - KEYS_BYTES + MIB
    assert len(list(view.bucket_items(Bucket.LEASE))) == len(KEYS)


def test_no_merge_is_requested_without_room_for_it(store, volume):
    """A failed one would stop the writes that free space."""
    delete_rows(store, KEYS[1000:])
    volume.leave(KEYS_BYTES // 8)
    tables = set(volume.folder.glob("*.ldb"))
    store.backend.collect_garbage()
    assert not finds_space(store.backend.compact)
    assert set(volume.folder.glob("*.ldb")) == tables


def test_a_deletion_needs_room_only_for_its_tombstones(store, volume):
    volume.leave(KEYS_BYTES * 11 // 10)
    deletion(store).write()
    assert volume.used_bytes() <= volume.size_bytes
    expect_deleted(store.backend)


def test_a_snapshot_does_not_wait_for_the_view_that_lasts_until_it_is_installed(store, volume, tmp_path):
    backend = store.backend
    backend.write([(Bucket.LEASE.prefix + key, 2 * key) for key in KEYS])
    backend.compact()
    view, small = store.view().pin(), Store.open(MemoryBackend())
    put(small, [b"new"])
    export(small.view(), tmp_path / "snapshot")
    volume.leave(KEYS_BYTES * 5 // 2)  # for the marks of deletion, but not for a merge of the old tables
    replace_store(tmp_path / "snapshot", backend, b"{}")
    assert (view.count(b"\0", b"\0"), len(list(view.bucket_items(Bucket.LEASE)))) == (len(KEYS), len(KEYS))
    assert Store.open(backend).view().count(b"\0", b"\0") == 1


def test_a_batch_continues_after_its_rows_have_failed_and_a_reopening(store, monkeypatch):
    def fail(*_arguments):
        raise disk_full(store.backend.log.folder)

    batch = deletion(store)
    with monkeypatch.context() as patch:
        patch.setattr(store.backend._leveldb, "_write", fail)
        assert not finds_space(batch.write)
    batch.write()
    expect_deleted(store.backend)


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
    delete_rows(store, KEYS)
    compact(store)
    assert collected_bytes(store.backend, 0.89) > KEYS_BYTES
    assert collected_bytes(store.backend, 0.9) < KEYS_BYTES // 2


def test_without_space_for_writes_nothing_is_left_for_a_defragmentation(store):
    """The garbage is a twentieth of the last record file, and a few deleted rows."""
    for _ in range(2):
        put(store, KEYS[:1000], bytes(1))
    delete_rows(store, KEYS[:1000])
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


def unfinished_table(volume):
    """Return a table of 4 MiB, like those that a failed merge leaves behind."""
    path = volume.folder / "900000.ldb"
    path.write_bytes(os.urandom(4 * MIB))
    return path


def test_the_tables_of_a_failed_merge_make_room_for_opening_the_store_again(store, volume):
    backend, table = store.backend, unfinished_table(volume)
    backend._leveldb.close()
    volume.leave(MIB)
    backend.write([])
    assert not table.exists()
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
