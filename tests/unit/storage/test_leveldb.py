"""Duties of the LevelDB backend beyond the contract: syncs, the layout version, and clear errors."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from actcd.core.mvcc.key_encoding import LAYOUT
from actcd.core.mvcc.store import Store
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.schema import LAYOUT_VERSION, StorageError
from tests.support.linux import needs_linux


@needs_linux
def test_a_sync_covers_every_log_and_the_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """LevelDB syncs only its current log. The raft log is cut up to the index that this sync covers."""
    backend = open_leveldb(tmp_path / "db")
    synced: set[Path] = set()
    real_sync = os.fsync

    def sync(descriptor: int) -> None:
        synced.add(Path(f"/proc/self/fd/{descriptor}").readlink())
        real_sync(descriptor)

    monkeypatch.setattr(os, "fsync", sync)
    backend.write([(b"c", bytes(100))])
    assert not synced
    (tmp_path / "db" / "000001.log").write_bytes(b"the previous log, until its table is written")
    backend.write([(b"c2", b"")], sync=True)
    logs = set((tmp_path / "db").glob("*.log"))
    assert len(logs) == 2
    assert synced == logs | {tmp_path / "db"}
    synced.clear()
    backend.sync()
    assert synced == logs | {tmp_path / "db"}
    backend.close()


def test_a_newer_layout_is_rejected_with_advice(tmp_path: Path) -> None:
    """Guessing an unknown layout would corrupt it. The error says that a newer version wrote it."""
    backend = open_leveldb(tmp_path)
    backend.write([(LAYOUT + b"version", b"%d" % (LAYOUT_VERSION + 1))])
    backend.close()
    with pytest.raises(StorageError, match=r"written by a newer actcd.*run the newer version"):
        open_leveldb(tmp_path)
    with pytest.raises(StorageError):  # the database was closed properly, so the error stays the same
        open_leveldb(tmp_path)


def test_a_damaged_layout_version_is_refused(tmp_path: Path) -> None:
    """A file may contain any bytes."""
    backend = open_leveldb(tmp_path)
    backend.write([(LAYOUT + b"version", b"one")])
    backend.close()
    with pytest.raises(StorageError, match="damaged"):
        open_leveldb(tmp_path)


def test_a_foreign_database_is_refused(tmp_path: Path) -> None:
    """The data directory of another program must stay unchanged."""
    database = plyvel.DB(str(tmp_path), create_if_missing=True)
    database.put(b"somebody's", b"data")
    database.close()
    with pytest.raises(StorageError, match="not written by actcd"):
        open_leveldb(tmp_path)


def test_a_locked_database_is_refused_with_its_path(tmp_path: Path) -> None:
    """Starting a second process on the same data directory is the most common operating mistake."""
    backend = open_leveldb(tmp_path)
    program = "import pathlib, actcd.storage.leveldb as it; it.open_leveldb(pathlib.Path(input()))"
    done = subprocess.run([sys.executable, "-c", program], input=bytes(tmp_path), capture_output=True, check=False)
    backend.close()
    assert b"StorageError: the store cannot use %b/LOCK" % bytes(tmp_path) in done.stderr


def test_files_of_the_database_are_private(tmp_path: Path) -> None:
    """Other users of the machine must not read the data, whatever the umask."""
    backend = open_leveldb(tmp_path / "db")
    assert (tmp_path / "db").stat().st_mode & 0o777 == 0o700
    backend.close()


def test_writes_of_a_killed_process_are_durable_after_opening(tmp_path: Path) -> None:
    """A start relies on this when it deletes the file of an installed snapshot."""
    backend = open_leveldb(tmp_path / "db")
    backend.write([(b"written", b"not synced")])
    backend.close()
    backend = open_leveldb(tmp_path / "db")
    try:
        logs = [path for path in (tmp_path / "db").glob("*.log") if path.stat().st_size]
        assert logs == [], "the only files that LevelDB leaves unsynced"
        assert backend.get(b"written") == b"not synced"
    finally:
        backend.close()


def test_a_stop_leaves_no_long_log_for_the_next_start(tmp_path: Path) -> None:
    rows = [(b"c%08d" % number, bytes(1000)) for number in range(3000)]
    backend = open_leveldb(tmp_path)
    backend.write(rows)
    backend.close()
    assert sum(path.stat().st_size for path in tmp_path.glob("*.log")) == 0
    backend = open_leveldb(tmp_path)
    assert list(backend.scan(b"c", b"d")) == rows
    backend.close()


@pytest.mark.parametrize(("puts_per_rest", "is_outrun"), [(10, False), (2000, True)])
def test_a_rewrite_rests_until_writers_outrun_it(tmp_path, monkeypatch, puts_per_rest, is_outrun):
    store, rests = Store.open(open_leveldb(tmp_path, durable=False)), []

    def put(count):
        for _ in range(count):
            transaction = store.transaction()
            transaction.put(b"key", b"value")
            transaction.end()
        store.advance(store.revision, 1)
        store.flush()

    put(5000)
    store.backend.log.roll(0)
    put(1)
    store.begin_compaction(store.revision)
    while store.compaction.running:
        store.compaction_step(1000)
    put(1)
    clock = SimpleNamespace(monotonic=iter(range(1000)).__next__, sleep=lambda _: rests.append(put(puts_per_rest)))
    monkeypatch.setattr("actcd.storage.pace.time", clock)
    store.backend.collect_garbage()
    assert len(store.backend.log.segments[0]) == 0
    assert len(rests) == (1 if is_outrun else 10)
    store.close()


@needs_linux
@pytest.mark.parametrize("is_new", [True, False], ids=["a new store", "a copy without empty folders"])
def test_the_name_of_the_records_folder_is_durable_when_a_store_is_open(tmp_path, monkeypatch, is_new):
    """LevelDB may make rows that point into it durable at any time."""
    durable = {}
    if not is_new:
        open_leveldb(tmp_path / "db").close()
        (tmp_path / "db" / "records").rmdir()

    def record(descriptor):
        if (path := Path(f"/proc/self/fd/{descriptor}").readlink()).is_dir():
            durable[path] = {each.name for each in path.iterdir()}

    monkeypatch.setattr("actcd.files.datasync.full_sync", record)
    with closing(open_leveldb(tmp_path / "db")):
        assert "records" in durable[tmp_path / "db"]
