"""Which of LevelDB's tables are merged to free space, and how much room a merge needs."""

from bisect import bisect_left
from itertools import pairwise

import pytest

from actcd.storage.deleted_rows import ROW_OVERHEAD_BYTES, DeletedRows
from actcd.storage.force_compaction import merges_of
from actcd.storage.leveldb_levels import MERGED_BYTES_MAX, Levels
from actcd.storage.leveldb_scans import BEHIND_LAST_KEY
from actcd.storage.merge_plan import GAIN_BYTES_MIN, MERGE_BYTES, MergePlan

MIB = 1 << 20
ALL = (b"", BEHIND_LAST_KEY)


def tables(keys, size_bytes):
    """Return the size function of tables in which each key has this size."""
    return lambda start, stop: size_bytes * (bisect_left(keys, stop) - bisect_left(keys, start))


def deleted(*keys, size_bytes):
    """Return deletions of this total size."""
    rows = DeletedRows()
    for key in keys:
        rows.add(key)
    rows.spans[keys[0][0]].size_bytes = size_bytes
    return rows


def merged(plan, *, lacks_space=False):
    """Take all merges that are due. Return the range that they cover, or None."""
    merges = []
    while merge := plan.next(lacks_space=lacks_space):
        plan.begin(merge)
        merges.append(merge)
    return (merges[0].start, merges[-1].stop) if merges else None


def test_deletions_are_counted_by_their_prefix():
    first, second = DeletedRows(), DeletedRows()
    for rows, key in ((first, b"c5"), (first, b"a1"), (second, b"c7"), (second, b"c9"), (second, b"c2")):
        rows.add(key)
    first.include(second)
    found = {(span.first, span.last, span.size_bytes // (2 + ROW_OVERHEAD_BYTES)) for span in first.spans.values()}
    assert (found, first.size_bytes) == ({(b"a1", b"a1", 1), (b"c2", b"c9", 4)}, 5 * (2 + ROW_OVERHEAD_BYTES))


@pytest.mark.parametrize(
    ("span_mib", "other_mib", "due_bytes"),
    [(1, 0, GAIN_BYTES_MIN), (12, 0, 3 * MIB), (1, 63, 2 * MIB)],
    ids=["the minimum", "a quarter of the span", "a part of all tables"],
)
def test_a_span_is_merged_once_when_its_deletions_are_worth_it(span_mib, other_mib, due_bytes):
    plan = MergePlan(tables([b"c2"] * span_mib + [b"k"] * other_mib, MIB))
    plan.add(deleted(b"c1", b"c3", size_bytes=due_bytes - 1), 0)
    assert merged(plan) is None
    plan.add(deleted(b"c2", size_bytes=1), 0)
    assert [merged(plan), merged(plan)] == [(b"c1", b"c3\0"), None]


def test_without_space_all_tables_are_merged_after_the_start_and_after_further_writes():
    plan = MergePlan(tables([b"c"], MIB))
    assert [merged(plan), merged(plan, lacks_space=True)] == [None, ALL]
    plan.add(DeletedRows(), GAIN_BYTES_MIN - 1)
    assert merged(plan, lacks_space=True) is None
    plan.add(DeletedRows(), 1)
    assert [merged(plan), merged(plan, lacks_space=True), merged(plan, lacks_space=True)] == [None, ALL, None]


def test_a_merge_stays_due_until_one_thread_begins_it():
    plan = MergePlan(tables([b"c%03d" % number for number in range(200)], MIB))
    first = plan.next(lacks_space=True)
    assert plan.next(lacks_space=False) is first
    plan.begin(first)
    plan.begin(first)
    assert plan.next(lacks_space=False).start == first.stop


@pytest.mark.parametrize("prefix", [b"c", b"c" * 500], ids=["short keys", "a long common prefix"])
def test_merges_are_short_and_leave_no_gap(prefix):
    keys = [prefix + b"%03d" % number + b"x" * 1000 for number in range(300)]
    size_of, stop = tables(keys, MIB // 2), keys[-1] + b"\0"
    merges = list(merges_of(size_of, keys[0], stop, MERGE_BYTES))
    assert (merges[0].start, merges[-1].stop) == (keys[0], stop)
    assert all(earlier.stop == later.start for earlier, later in pairwise(merges))
    assert max(size_of(each.start, each.stop) for each in merges) <= MERGE_BYTES + MIB


@pytest.mark.parametrize(
    ("sizes_mib", "log_mib", "rewritten_mib"),
    [
        ({}, 0, 0),
        ({2: 9}, 0, 10),
        ({1: 49, 2: 99}, 0, MERGED_BYTES_MAX >> 20),
        ({1: 49, 2: 99}, 5, 55),
        ({0: 19, 1: 49, 2: 99}, 5, 75),
    ],
)
def test_level_0_is_merged_with_all_of_level_1(sizes_mib, log_mib, rewritten_mib):
    rows = [f"{level} 3 {size_mib} 0 0 0" for level, size_mib in sizes_mib.items()]
    levels = Levels.parse("\n".join(["Compactions", "Level Files", "---", *rows, "6 0 0 1 9 9"]).encode())
    assert levels.rewriting_bytes(log_mib * MIB) == rewritten_mib * MIB
    assert (levels.tables_count, levels.is_behind) == (3 * len(rows), 1 in sizes_mib)
