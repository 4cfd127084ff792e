"""Compaction: which revisions it removes and when, how it survives a crash, and the hashes that depend on it."""

from __future__ import annotations

from itertools import pairwise
from random import Random

import google_crc32c
import pytest

from actcd.core.errors import Compacted, FutureRevision
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.key_encoding import Bucket, record_key
from actcd.core.mvcc.record import decode_kv
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import (
    CompactionHashes,
    HashKv,
    hash_all,
    hash_compaction_steps,
    hash_kv,
    hash_kv_steps,
)
from actcd.core.mvcc.watch.history import History
from actcd.core.mvcc.watch.streams import WatchCreate, Watcher
from actcd.core.mvcc.watch.watcher_group import WatcherGroup
from actcd.core.steps import finish
from tests.support.large_revisions import save_indexes_often
from tests.support.sources import needs_sources


class CountingBackend(MemoryBackend):
    """Counts the single records that it reads, and its scans."""

    records_count = scans_count = 0

    def record(self, main, place):
        self.records_count += 1
        return super().record(main, place)

    def scan_keys(self, start, stop):
        self.scans_count += 1
        return super().scan_keys(start, stop)


class Bench:
    """A store on an in-memory backend, with writes of one line."""

    def __init__(self, backend: MemoryBackend | None = None) -> None:
        self.backend = backend or MemoryBackend()
        self.store = Store.open(self.backend)

    def put(self, key: bytes, value: bytes = b"v") -> None:
        transaction = self.store.transaction()
        transaction.put(key, value)
        transaction.end()
        self._apply()

    def delete(self, key: bytes, range_end: bytes = b"") -> None:
        transaction = self.store.transaction()
        transaction.delete_range(key, range_end)
        transaction.end()
        self._apply()

    def compact(self, revision: int) -> None:
        self.store.begin_compaction(revision)
        self._apply()

    def finish(self) -> None:
        while not self.store.compaction_step(1):
            pass

    def stored(self) -> list[tuple[int, bool]]:
        """Return the main revision of each stored record, and whether it is a tombstone."""
        return [(int.from_bytes(key[:8], "big"), len(key) > 17) for key, _ in self.store.view().revisions()]

    def _apply(self) -> None:
        self.store.advance(self.store.applied_index + 1, 1)
        self.store.flush()


def test_overwritten_revisions_go_and_newer_ones_stay() -> None:
    """Each key keeps its latest version at or below the compact revision, and all newer ones."""
    bench = Bench()
    for _ in range(4):
        bench.put(b"a")  # revisions 2 to 5
    bench.put(b"b")
    bench.compact(4)
    bench.finish()
    assert bench.stored() == [(4, False), (5, False), (6, False)]


def test_a_tombstone_stays_at_the_compact_revision_and_goes_with_the_next() -> None:
    """A watcher that starts at the compact revision must see the deletion.

    After the next compaction, no client can read it.
    """
    bench = Bench()
    bench.put(b"a")
    bench.delete(b"a")
    bench.compact(3)
    bench.finish()
    assert bench.stored() == [(3, True)]
    bench.put(b"b")
    bench.compact(4)
    bench.finish()
    assert bench.stored() == [(4, False)]


def test_a_tombstone_at_the_compact_revision_stays_though_the_key_came_back_at_once() -> None:
    """One transaction may delete a range and then put one of its keys. The deletion belongs to that revision, too."""
    bench = Bench()
    bench.put(b"a")
    transaction = bench.store.transaction()
    transaction.delete_range(b"a", b"\x00")
    transaction.put(b"a", b"again")
    transaction.end()
    bench.compact(3)
    bench.finish()
    assert bench.stored() == [(3, True), (3, False)]
    bench.put(b"b")
    bench.compact(4)
    bench.finish()
    assert bench.stored() == [(3, False), (4, False)]


