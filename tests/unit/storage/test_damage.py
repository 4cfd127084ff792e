"""Damaged files of the store: every read reports the damage, and none returns less than there is."""

import errno
import os
import shutil
from contextlib import closing
from io import BytesIO
from pathlib import Path

import pytest

from actcd.core.mvcc.key_encoding import Bucket, record_key
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.watch.history import History
from actcd.files.errors import finds_space
from actcd.files.filesystem import DISK
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_errors import store_errors
from actcd.storage.leveldb_files import as_log, intact_records
from actcd.storage.schema import DamagedRecord, DamagedStore, StorageError
from tests.support.linux import needs_linux

KEYS_COUNT = 3000


@pytest.fixture
def filled(tmp_path):
    """Return the folder of a stopped store with all rows in tables."""
    backend = open_leveldb(tmp_path / "db")
    store = Store.open(backend)
    for index in range(1, KEYS_COUNT + 1):
        transaction = store.transaction()
        transaction.put(b"%06d" % index, os.urandom(20))
        transaction.end()
        store.bucket_put(Bucket.LEASE, b"%08d" % index, os.urandom(20))
        store.advance(index, 1)
    store.flush()
    backend.compact()
    store.close()
    return tmp_path / "db"


def damage(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


READS = {
    "live keys": lambda view: view.range(b"0", b"1"),
    "an old revision": lambda view: view.range(b"0", b"1", KEYS_COUNT - 5),
    "a count": lambda view: view.count(b"0", b"1"),
    "a snapshot": lambda view: list(view.revisions()),
    "a watcher": lambda view: History(view).revised(0, KEYS_COUNT, False),
}


@pytest.mark.parametrize("read", ["live keys", "an old revision", "a snapshot", "a watcher"])
@pytest.mark.parametrize("pinned", [False, True])
def test_a_damaged_record_is_never_returned(filled, read, pinned):
    """Its checksum is verified by each read, and the error tells the operator which file it is."""
    [records] = (filled / "records").glob("*.records")
    store = Store.open(open_leveldb(filled))
    damage(records)
    view = store.view().pin() if pinned else store.view()
    with pytest.raises(DamagedRecord, match=r"\.records is damaged between offsets \d+ and \d+\. Remove this member"):
        READS[read](view)
    store.backend.close()


def test_no_index_is_derived_from_a_damaged_record(filled):
    for path in filled.glob("*.keys"):
        path.unlink()
    damage(next(filled.glob("records/*.records")))
    with closing(open_leveldb(filled)) as backend, pytest.raises(DamagedRecord, match=r"\.records is damaged"):
        Store.open(backend)


def largest(paths):
    return max(paths, key=lambda path: path.stat().st_size)


def rows_in(folder):
    with closing(open_leveldb(folder, durable=False, on_trial=True)) as backend:
        return list(backend.scan(b"", b"r"))


def test_a_damaged_table_does_not_shorten_a_bucket(filled):
    """LevelDB's iterators skip a block that they cannot read, at the end without an error."""
    with closing(open_leveldb(filled)) as backend:
        backend.write([(b"Z%04d" % number, bytes(20)) for number in range(200)])
        backend.compact()
    path, expected, refused_count = largest(filled.glob("*.ldb")), rows_in(filled), 0
    intact = path.read_bytes()
    for at in (0, len(intact) // 2, *range(len(intact) - 8 * 1024, len(intact), 1024)):
        path.write_bytes(intact[:at] + bytes([intact[at] ^ 1]) + intact[at + 1 :])
        with pytest.raises(DamagedStore, match=f"{path.name} does not match its checksums"):
            assert rows_in(filled) != expected, at
        refused_count += 1
    path.write_bytes(intact)
    assert (rows_in(filled), refused_count) == (expected, 10)


@pytest.mark.parametrize(
    ("key", "value"), [(b"L00000007", None), (b"L00000007", b"other"), (b"Lnew", b"")], ids=["lost", "changed", "back"]
)
def test_rows_that_differ_from_those_written_are_refused(filled, key, value):
    """A merge can lose rows if a mapped page changes, and its result has valid checksums."""
    with plyvel.DB(str(filled)) as database:
        database.delete(key) if value is None else database.put(key, value)
    with pytest.raises(DamagedStore, match=f"{filled} is damaged: its rows do not match their checksum"):
        open_leveldb(filled)


def test_an_unreadable_table_is_named_before_leveldb_maps_it(filled, monkeypatch):
    class Unreadable(BytesIO):
        read = failing(errno.EIO)

    monkeypatch.setattr("actcd.storage.leveldb_opening.open_file", lambda _: Unreadable())
    with pytest.raises(OSError, match=r"Input/output error: .*\.ldb"):
        open_leveldb(filled)


@pytest.mark.parametrize("loss", ["is missing", "ends at offset"])
def test_a_store_with_a_missing_or_short_record_file_does_not_open(filled, loss):
    """Snapshots, hashes and watchers would lack its revisions without an error."""
    [records] = (filled / "records").glob("*.records")
    if loss == "is missing":
        records.unlink()
    else:
        os.truncate(records, 24)
    with pytest.raises(StorageError, match=f"{records.name} {loss}"):
        open_leveldb(filled)


def test_a_damaged_index_is_derived_again(filled):
    [index] = (filled / "records").glob("*.index")
    intact = index.read_bytes()
    damage(index)
    open_leveldb(filled).close()
    assert index.read_bytes() == intact


@pytest.mark.parametrize("pattern", ["*.ldb", "records/*.index"])
@pytest.mark.parametrize("pinned", [False, True])
def test_a_block_that_changes_in_an_open_store_changes_no_result(filled, pattern, pinned):
    """A write has the effect of a page that the kernel reads again."""
    with closing(open_leveldb(filled)) as backend:
        path = largest(filled.glob(pattern))

        def read():
            reader = backend.snapshot() if pinned else backend
            return list(reader.scan(b"1", b"l")), list(reader.scan_keys(b"r", b"s"))

        expected = read()
        with path.open("r+b") as file:
            file.write(bytes(path.stat().st_size))
        assert read() == expected


@pytest.mark.parametrize("how", [damage, lambda path: os.truncate(path, 100)], ids=["a flipped bit", "cut"])
def test_a_table_that_is_damaged_in_an_open_store_is_named_and_not_merged(filled, how):
    with closing(open_leveldb(filled)) as backend:
        how(path := largest(filled.glob("*.ldb")))
        with pytest.raises(DamagedStore, match=f"{path.name} does not match its checksums"):
            backend.compact()


def test_a_log_that_is_deleted_under_an_open_store_loses_no_synced_row(tmp_path):
    with closing(open_leveldb(tmp_path / "db")) as backend:
        backend.write([(b"c1", b"1")])
        next(tmp_path.glob("db/*.log")).unlink()
        backend.sync()
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with closing(open_leveldb(tmp_path / "killed")) as backend:
        assert backend.get(b"c1") == b"1"


@needs_linux
def test_nothing_is_written_into_a_folder_that_has_replaced_that_of_the_store(filled):
    with closing(open_leveldb(filled)) as backend:
        backend.write([(b"c1", b"1")])
        old = filled.rename(filled.with_name("old"))
        filled.mkdir()
        backend._leveldb._database.compact_range(start=b"0", stop=b"z")  # as LevelDB does by itself
        for work in (backend.compact, backend.collect_garbage, backend.sync, lambda: backend.write([])):
            with pytest.raises(OSError, match="was moved or replaced"):
                work()
    assert list(filled.iterdir()) == []
    with closing(open_leveldb(old)) as backend:
        assert backend.get(b"c1") == b"1"


def failing(number):
    def fail(*_arguments, **_options):
        raise OSError(number, os.strerror(number))

    return fail


def test_records_are_read_without_a_mapping_and_an_unreadable_file_is_named(filled, monkeypatch):
    with closing(open_leveldb(filled)) as backend:
        view = Store.open(backend).view()
        monkeypatch.setattr("mmap.mmap", failing(errno.ENOMEM))
        assert b"000007" in backend.get(record_key(8, 0))
        monkeypatch.setattr(os, "pread", failing(errno.EIO))
        with pytest.raises(StorageError, match=r"cannot read .*\.records: Input/output error"):
            READS["a snapshot"](view)


def test_an_error_in_the_search_for_a_damaged_table_is_no_damage(filled, monkeypatch):
    """A damaged member would be rebuilt."""
    monkeypatch.setattr(Path, "read_bytes", failing(errno.EMFILE))
    with pytest.raises(StorageError, match=r"\.ldb: Too many open files") as raised, store_errors(filled):
        raise plyvel.Error(b"unknown")
    assert not isinstance(raised.value, DamagedStore)


def test_a_manifest_of_another_program_is_named_and_kept(filled):
    [manifest] = filled.glob("MANIFEST-*")
    manifest.write_bytes(foreign := as_log(b"\x63\x01"))
    with pytest.raises(DamagedStore, match=f"{manifest.name} was not written by LevelDB"):
        open_leveldb(filled)
    assert manifest.read_bytes() == foreign


@pytest.mark.parametrize("written_bytes", [1, 7, 20])
def test_a_store_opens_whole_if_leveldb_has_continued_its_manifest_after_a_partial_write(filled, written_bytes):
    with closing(open_leveldb(filled)) as backend:
        backend.write([(b"c1", b"1")], sync=True)
        killed = shutil.copytree(filled, filled.with_name("killed"))
    [manifest] = killed.glob("MANIFEST-*")
    change = as_log(b"\x04\x01" * 20)
    manifest.write_bytes(manifest.read_bytes() + change[:written_bytes] + 2000 * change)
    with closing(open_leveldb(killed)) as backend:
        assert (backend.get(b"c1"), READS["a count"](Store.open(backend).view())) == (b"1", KEYS_COUNT)


def test_a_manifest_with_a_flipped_bit_is_refused_and_kept_if_later_changes_have_deleted_files(filled):
    [manifest] = filled.glob("MANIFEST-*")
    intact, names = manifest.read_bytes(), sorted(filled.glob("*.ldb"))
    for _, end in intact_records(intact):
        manifest.write_bytes(flipped := intact[: end - 1] + bytes([intact[end - 1] ^ 1]) + intact[end:])
        with pytest.raises(DamagedStore):
            open_leveldb(filled)
        assert (manifest.read_bytes(), sorted(filled.glob("*.ldb"))) == (flipped, names)


def test_a_store_opens_after_an_opening_whose_sync_has_failed(filled, monkeypatch):
    monkeypatch.setattr("actcd.storage.leveldb_opening.sync_path", failing(errno.EIO))
    with pytest.raises(OSError, match="Input/output") as _raised:  # its traceback would keep LevelDB's lock
        open_leveldb(filled)
    monkeypatch.undo()
    with closing(open_leveldb(filled)) as backend:
        assert READS["a count"](Store.open(backend).view()) == KEYS_COUNT


@pytest.mark.parametrize("step", ["records.cleaning.sync_path", "leveldb_rows.LevelDbRows.write"])
def test_a_defragmentation_that_finds_the_disk_full_leaves_no_file_and_all_records(filled, monkeypatch, step):
    with closing(open_leveldb(filled)) as backend:
        backend.write([(record_key(2, 0), None)])
        records, files = list(backend.scan(b"r", b"s")), list(filled.glob("records/*.records"))
        monkeypatch.setattr(f"actcd.storage.{step}", failing(errno.ENOSPC))
        assert not finds_space(backend.compact)
        backend.collect_garbage()
        assert list(filled.glob("records/*.records")) == files
        monkeypatch.undo()
        backend.compact()
        assert not files[0].exists()
    with closing(open_leveldb(filled)) as backend:
        assert list(backend.scan(b"r", b"s")) == records


def test_files_that_are_replaced_before_a_sync_finds_the_disk_full_are_deleted_later(filled, monkeypatch):
    with closing(open_leveldb(filled)) as backend:
        backend.write([(record_key(2, 0), None)])
        [old] = filled.glob("records/*.records")
        with monkeypatch.context() as patch:
            patch.setattr("actcd.storage.leveldb_rows.sync_path", failing(errno.ENOSPC))
            assert not finds_space(backend.compact)
        assert old.exists(), "the durable manifest may still name it"
        backend.collect_garbage()
        assert not old.exists()


def test_a_log_that_leveldb_deletes_after_its_listing_fails_no_write_on_a_nearly_full_disk(tmp_path, monkeypatch):
    with closing(open_leveldb(tmp_path / "db")) as backend:
        (tmp_path / "db" / "000001.log").symlink_to("deleted")
        monkeypatch.setattr(DISK, "free_bytes", lambda _: 10 << 20)
        backend.write([(b"c1", b"1")], sync=True)
        assert (backend.get(b"c1"), list(tmp_path.glob("db/*.ldb"))) == (b"1", [])
        assert backend.files_bytes() == max(tmp_path.glob("db/*.log")).stat().st_size
