"""The store on disk against the one in memory: random changes, compactions, restarts, kills and files written again."""

from __future__ import annotations

import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from random import Random
from threading import Event

import google_crc32c
import pytest

from actcd.core.mvcc.backend import JobCancelled, MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.storage import leveldb
from actcd.storage.bbolt.export import Export, export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.frame import encode_frame
from tests.support.samples import sampled

KEYS = [b"key%d" % number for number in range(12)]
STEPS = 120


@pytest.fixture(autouse=True)
def small_files(monkeypatch):
    """Use files of a few records, so that there are many."""
    for module in ("segment", "log", "cleaning"):
        monkeypatch.setattr(f"actcd.storage.records.{module}.SEGMENT_SIZE_BYTES", 600)
    monkeypatch.setattr("actcd.storage.records.cleaning.SMALL_SIZE_BYTES", 100)
    monkeypatch.setattr("actcd.files.piecewise_delete.PIECE_BYTES", 300)


def check_parts(view):
    parts = [part for some in view.revision_parts() for part in some]
    assert parts == [part for item in view.revisions() for part in item]
    assert [size for some in view.revision_part_sizes() for size in some] == [len(part) for part in parts]


class Pair:
    """One store on disk and one in memory with the same content."""

    def __init__(self, folder, random):
        self.folder = folder
        self.random = random
        self.backend = open_leveldb(folder)
        self.disk = Store.open(self.backend)
        self.memory = Store.open(MemoryBackend())

    def change(self):
        """Apply one transaction of some puts and deletions."""
        for store in (self.disk, self.memory):
            transaction = store.transaction()
            for key, value in self.changes:
                if value is None:
                    transaction.delete_range(key, b"")
                else:
                    transaction.put(key, value, len(value) % 3)
            transaction.end()
            store.advance(store.applied_index + 1, 1)

    def new_changes(self):
        keys = self.random.sample(KEYS, self.random.randrange(1, 4))
        self.changes = [(key, self.random.choice((None, b"v" * self.random.randrange(1, 60)))) for key in keys]

    def compact(self):
        revision = self.random.randrange(max(self.disk.compact_revision, 0), self.disk.revision + 1)
        if revision > self.disk.compact_revision:
            for store in (self.disk, self.memory):
                store.begin_compaction(revision)
                store.advance(store.applied_index + 1, 1)
        for store in (self.disk, self.memory):
            while not store.compaction_step(3):
                pass

    def reopen(self):
        """Stop and start."""
        self.disk.flush()
        self.backend.close()
        self.backend = open_leveldb(self.folder)
        self.disk = Store.open(self.backend)

    def kill(self):
        """Start from the files as they are now, without the end of the process."""
        self.disk.flush()
        copy = self.folder.with_name(f"{self.folder.name}.")
        shutil.copytree(self.folder, copy)
        self.backend.close()
        self.folder = copy
        self.backend = open_leveldb(copy)
        self.disk = Store.open(self.backend)

    def check(self):
        views = [self.disk.view(), self.disk.view().pin(), self.memory.view()]
        assert list(views[0].revisions()) == list(views[2].revisions())
        assert len({tuple(view.revisions()) for view in views}) == 1
        for revision in range(max(self.disk.compact_revision, 0), self.disk.revision + 1):
            assert len({tuple(view.range(b"key", b"kez", revision)) for view in views}) == 1
        assert len({hash_kv(view, 0, google_crc32c.extend) for view in views}) == 1
        for view in views:
            check_parts(view)
        assert finish(check_integrity_steps(views[0])) == finish(check_integrity_steps(views[1])) == ""


@pytest.mark.parametrize("seed", sampled(range(12), 0))
def test_the_store_on_disk_reads_like_the_one_in_memory(seed, tmp_path):
    """Every revision that may be read has the same keys in both, whatever happens to the files in between."""
    random = Random(seed)
    pair = Pair(tmp_path / "db", random)
    held = []
    for _ in range(STEPS):
        match random.randrange(12):
            case 0:
                pair.compact()
            case 1:
                pair.disk.flush()
                pair.backend.collect_garbage()
            case 2:
                pair.disk.flush()
                pair.backend.compact()
            case 3:
                held.clear()
                pair.reopen()
            case 4:
                held.clear()
                pair.kill()
            case 5:
                view = pair.disk.view().pin()
                held.append((view, list(view.revisions()), view.range(b"key", b"kez")))
            case 6:
                pair.disk.flush()
            case _:
                pair.new_changes()
                pair.change()
        pair.check()
        for view, revisions, records in held:
            assert list(view.revisions()) == revisions
            check_parts(view)
            assert view.range(b"key", b"kez") == records
    held.clear()
    pair.backend.close()


def churn(pair, count):
    for _ in range(count):
        pair.new_changes()
        pair.change()
    pair.compact()


def state(view):
    return list(view.revisions()), view.range(b"key", b"kez")