def test_history_at_the_compact_revision_has_no_previous_values() -> None:
    """Previous values belong to a compacted revision, whether it has been removed yet or not."""
    bench = Bench()
    bench.put(b"a")
    bench.put(b"a")
    bench.put(b"a")
    bench.compact(3)
    history = History(bench.store.view()).revised(3, 10, True)
    assert [revised.events[0].prev_kv is None for revised in history] == [True, False]


def test_a_revision_raised_by_a_tool_has_no_events() -> None:
    """A restored store may begin with an empty record at a much higher revision, which watchers must ignore."""
    bench = Bench()
    bench.put(b"a")
    bench.backend.write([(record_key(1000, 0), b"")])
    raised = Bench(bench.backend)
    assert raised.store.revision == 1000
    raised.put(b"a")
    history = [revised for start in (2, 3) for revised in History(raised.store.view()).revised(start, 10, True)]
    assert [revised.revision for revised in history if revised.events] == [2, 1001]
    raised.compact(1001)
    raised.finish()
    assert raised.stored()[-1] == (1001, False)


def test_history_is_bounded_by_whole_revisions(monkeypatch) -> None:
    """A watcher that is far behind must not load the whole history into memory."""
    bench = Bench()
    for _ in range(5):
        bench.put(b"a", bytes(100))

    def revisions(start, count_max, size_bytes_max=1 << 20):
        monkeypatch.setattr("actcd.core.mvcc.watch.event.EVENT_BYTES_AT_A_TIME", size_bytes_max)
        return [revised.revision for revised in History(bench.store.view()).revised(start, count_max, False)]

    assert revisions(3, 2) == revisions(3, 9, 150) == [3, 4]
    assert (revisions(3, 9, 1), revisions(7, 9)) == ([3], [])


def test_history_reads_previous_values_only_for_watched_keys() -> None:
    """The last revision is returned without events, so that the watcher advances."""
    bench, watchers = Bench(CountingBackend()), WatcherGroup()
    for key in (b"a", b"b") * 3:
        bench.put(key, key)
    watchers.add(Watcher(1, 1, WatchCreate(b"a"), key=b"a", next_revision=2))
    bench.store.flush()
    for store in (bench.store, Store.open(bench.backend)):
        bench.backend.records_count = 0
        history = History(store.view()).revised(2, 10, True, watchers)
        found = [(each.revision, [event.prev_kv is not None for event in each.events]) for each in history]
        assert found == [(2, [False]), (4, [True]), (6, [True]), (7, [])]
        assert bench.backend.records_count == 2


def test_reads_below_fail_before_anything_is_removed() -> None:
    """The result of a read must not depend on the progress of the removal."""
    bench = Bench()
    bench.put(b"a")
    bench.put(b"a")
    bench.compact(3)
    with pytest.raises(Compacted):
        bench.store.view().range(b"a", b"", 2)
    with pytest.raises(Compacted):
        History(bench.store.view()).revised(2, 10, False)
    assert len(bench.store.view().range(b"a", b"", 3)) == 1
    assert bench.stored() == [(2, False), (3, False)]


def test_an_older_view_reads_on_while_history_is_removed() -> None:
    """A long read that began earlier must not change its result."""
    bench = Bench()
    bench.put(b"a", b"old")
    bench.put(b"a", b"new")
    view = bench.store.view().pin()
    bench.compact(3)
    bench.finish()
    kv = view.get(b"a", 2)
    assert kv is not None
    assert decode_kv(kv).value == b"old"


def test_an_invalid_compaction_changes_nothing() -> None:
    """Compacting the same revision twice, an earlier or a future one is the client's error."""
    bench = Bench()
    bench.put(b"a")
    bench.put(b"a")
    bench.compact(2)
    for revision in (2, 1, 0, -5):
        with pytest.raises(Compacted):
            bench.store.begin_compaction(revision)
    with pytest.raises(FutureRevision):
        bench.store.begin_compaction(4)
    assert bench.store.compact_revision == 2
    assert len(bench.store.staging) == 0


