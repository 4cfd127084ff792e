"""LevelDB is closed after any failure. The next write opens it again, and readers notice nothing."""

import errno
import os
import shutil
from contextlib import closing

import pytest

from actcd.core.mvcc.key_encoding import APPLIED_INDEX, record_key
from actcd.files.errors import finds_space
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_errors import disk_full
from actcd.storage.schema import StorageError

NO_SPACE = b"IO error: 000007.ldb: %b" % os.strerror(errno.ENOSPC).encode()


@pytest.fixture
def freed():
    return []


@pytest.fixture
def backend(tmp_path, freed):
    with closing(open_leveldb(tmp_path / "db", lambda: freed.append("the reserve"))) as opened:
        yield opened


def rows(count, value):
    return [(b"c%04d" % number, value) for number in range(count)]


def contents(reader):
    return list(reader.scan(b"c", b"d"))


def after_a_kill(tmp_path):
    with closing(open_leveldb(shutil.copytree(tmp_path / "db", tmp_path / "killed"))) as found:
        return list(found.scan(b"A", b"d")), list(found.scan(b"r", b"s"))


class Failing:
    """A database whose writes fail, as they do after a failed merge."""

    def __init__(self, backend, text=NO_SPACE):
        self._database, self._text, backend._leveldb._database = backend._leveldb._database, text, self

    def __getattr__(self, name):
        return getattr(self._database, name)

    def write_batch(self):
        raise plyvel.IOError(self._text)


def test_a_write_that_has_failed_changes_nothing_frees_the_reserve_and_can_be_repeated(backend, tmp_path, freed):
    backend.write(rows(1000, b"old"))
    older, batch = backend.snapshot(), backend.batch()
    batch.put(b"c0000", b"new")
    Failing(backend)
    assert not finds_space(batch.write)
    assert (contents(backend), freed) == (rows(1000, b"old"), ["the reserve"])
    batch.write()
    assert contents(older) == rows(1000, b"old")
    assert contents(backend) == after_a_kill(tmp_path)[0] == [(b"c0000", b"new"), *rows(1000, b"old")[1:]]


def test_another_error_than_a_full_disk_names_its_file_and_keeps_the_reserve(backend, freed):
    Failing(backend, b"IO error: 000007.ldb: %b" % os.strerror(errno.EIO).encode())
    with pytest.raises(StorageError, match=r"cannot use 000007\.ldb: Input/output error"):
        backend.write(rows(1, b""))
    assert freed == []


@pytest.mark.parametrize("work", ["compact", "empty_log"])
def test_a_merge_reports_its_failure(backend, work):
    """LevelDB returns no error from a merge."""
    backend.write(rows(1, b""))
    database = backend._leveldb._database

    class FailingMerges:
        def __getattr__(self, name):
            return getattr(database, name)

        def compact_range(self, start, stop):
            database.compact_range(start=start, stop=stop)
            if start != stop or work == "empty_log":
                self.write_batch = lambda: self

        def write(self):
            raise plyvel.IOError(NO_SPACE)

    backend._leveldb._database = FailingMerges()
    assert not finds_space(getattr(backend, work))


def test_an_opening_that_finds_the_disk_full_is_repeated_by_the_next_write(backend, monkeypatch):
    """Another program has taken the space after the check."""

    def refuse(*_arguments, **_options):
        raise plyvel.IOError(NO_SPACE)

    backend.write(rows(10, b"old"))
    backend._leveldb.close()
    with monkeypatch.context() as patch:
        patch.setattr(plyvel, "DB", refuse)
        assert not finds_space(lambda: backend.write(rows(10, b"new")))
    assert contents(backend) == rows(10, b"old")
    backend.write(rows(10, b"new"))
    assert contents(backend) == rows(10, b"new")


def test_no_opening_is_tried_that_a_quota_would_refuse(backend, tmp_path, monkeypatch):
    """Each attempt would leave files behind."""
    backend._leveldb.close()
    before = sorted(tmp_path.glob("db/*"))
    monkeypatch.setattr("actcd.storage.leveldb_opening.can_allocate", lambda *_: False)
    assert not finds_space(backend.sync)
    assert sorted(tmp_path.glob("db/*")) == before


@pytest.mark.parametrize(
    "lost",
    [(APPLIED_INDEX, b"2"), (APPLIED_INDEX, None), (b"Lease", b""), (record_key(2, 0), b"record")],
    ids=["a change", "a deletion", "a new row", "records"],
)
def test_what_a_failed_sync_has_lost_is_written_again(backend, tmp_path, monkeypatch, lost):
    backend.write([(APPLIED_INDEX, b"1")])
    (log,) = tmp_path.glob("db/*.log")
    size = log.stat().st_size
    backend.write([lost])

    def lose_pages(path):
        os.truncate(log, size)
        raise disk_full(path)

    with monkeypatch.context() as patch:
        patch.setattr("actcd.storage.leveldb_rows.sync_path", lose_pages)
        assert not finds_space(backend.sync)
    backend.sync()
    assert backend.get(lost[0]) == lost[1]
    assert after_a_kill(tmp_path) == (list(backend.scan(b"A", b"d")), list(backend.scan(b"r", b"s")))


def test_a_log_that_leveldb_cannot_begin_is_reported(backend, tmp_path):
    """LevelDB then writes no table, and reports no error."""
    backend.write(rows(1, b""))
    (log,) = tmp_path.glob("db/*.log")
    database = backend._leveldb._database

    class WithoutNextLog:
        def __getattr__(self, name):
            return getattr(database, name)

        def compact_range(self, **bounds):
            links = [log.with_stem(f"{int(log.stem) + more:06}") for more in range(1, 4)]
            for link in links:
                link.symlink_to("missing/log")
            database.compact_range(**bounds)
            for link in links:
                link.unlink()

    backend._leveldb._database = WithoutNextLog()
    assert not finds_space(backend.empty_log)
    backend.sync()
    assert after_a_kill(tmp_path)[0] == rows(1, b"")
