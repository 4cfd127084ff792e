"""No step of any job reads many rows or bytes, however skewed the store is.

Reads are counted where they reach LevelDB and the record files, so rows that a scan skips count, too.
"""

from contextlib import closing

import pytest
from google_crc32c import extend

from actcd.compiled import compiled_modules
from actcd.core.apply.range import range_chunk, range_response
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_all, hash_compaction_steps, hash_kv_steps
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.mvcc.watch.history import History
from actcd.core.mvcc.watch.hub import WatchHub
from actcd.core.mvcc.watch.streams import WatchCreate
from actcd.core.usage.stored_versions import stored_versions
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.reader import RecordReader
from actcd.storage.records.segment import RecordSegment
from actcd.storage.rows import Rows

pytestmark = pytest.mark.skipif(bool(compiled_modules()), reason="methods of compiled classes cannot be replaced")

COUNT, ROWS_MAX, BYTES_MAX = 1200, 400, 128 << 10
KEYS = [b"k%04d" % number for number in range(COUNT)]
LARGE = bytes(10_000)
LARGE_KEY = b"x" * 10_000
STORES = {
    "a hot key": [[(b"k", b"v")]] * COUNT,
    "a key that comes and goes": [[(b"k", b"v")], [(b"k", None)]] * (COUNT // 2),
    "one large revision": [[(key, b"v") for key in KEYS]],
    "deleted keys": [[(key, b"v") for key in KEYS], [(key, None) for key in KEYS]],
    "large values": [[(key, LARGE)] for key in KEYS[:50]],
    "a hot key with large values": [[(b"k", LARGE)]] * 50,
    "large keys": [[(key + LARGE_KEY, b"v")] for key in KEYS[:40]] * 2,
    "a large hot key": [[(b"k" + LARGE_KEY, b"v")]] * 50,
}


class Reads:
    def __init__(self, monkeypatch):
        self.rows_count = self.size_bytes = 0
        for name, value in {
            "core.steps.ROWS_PER_STEP": 16,
            "core.steps.BYTES_PER_STEP": 16 << 10,
            "core.mvcc.watch.event.EVENTS_AT_A_TIME": 16,
            "core.mvcc.watch.event.EVENT_BYTES_AT_A_TIME": 16 << 10,
            "storage.records.reader.READ_SIZE_BYTES_MAX": 2048,
            "storage.records.reader._LOOKUPS_AT_A_TIME": 64,
            "storage.records.reader.READ_SIZE_BYTES_MIN": 2048,
            "storage.records.segment.READ_SIZE_BYTES_MAX": 2048,
        }.items():
            monkeypatch.setattr(f"actcd.{name}", value)
        for kind, name in ((Rows, "scan"), (RecordReader, "scan_keys")):
            monkeypatch.setattr(kind, name, self._counted(getattr(kind, name)))

        def verified(_segment, frames, _start, _end):
            self.rows_count += 1
            self.size_bytes += len(frames)
            return frames

        monkeypatch.setattr(RecordSegment, "_verified", verified)

    def _counted(self, scan):
        def counted(*arguments, **options):
            for row in scan(*arguments, **options):
                self.rows_count += 1
                self.size_bytes += len(row[0] if isinstance(row, tuple) else row)
                yield row

        return counted

    def has_long_step(self, job):
        self.rows_count = self.size_bytes = 0
        for _ in job():
            if self.rows_count > ROWS_MAX or self.size_bytes > BYTES_MAX:
                break
            self.rows_count = self.size_bytes = 0
        return self.rows_count > ROWS_MAX or self.size_bytes > BYTES_MAX


def write(store, changes):
    transaction = store.transaction()
    for key, value in changes:
        if value is None:
            transaction.delete_range(key, b"")
        else:
            transaction.put(key, value)
    transaction.end()


def replay(view, key):
    hub = WatchHub(header=lambda _: b"", fragment_size_bytes=1 << 20, revision=view.revision)
    hub.open_stream(1, now_s=0, progress_interval_s=1)
    hub.create(1, WatchCreate(key, b"z", view.compact_revision, prev_kv=True), History(view))
    while hub.unsynced_count:
        yield hub.catch_up(History(view), watchers_max=1)


def reading_jobs(view):
    oldest, everything = view.compact_revision, {"key": b"a", "range_end": b"z"}

    def listed(**fields):
        return lambda: range_response(view, RangeRequest(**everything, **fields), b"")

    return {
        "check": lambda: check_integrity_steps(view),
        "hash": lambda: hash_all(view, extend),
        "hash of keys": lambda: hash_kv_steps(view, 0, extend),
        "hash of old keys": lambda: hash_kv_steps(view, oldest, extend),
        "hash of a compaction": lambda: hash_compaction_steps(view, view.revision - 1, oldest, extend),
        "du": lambda: stored_versions(view, b""),
        "list": listed(),
        "old list": listed(revision=oldest),
        "list of keys": listed(keys_only=True),
        "sorted list": listed(sort_target="VALUE", sort_order="DESCEND", limit=3),
        "filtered list": listed(min_mod_revision=view.revision),
        "chunk": lambda: range_chunk(view, RangeRequest(**everything), b"a", 0, 0, 1 << 30),
        "watch": lambda: replay(view, b"a"),
        "watch without events": lambda: replay(view, b"y"),
    }


@pytest.mark.parametrize("name", STORES)
def test_every_step_is_short(tmp_path, monkeypatch, name):
    with closing(open_leveldb(tmp_path / "db", durable=False)) as backend:
        store, reads, long = Store.open(backend), Reads(monkeypatch), []
        for changes in [[(b"a", b"")], *STORES[name]]:
            write(store, changes)
        upkeep = {"compaction": lambda: iter(lambda: store.compaction_step(1000), True)}
        for revision in (2, store.revision + 1):
            store.flush()
            store.begin_compaction(revision)
            long += [(job, revision) for job, steps in upkeep.items() if reads.has_long_step(steps)]
            store.flush()
            write(store, [(b"b", b"staged")])
            jobs = reading_jobs(store.view().pin())
            long += [(job, revision) for job, steps in jobs.items() if reads.has_long_step(steps)]
        assert long == []


def test_a_resumed_compaction_skips_the_removed_records_in_steps(tmp_path, monkeypatch):
    with closing(open_leveldb(tmp_path / "db", durable=False)) as backend:
        store, reads = Store.open(backend), Reads(monkeypatch)
        for changes in STORES["a hot key"]:
            write(store, changes)
        store.begin_compaction(store.revision)
        while store.compaction.removed_count < COUNT - 100:
            store.compaction_step(1000)
        store.flush()
        resumed = Store.open(backend)
        assert not reads.has_long_step(lambda: iter(lambda: resumed.compaction_step(1000), True))
        assert store.compaction.removed_count + resumed.compaction.removed_count == COUNT - 1