def test_an_interrupted_removal_continues_after_a_restart() -> None:
    """Otherwise its garbage would stay forever, because the next compaction begins where this one would have ended."""
    bench = Bench()
    for _ in range(9):
        bench.put(b"a")
    bench.compact(9)
    assert not bench.store.compaction_step(3)
    left = len(bench.stored())
    assert left == 6
    bench.store.flush()
    again = Bench(bench.backend)
    assert again.store.compact_revision == 9
    assert again.store.compaction.running
    again.finish()
    assert again.stored() == [(9, False), (10, False)]
    again.store.flush()
    assert not Bench(bench.backend).store.compaction.running


def test_a_second_compaction_while_one_runs_follows_it() -> None:
    """Both are removed completely, including tombstones at the first compact revision."""
    bench = Bench()
    bench.put(b"a")
    bench.put(b"b")
    bench.delete(b"a", b"c")
    bench.compact(4)
    assert not bench.store.compaction_step(1)
    bench.put(b"c")
    bench.put(b"c")
    bench.compact(6)
    bench.finish()
    assert bench.stored() == [(6, False)]


def test_a_step_is_bounded_even_where_nothing_is_removed(monkeypatch) -> None:
    """After a restart, an interrupted removal passes again all that it has removed, while clients wait."""
    bench = Bench()
    for _ in range(100):
        bench.put(b"a")  # revisions 2 to 101
    bench.compact(101)
    for main in range(2, 101):
        bench.store.staging.remove_record(main, 0)
    bench.store.flush()
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 20)
    assert [bench.store.compaction_step(1000) for _ in range(5)] == [False] * 4 + [True]
    assert (bench.store.compaction.scanned_count, bench.store.compaction.removed_count) == (99, 0)


def test_the_search_for_deleted_keys_takes_steps_and_passes_blocks_without_any(monkeypatch) -> None:
    bench, keys = Bench(), [b"%04d" % number for number in range(2000)]
    transaction = bench.store.transaction()
    for key in keys:
        transaction.put(key, b"")
    transaction.end()
    bench.compact(2)
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 10)
    assert (bench.store.compaction_step(1000), bench.store.compaction.scanned_count) == (True, 0)
    bench.put(keys[0])
    bench.delete(b"0", b"1")
    bench.compact(3)
    scanned_counts = [0]
    while not bench.store.compaction_step(1000):
        scanned_counts.append(bench.store.compaction.scanned_count)
    assert 4 <= len(scanned_counts) <= 6
    assert all(10 <= later - count < 15 for count, later in pairwise(scanned_counts))
    assert bench.store.key_index.stored_count == len(keys)


@pytest.mark.parametrize(("limit", "each_count"), [(1, 2), (2, 2), (3, 2), (5, 4), (6, 6)])
def test_a_step_removes_as_many_revisions_as_its_limit_allows(limit, each_count) -> None:
    """A deletion removes two in one step: the put, and its own tombstone."""
    bench = Bench()
    for key in (b"a", b"b", b"c"):
        bench.put(key)
        bench.delete(key)
    bench.put(b"d")
    bench.compact(8)
    for removed_count in range(each_count, 7, each_count):
        assert bench.store.compaction_step(limit) == (removed_count == 6)
        assert (bench.store.compaction.removed_count, len(bench.stored())) == (removed_count, 7 - removed_count)


def test_a_compaction_reads_no_record() -> None:
    """So its steps are short whatever the size of the values, also after a restart."""
    bench = Bench(CountingBackend())
    for _ in range(100):
        bench.put(b"a")
        bench.put(b"b")
    for number in range(100):
        bench.put(b"new%d" % number)
    bench.delete(b"b")
    bench.compact(302)
    bench = Bench(bench.backend)
    bench.backend.records_count = bench.backend.scans_count = 0
    bench.finish()
    assert (bench.backend.records_count, bench.backend.scans_count) == (0, 0)
    assert bench.stored() == [(main, main == 302) for main in (200, *range(202, 303))]