@pytest.mark.parametrize("seed", range(3))
def test_a_kill_at_any_write_leaves_the_state_before_or_after_the_batch(seed, tmp_path, monkeypatch):
    pair = Pair(tmp_path / "db", Random(seed))
    copies = []

    def then_copy(call):
        def called(*arguments):
            result = call(*arguments)
            if pair.random.random() < 0.3:
                copies.append(shutil.copytree(pair.folder, tmp_path / f"killed{len(copies)}"))
            return result

        return called

    for _ in range(3):
        before = state(pair.memory.view())
        churn(pair, 15)
        with monkeypatch.context() as patched:
            for name in ("pwrite", "ftruncate", "fsync", "unlink"):
                patched.setattr(os, name, then_copy(getattr(os, name)))
            pair.disk.flush()
            for _ in range(2):  # the first spares the files that have just lost records
                pair.backend.collect_garbage()
        while copies:
            backend = open_leveldb(copies[-1], durable=False)
            assert state(Store.open(backend).view()) in (before, state(pair.memory.view()))
            backend.close()
            shutil.rmtree(copies.pop())
        pair.backend.compact()
        pair.reopen()
    pair.backend.close()


@pytest.mark.parametrize(("overwritten_count", "waits"), [(12, True), (19, False)])
def test_a_file_that_is_losing_records_is_rewritten_later_unless_few_remain(overwritten_count, waits, tmp_path):
    pair = Pair(tmp_path / "db", Random(1))
    for count in (20, overwritten_count):  # a file for each
        pair.changes = [(b"key%d" % number, b"v" * 50) for number in range(count)]
        pair.change()
    pair.disk.begin_compaction(pair.disk.revision)
    pair.disk.compaction_step(100)
    pair.disk.flush()
    first = pair.backend.log.segments[0].number
    pair.backend.collect_garbage()
    assert (pair.backend.log.segments[0].number == first) == waits
    pair.backend.collect_garbage()
    assert pair.backend.log.segments[0].number != first
    pair.backend.close()


def files_bytes(folder):
    """Return the size of the record files and their indexes, without the hole at the end of the last."""
    return sum(len(path.read_bytes().rstrip(b"\0")) for path in (folder / "records").iterdir())


@pytest.mark.parametrize("seed", sampled(range(8), 0, 1))
def test_files_hold_at_most_twice_the_live_bytes_for_any_sizes_and_lifetimes(seed, tmp_path, monkeypatch):
    """Sizes and lifetimes are skewed, and related: either the large values die young, or the small ones."""
    file_bytes, random = 40_000, Random(seed)
    for module in ("segment", "log", "cleaning"):
        monkeypatch.setattr(f"actcd.storage.records.{module}.SEGMENT_SIZE_BYTES", file_bytes)
    store = Store.open(open_leveldb(tmp_path, durable=False))
    for number in range(1, 601):
        size = min(int(random.paretovariate(0.5) * 20), 20_000)
        dies_young = (size > 500) == (seed % 2 == 0)
        transaction = store.transaction()
        transaction.put(b"%d" % (random.randrange(3) if dies_young else number), b"v" * size)
        if random.random() < 0.1:
            transaction.delete_range(b"%d" % random.randrange(number), b"")
        transaction.end()
        store.advance(number, 1)
        if number % 100 == 0:
            store.begin_compaction(store.revision)
            while not store.compaction_step(100):
                pass
            store.flush()
            if number % 200 == 0:
                store.close()
                store = Store.open(open_leveldb(tmp_path, durable=False))
            log = store.backend.log
            for _ in range(len(log.segments) + 1):
                store.backend.collect_garbage()
            frames = [encode_frame(b"r" + at, kv) for at, kv in store.view().revisions()]
            live_bytes = sum(map(len, frames)) + 12 * len(frames) + 24 * len(log.segments)
            assert log.files_in_use_bytes() == live_bytes
            assert log.files_bytes() == pytest.approx(files_bytes(tmp_path), rel=0.02, abs=12 * len(log.segments[-1]))
            assert log.files_bytes() <= 2 * live_bytes + file_bytes + 20_000
    store.close()


def test_files_that_only_a_view_keeps_do_not_count_and_end_with_it(tmp_path):
    pair = Pair(tmp_path / "db", Random(1))
    for _ in range(20):
        pair.changes = [(b"key", b"v" * 1000)]
        pair.change()
    pair.disk.flush()
    view, log = pair.disk.view().pin(), pair.backend.log
    pair.disk.begin_compaction(pair.disk.revision)
    pair.disk.compaction_step(100)
    pair.disk.flush()
    pair.backend.compact()
    assert log.files_bytes() == log.files_in_use_bytes()
    assert files_bytes(tmp_path / "db") > 10 * log.files_bytes()
    del view
    pair.backend.collect_garbage()
    assert files_bytes(tmp_path / "db") < 2 * log.files_bytes()
    pair.backend.close()


