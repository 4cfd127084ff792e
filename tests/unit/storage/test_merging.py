"""LevelDB begins no new log during a requested merge, because it would crash if it could not write that table."""

from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from threading import Event

import pytest

from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_opening import WRITE_BUFFER_SIZE_BYTES
from actcd.storage.leveldb_writer import WRITTEN_PER_MERGE_BYTES

PATIENCE_S = 60


class HeldMerge:
    """A database whose first merge lasts until it may end."""

    def __init__(self, database):
        self.database, self.has_begun, self.may_end = database, Event(), Event()

    def __getattr__(self, name):
        return getattr(self.database, name)

    def compact_range(self, **bounds):
        self.database.compact_range(**bounds)
        if not self.has_begun.is_set():
            self.has_begun.set()
            assert self.may_end.wait(PATIENCE_S)


@pytest.fixture
def backend(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.storage.leveldb_writer.SPARE_BYTES_MIN", 0)
    with closing(open_leveldb(tmp_path / "db", durable=False)) as opened:
        yield opened


@contextmanager
def merging(backend):
    held = backend._source = HeldMerge(backend._source)
    with ThreadPoolExecutor() as threads:
        threads.submit(backend.empty_log)
        try:
            assert held.has_begun.wait(PATIENCE_S)
            yield threads
        finally:
            held.may_end.set()


def test_a_merge_waits_for_another(backend):
    with merging(backend) as threads:
        second = threads.submit(backend.empty_log)
        assert not wait([second], timeout=0.1).done
    second.result()


def test_only_writes_that_might_fill_the_memory_wait_for_a_merge(backend):
    backend.write([(b"cbefore", bytes(WRITTEN_PER_MERGE_BYTES))])
    with merging(backend) as threads:
        for size_bytes in (WRITTEN_PER_MERGE_BYTES - 100, 100):
            threads.submit(backend.write, [(b"cduring", bytes(size_bytes))]).result(PATIENCE_S)
        late = threads.submit(backend.write, [(b"clate", b"")])
        assert not wait([late], timeout=0.1).done
    late.result()
    assert backend.get(b"clate") == b""


def test_the_writes_beside_a_merge_fit_into_the_memory():
    assert 3 * WRITTEN_PER_MERGE_BYTES < WRITE_BUFFER_SIZE_BYTES