def test_a_derived_history_removes_the_same_as_that_of_a_running_store() -> None:
    """One store is opened again before each compaction."""
    random = Random(1)
    running, restarted = Bench(), Bench()
    for _ in range(8):
        for _ in range(30):
            changes = [(b"%d" % random.randrange(9), random.random() < 0.3) for _ in range(3)]
            for bench in (running, restarted):
                transaction = bench.store.transaction()
                for key, deletes in changes:
                    (transaction.delete_range if deletes else transaction.put)(key, b"")
                transaction.end()
        restarted.store.flush()
        restarted = Bench(restarted.backend)
        revision = running.store.revision - random.randrange(10)
        for bench in (running, restarted):
            bench.compact(revision)
            bench.finish()
            bench.store.flush()
        assert list(running.backend.scan(b"a", b"z")) == list(restarted.backend.scan(b"a", b"z"))


def test_the_marks_are_those_of_etcd() -> None:
    bench = Bench()
    bench.put(b"a")
    bench.compact(2)
    bench.finish()
    marks = [bench.store.bucket_get(Bucket.META, name) for name in (b"scheduledCompactRev", b"finishedCompactRev")]
    assert marks == [(2).to_bytes(8, "big") + b"_" + bytes(8)] * 2


@needs_sources
@pytest.mark.parametrize("restarts", [False, True])
def test_neighbouring_deleted_keys_leave_the_index_together(restarts, monkeypatch) -> None:
    """Each removal copies the block. A start removes the keys that its saved index still has."""
    save_indexes_often(monkeypatch, 0)
    bench, counts, remove_at = Bench(), [], KeyIndex.remove_at
    for number in range(8):
        bench.put(b"%d" % number)
    bench.store.save_index()
    bench.delete(b"1", b"4")
    bench.delete(b"5", b"9")
    bench.put(b"0")
    bench.compact(bench.store.revision)
    monkeypatch.setattr(KeyIndex, "remove_at", lambda *given: counts.append(given[2]) or remove_at(*given))
    bench.finish()
    if restarts:
        bench.store.flush()
        counts.clear()
        Store.open(bench.backend)
    assert counts == [3 + restarts, 3]


def test_the_revision_is_at_least_the_compact_revision() -> None:
    """Until 3.5.15, etcd removes the latest tombstone.

    A store from its snapshot must not go back to an older revision.
    """
    backend = MemoryBackend()
    backend.write([(Bucket.META.prefix + b"finishedCompactRev", (7).to_bytes(8, "big") + b"_" + bytes(8))])
    bench = Bench(backend)
    assert (bench.store.revision, bench.store.compact_revision) == (7, 7)
    assert not bench.store.compaction.running


def test_index_and_term_survive_even_without_a_change() -> None:
    """Otherwise entries without effect would be applied again after every restart."""
    bench = Bench()
    bench.store.advance(12, 3)
    bench.store.flush()
    again = Bench(bench.backend).store
    assert (again.applied_index, again.applied_term, again.revision) == (12, 3, 1)


def test_hash_kv_does_not_depend_on_the_progress_of_the_removal() -> None:
    """Members remove revisions at their own pace, and their hashes are compared all the time."""
    bench = Bench()
    for number in range(12):
        bench.put(b"k%d" % (number % 3), b"%d" % number)
    bench.delete(b"k1")
    bench.put(b"k2")
    bench.compact(10)
    hashes = {hash_kv(bench.store.view(), 12, google_crc32c.extend)}
    while not bench.store.compaction_step(1):
        hashes.add(hash_kv(bench.store.view(), 12, google_crc32c.extend))
    hashes.add(hash_kv(bench.store.view(), 12, google_crc32c.extend))
    assert len(hashes) == 1


