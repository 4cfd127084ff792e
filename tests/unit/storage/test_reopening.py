"""LevelDB is opened again after a failed write, and the open snapshots keep their contents."""

import errno
import os
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from actcd.core.mvcc.key_encoding import APPLIED_INDEX, record_key
from actcd.files.filesystem import DISK
from actcd.storage import leveldb_opening, plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.row_file import RowFile
from actcd.storage.schema import StorageError


@pytest.fixture
def backend(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.storage.cursors.BLOCK_BYTES", 300)
    with closing(open_leveldb(tmp_path / "db", durable=False)) as opened:
        yield opened


def rows(count, value):
    return [(b"c%04d" % number, value) for number in range(count)]


def contents(reader):
    return list(reader.scan(b"c", b"d"))


def test_snapshots_from_before_and_after_the_failure_keep_their_rows(backend):
    backend.write([*rows(1000, b"old"), (record_key(2, 0), b"record")])
    older = backend.snapshot()
    scan = older.scan(b"c", b"d")
    begun = [next(scan)]
    backend.clear()
    backend.write(rows(500, b"new"))
    backend.has_failed = True
    current = backend.snapshot()
    backend.reopen()
    assert backend.has_failed, "the older snapshot has no copy yet"
    backend.prepare_reopen()
    backend.reopen()
    backend.write(rows(700, b"newest"))
    assert contents(older) == [*begun, *scan] == rows(1000, b"old")
    assert older.get(record_key(2, 0)) == b"record"
    assert contents(current) == rows(500, b"new")

    backend.has_failed = True  # the second snapshot is now an older one, too
    backend.prepare_reopen()
    backend.reopen()
    assert not backend.has_failed
    assert (contents(older), contents(current)) == (rows(1000, b"old"), rows(500, b"new"))


def test_a_copy_without_space_is_continued_later(backend, monkeypatch):
    backend.write(rows(1000, b"old"))
    older = backend.snapshot()
    backend.write(rows(1000, b"new"))
    backend.has_failed = True
    append, calls = RowFile.append, []

    def append_sometimes(file, block):
        calls.append(block)
        if len(calls) % 10 == 0:
            raise OSError(errno.ENOSPC, "full")
        append(file, block)

    monkeypatch.setattr(RowFile, "append", append_sometimes)
    for _ in range(2):
        with pytest.raises(OSError, match="full"):
            backend.prepare_reopen()
        backend.reopen()
        assert (backend.has_failed, contents(older)) == (True, rows(1000, b"old"))
    backend.prepare_reopen()
    backend.reopen()
    assert (backend.has_failed, contents(older)) == (False, rows(1000, b"old"))


def test_an_opening_that_finds_the_disk_full_is_repeated(backend, monkeypatch):
    """Another program has taken the space after the check."""
    backend.write(rows(10, b"old"))
    real, errors = plyvel.DB, [plyvel.IOError(b"IO error: 000007.ldb: No space left on device")] * 2

    def open_later(*arguments, **options):
        if errors:
            raise errors.pop()
        return real(*arguments, **options)

    monkeypatch.setattr(plyvel, "DB", open_later)
    monkeypatch.setattr(leveldb_opening, "sleep", lambda _: None)
    backend.has_failed = True
    backend.reopen()
    assert (errors, backend.has_failed, contents(backend)) == ([], False, rows(10, b"old"))


@pytest.mark.parametrize("count", [0, 1, 200])
def test_a_row_file_moves_like_an_iterator_of_leveldb(tmp_path, count):
    chance = random.Random(count)
    keys = sorted({chance.randbytes(chance.randint(1, 2)) for _ in range(count)})
    copy = RowFile(tmp_path)
    with closing(plyvel.DB(str(tmp_path / "db"), create_if_missing=True)) as database:
        for key in keys:
            database.put(key, key * 2)
        left = [(key, key * 2) for key in keys]
        while left:
            taken = chance.randint(1, 5)
            copy.append(left[:taken])
            del left[:taken]
        iterator = database.iterator()
        for _ in range(500):
            key = chance.choice([b"", b"\xff\xff\xff", chance.randbytes(2), chance.choice(keys or [b"a"])])
            iterator.seek(key)
            copy.seek(key)
            for _ in range(8):
                assert next(copy, None) == next(iterator, None)


def test_a_stop_ends_the_wait_for_the_opening(backend, monkeypatch):
    def refuse(*_arguments, **_options):
        raise plyvel.IOError(b"IO error: 000007.ldb: No space left on device")

    monkeypatch.setattr(plyvel, "DB", refuse)
    monkeypatch.setattr(leveldb_opening, "sleep", lambda _: backend.cancel_jobs())
    backend.has_failed = True
    with pytest.raises(OSError, match="No space"):
        backend.reopen()


def test_a_merge_on_a_nearly_full_disk_excludes_writes_and_reports_its_failure(backend, monkeypatch):
    """LevelDB returns no error from a merge, and crashes if it fails to write a table during one."""
    monkeypatch.setattr(type(DISK), "free_bytes", lambda *_: 100 << 20)
    database, could_write = backend._source, []

    class FailingMerges:
        def __getattr__(self, name):
            return getattr(database, name)

        def compact_range(self, start, stop):
            if start != stop:
                with ThreadPoolExecutor(1) as other:
                    could_write.append(other.submit(backend._writing.acquire, blocking=False).result())
                self.write_batch = lambda: self

        def write(self):
            raise plyvel.IOError(b"IO error: 000007.ldb: No space left on device")

    backend._source = FailingMerges()
    with pytest.raises(OSError, match="No space"):
        backend.compact()
    assert (could_write, backend.has_failed) == ([False], True)


@pytest.mark.parametrize("lost", [(APPLIED_INDEX, b"2"), (record_key(2, 0), b"record")], ids=["entry", "records"])
def test_a_reopening_that_has_lost_a_batch_ends_all_writes(backend, tmp_path, lost):
    backend.write([(APPLIED_INDEX, b"1")])
    (log,) = tmp_path.glob("db/*.log")
    size = log.stat().st_size
    backend.write([lost])
    os.truncate(log, size)
    backend.has_failed = True
    with pytest.raises(StorageError, match="the disk has lost writes"):
        backend.reopen()
    with pytest.raises(OSError, match="No space"):
        backend.batch().write()