def test_closing_cancels_a_job_and_waits_for_it(tmp_path, monkeypatch):
    """Afterwards, nothing opens LevelDB again. Views have their rows in memory."""
    pair, is_rewriting = Pair(tmp_path / "db", Random(1)), Event()
    churn(pair, 50)
    pair.disk.flush()
    view = pair.disk.view().pin()
    rows = list(view.bucket_items(Bucket.LEASE))

    def endless(_log, _run, _dead, rest):
        is_rewriting.set()
        while True:
            rest()

    monkeypatch.setattr(leveldb, "rewrite", endless)
    with ThreadPoolExecutor(1) as pool:
        job = pool.submit(pair.backend.compact)
        assert is_rewriting.wait(60)
        pair.backend.close()
        assert isinstance(job.exception(), JobCancelled)
    with pytest.raises(JobCancelled):
        pair.backend.sync()
    assert list(view.bucket_items(Bucket.LEASE)) == rows


def test_views_stay_readable_while_other_threads_write_and_clean(tmp_path, monkeypatch):
    """A view that is pinned during a rewrite still reads the old files."""
    monkeypatch.setattr(leveldb, "_ROLL_TIMEOUT_S", 0.01)
    pair, over, held = Pair(tmp_path / "db", Random(1)), Event(), []

    def repeat(work):
        while not over.wait(0.001):
            work()

    with ThreadPoolExecutor(3) as pool:
        cleaners = [pool.submit(repeat, work) for work in (pair.backend.collect_garbage, pair.backend.compact)]
        try:
            for _ in range(60):
                written = pool.submit(pair.disk.seal().write)
                churn(pair, 8)
                held = [*held[-5:], (pair.disk.view().pin(), state(pair.memory.view()))]
                for view, expected in [*held, (pair.disk.view(), held[-1][1])]:
                    assert state(view) == expected
                for view, _ in held:
                    check_parts(view)
                written.result()
                pair.disk.settle()
        finally:
            over.set()
        for cleaner in cleaners:
            cleaner.result()
    pair.reopen()
    pair.check()
    pair.backend.close()


def test_revisions_may_jump_by_billions(tmp_path):
    """As after `snapshot restore --bump-revision`. Files count revisions in 32 bits."""
    pair = Pair(tmp_path / "db", Random(1))
    for _ in range(4):
        churn(pair, 3)
        pair.disk.revision = pair.memory.revision = pair.disk.revision + 10**10
    churn(pair, 3)
    pair.disk.flush()
    pair.backend.compact()
    pair.reopen()
    assert state(pair.disk.view()) == state(pair.memory.view())
    pair.backend.close()


def test_the_index_has_the_size_of_every_record(tmp_path):
    """The length of a record takes one to four bytes of its frame."""
    store = Store.open(backend := open_leveldb(tmp_path / "db", durable=False))
    for limit in (1 << 7, 1 << 14, 1 << 21):
        for size in range(limit - 20, limit - 4):
            transaction = store.transaction()
            transaction.put(b"k", bytes(size))
            transaction.delete_range(b"k", b"")
            transaction.end()
    store.flush()
    sizes = {len(kv) for _, kv in store.view().revisions()}
    assert sizes >= {(1 << bits) + more for bits in (7, 14, 21) for more in (-1, 0)}
    check_parts(store.view())
    backend.close()


def test_a_streamed_snapshot_equals_the_written_one(tmp_path, monkeypatch):
    """It has records in several files, removed ones, and staged ones, while the store changes and is defragmented."""
    monkeypatch.setattr("actcd.storage.records.log.SEGMENT_SIZE_BYTES", 200_000)
    pair = Pair(tmp_path / "db", Random(1))
    for number in range(12_000):
        pair.changes = [(b"%d" % pair.random.randrange(5000), pair.random.choice((None, b"v", bytes(300), bytes(99))))]
        pair.change()
        if number % 5000 == 0:
            pair.disk.flush()
    pair.disk.begin_compaction(8000)
    pair.disk.compaction_step(500)
    pair.disk.flush()
    pair.disk.compaction_step(100)
    pair.changes = [(b"staged", bytes(1 << 20))]
    pair.change()
    export(pair.disk.view().pin(), tmp_path / "written")
    streamed = Export(pair.disk.view().pin())
    while not streamed.prepare():
        pass
    first = streamed.read(100)
    churn(pair, 10)
    pair.disk.flush()
    pair.backend.compact()
    data = b"".join([first, *iter(lambda: streamed.read(100_000), b"")])
    assert data == (tmp_path / "written").read_bytes()
    assert len(data) == streamed.size_bytes
    assert pair.backend.open_snapshots.count == 0
    pair.backend.close()


def test_cached_records_do_not_outlive_the_store(tmp_path):
    """A snapshot that replaces a diverged store may have other values at the same revisions."""
    backend = open_leveldb(tmp_path / "db")
    for value in (b"old", b"new"):
        backend.clear()
        store = Store.open(backend)
        for written in (value, b"latest"):
            transaction = store.transaction()
            transaction.put(b"a", written)
            transaction.put(b"b", written)
            transaction.end()
        store.flush()
        assert [record[-3:] for record in store.view().range(b"a", b"c", 2)] == [value, value]
    backend.close()