def test_a_compaction_hash_is_that_of_its_revision_before_it() -> None:
    """The hash includes the previous compact revision. Members that compact at different times compute the same one."""
    bench = Bench()
    for number in range(12):
        bench.put(b"k%d" % (number % 3), b"%d" % number)
    bench.compact(5)
    bench.finish()
    expected = hash_kv(bench.store.view(), 9, google_crc32c.extend)
    bench.compact(9)
    steps = hash_compaction_steps(bench.store.view().pin(), 9, 5, google_crc32c.extend)
    bench.finish()
    assert finish(steps) == expected == HashKv(expected.hash, 9, 5)


@pytest.mark.parametrize("back", [0, 1, 1999])
@pytest.mark.parametrize("removed", [False, True])
def test_hashing_stops_at_short_intervals(removed, back, monkeypatch) -> None:
    """Superseded rows add nothing to the hash, but reading them takes the processor from requests, too."""
    bench, keys = Bench(), [b"%d" % number for number in range(2000)]
    for key in keys:
        bench.put(key)
    bench.compact(bench.store.revision)
    if removed:
        bench.finish()
    for key in [b"1000"] * len(keys) + keys:
        bench.put(key)
    scan, counts = bench.backend.scan, [0]

    def counted(*arguments, **options):
        for item in scan(*arguments, **options):
            counts[-1] += 1
            yield item

    monkeypatch.setattr(bench.backend, "scan", counted)
    for _ in hash_kv_steps(bench.store.view(), bench.store.revision - back, google_crc32c.extend):
        counts.append(0)  # noqa: PERF401 - the scans count into the last item
    assert sum(counts) >= 2 * len(keys)
    assert max(counts) <= 1100


def test_hash_kv_refuses_revisions_as_reads_do() -> None:
    """The compact revision itself is valid."""
    bench = Bench()
    bench.put(b"a")
    bench.put(b"a")
    bench.compact(3)
    view = bench.store.view()
    assert hash_kv(view, 3, google_crc32c.extend).compact_revision == 3
    with pytest.raises(Compacted):
        hash_kv(view, 2, google_crc32c.extend)
    with pytest.raises(FutureRevision):
        hash_kv(view, 4, google_crc32c.extend)


def test_ten_compaction_hashes_are_remembered() -> None:
    """Members compare the latest compaction that both remember."""
    hashes = CompactionHashes()
    for revision in range(1, 13):
        hashes.add(HashKv(revision * 100, revision, revision - 1))
    assert hashes.find(2) is None
    assert hashes.find(3) == HashKv(300, 3, 2)
    assert [made.revision for made in hashes.newest_first()] == list(range(12, 2, -1))


def test_the_hash_of_everything_covers_buckets_but_not_the_applied_index() -> None:
    """Members with equal data have equal hashes, even if one has applied one more entry without effect."""
    bench = Bench()
    bench.put(b"a")
    before = finish(hash_all(bench.store.view(), google_crc32c.extend))
    bench.store.advance(99, 7)
    bench.store.flush()
    assert finish(hash_all(bench.store.view(), google_crc32c.extend)) == before
    bench.store.bucket_put(Bucket.AUTH, b"authRevision", b"2")
    bench.store.flush()
    changed = finish(hash_all(bench.store.view(), google_crc32c.extend))
    assert changed != before
    bench.store.bucket_delete(Bucket.AUTH, b"authRevision")
    bench.store.flush()
    assert finish(hash_all(bench.store.view(), google_crc32c.extend)) == before


def test_the_hash_of_everything_is_over_names_keys_and_values() -> None:
    """It covers the names of the buckets in order, each followed by its contents."""
    bench = Bench()
    bench.store.bucket_put(Bucket.CLUSTER, b"clusterVersion", b"3.7.0")
    bench.store.flush()
    hashed = b"alarmauthauthRolesauthUsersclusterclusterVersion3.7.0keyleasemembersmembers_removedmeta"
    assert finish(hash_all(bench.store.view(), google_crc32c.extend)) == google_crc32c.value(hashed)
