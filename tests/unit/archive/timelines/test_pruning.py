"""Pruning removes a segment only in favour of a base that it has read, and removes no other objects."""

import pytest
from obstore.store import MemoryStore

from actcd.archive.buckets.objects import Bucket
from actcd.archive.errors import ColdObject
from actcd.archive.format.catalog import Catalog
from actcd.archive.format.layout import Stamp
from actcd.archive.timelines.lineage import lines_of
from actcd.archive.timelines.pruning import plan_pruning, prune
from actcd.archive.timelines.retention import DAY_MS, HOUR_MS, Policy
from actcd.archive.timelines.writer_lock import WriterLock, WriterProgress
from tests.support.archives import BEGAN_MS, Source

NOW_MS = BEGAN_MS // DAY_MS * DAY_MS
LAST_ONLY = Policy(detail=1, hourly=1, daily=1, weekly=1)
DAILY = LAST_ONLY._replace(daily=0)
TWO_DAYS = (71, 70, 47, 46)
"""Ages in hours of two bases on each of two days."""


@pytest.fixture
def objects():
    return Bucket(MemoryStore(), "memory:")


def archive(objects, ages_h=TWO_DAYS, timeline=1):
    """Write a revision, its segment of changes and a base at each age. Return the bases and the changes."""
    source, bases, changes = Source(objects, timeline), [], []
    for age_h in ages_h:
        changes.append(source.save(source.write((b"a", b"1")), NOW_MS - age_h * HOUR_MS))
        bases.append(source.save(time_ms=NOW_MS - age_h * HOUR_MS))
    return bases, changes


def pruned(objects, policy=LAST_ONLY, now_ms=NOW_MS, **options):
    plan = plan_pruning(objects, lines_of(objects, Catalog.of(objects.list())), now_ms, policy, **options)
    prune(objects, plan)
    return plan


def left(objects, entries):
    """Return the positions of the *entries* that still exist."""
    paths = dict(objects.list())
    return [at for at, entry in enumerate(entries) if entry.path in paths]


def damage(objects, entry):
    data = bytearray(objects.get(entry.path))
    data[20] ^= 1
    objects.put(entry.path, bytes(data))


@pytest.mark.parametrize(
    ("policy", "damaged", "bases_left", "changes_left"),
    [
        pytest.param(LAST_ONLY, [], [3], [], id="none"),
        pytest.param(LAST_ONLY, [3], [2, 3], [3], id="the newest"),
        pytest.param(LAST_ONLY, [2, 3], [1, 2, 3], [2, 3], id="the two newest"),
        pytest.param(LAST_ONLY, [0, 1, 2, 3], [0, 1, 2, 3], [0, 1, 2, 3], id="all"),
        pytest.param(DAILY, [1], [0, 1, 3], [], id="the last of an earlier day"),
        pytest.param(DAILY._replace(daily=70.5 / 24), [1], [1, 3], [], id="the same, after an expired one"),
        pytest.param(DAILY, [1, 3], [0, 1, 2, 3], [3], id="the last of each day"),
    ],
)
def test_a_damaged_base_stays_and_the_policy_chooses_among_the_others(
    objects, policy, damaged, bases_left, changes_left
):
    bases, changes = archive(objects)
    for at in damaged:
        damage(objects, bases[at])
    plan = pruned(objects, policy)
    assert (left(objects, bases), left(objects, changes)) == (bases_left, changes_left)
    assert [at for at, base in enumerate(bases) for fault in plan.faults if base.path in fault] == damaged


@pytest.mark.parametrize("ages_h", [(71, 47), (71, 47, 1)], ids=["the newest", "one before a recent base"])
def test_changes_stay_for_a_damaged_base_although_no_base_is_to_be_removed(objects, ages_h):
    bases, changes = archive(objects, ages_h)
    damage(objects, bases[1])
    pruned(objects, DAILY)
    assert 1 in left(objects, changes)


def test_an_idle_store_keeps_its_intact_base_if_a_later_one_of_the_same_revision_is_damaged(objects):
    source = Source(objects)
    bases = [source.save(time_ms=NOW_MS - age_h * HOUR_MS) for age_h in (95, *TWO_DAYS)]
    damage(objects, bases[2])
    pruned(objects, DAILY)
    assert left(objects, bases) == [0, 1, 2, 4]


def test_a_base_is_replaced_by_the_next_one_by_revision_although_a_later_one_has_an_earlier_time(objects):
    bases, _ = archive(objects, (71, 70, 95))
    damage(objects, bases[1])
    pruned(objects, DAILY)
    assert left(objects, bases) == [0, 1, 2]


def test_of_two_bases_of_one_moment_the_intact_one_stays(objects):
    source = Source(objects)
    source.write((b"a", b"1"))
    bases = [source.save(time_ms=NOW_MS - 71 * HOUR_MS)]
    source.compact(2)
    bases.append(source.save(time_ms=bases[0].time_ms))
    source.save(source.write((b"a", b"2")))
    bases.append(source.save(time_ms=NOW_MS - 47 * HOUR_MS))
    damage(objects, bases[1])
    pruned(objects, DAILY)
    assert left(objects, bases) == [0, 1, 2]


def test_a_base_with_the_content_of_another_one_replaces_nothing(objects):
    bases, _ = archive(objects, (71, 47))
    objects.put(bases[1].path, objects.get(bases[0].path))
    pruned(objects)
    assert left(objects, bases) == [0, 1]


@pytest.mark.parametrize(
    ("cold", "bases_left", "changes_left"),
    [([1], [0, 1, 3], []), ([1, 3], [0, 1, 2, 3], [0, 1, 2, 3])],
    ids=["an earlier day", "both days"],
)
def test_nothing_is_removed_in_favour_of_a_cold_base_or_an_older_one(objects, cold, bases_left, changes_left):
    def read(path, *arguments):
        if any(path == bases[at].path for at in cold):
            raise ColdObject.of(objects.url, path)
        return get_range(path, *arguments)

    bases, changes = archive(objects)
    get_range, objects.get_range = objects.get_range, read
    plan = pruned(objects, DAILY)
    assert (left(objects, bases), left(objects, changes), plan.faults) == (bases_left, changes_left, [])
    assert [bases[cold[-1]].path in error for error in plan.cold] == [True]


@pytest.mark.parametrize(
    ("own", "foreign", "is_replaced"),
    [
        pytest.param([], [(4, 4)], False, id="another store has written the next revision"),
        pytest.param([], [(3, 5)], False, id="another store has written the revisions around it"),
        pytest.param([], [(5, 5)], True, id="another store has written only a later revision"),
        pytest.param([(4, 5)], [(4, 4)], True, id="both stores have written the next revision"),
    ],
)
def test_a_base_replaces_older_ones_unless_only_another_store_continues_it(objects, own, foreign, is_replaced):
    bases, _ = archive(objects, (71, 47))  # at the revisions 2 and 3
    for value, chain, segments in ((b"1", 0, own), (b"other", 8, foreign)):
        for first, last in segments:
            source = Source(objects)
            source.stamp = Stamp(chain)
            while source.revision < last:
                source.write((b"a", value))
            source.save(first, NOW_MS)
    plan = pruned(objects)
    assert (left(objects, bases), bool(plan.faults)) == (([1], False) if is_replaced else ([0, 1], True))


@pytest.mark.parametrize(
    ("options", "expected"), [({}, [[1], [1]]), ({"only": 1}, [[1], [0, 1]]), ({"only": 2}, [[0, 1], [1]])]
)
def test_all_timelines_are_pruned_unless_one_is_chosen(objects, options, expected):
    timelines = [archive(objects, (71, 47), number)[0] for number in (1, 2)]
    pruned(objects, **options)
    assert [left(objects, bases) for bases in timelines] == expected


@pytest.mark.parametrize("only", [0, 1])
@pytest.mark.parametrize("held", [0, 1, 2], ids=["retired", "the first is held", "the second is held"])
def test_a_date_far_ahead_removes_nothing_recent_while_any_timeline_has_a_writer(objects, held, only):
    bases, _ = archive(objects, (4, 3))
    archive(objects, (2,), timeline=2)
    for number in (1, 2):
        lock = WriterLock(objects, number, "writer", "process")
        assert lock.take(0)
        if number != held:
            lock.release(1, WriterProgress())
    pruned(objects, Policy(), NOW_MS + 3650 * DAY_MS, only=only)
    assert left(objects, bases) == ([0, 1] if held else [1])


def test_each_pruned_timeline_loses_its_oldest_added_claims(objects):
    for number in (1, 2):
        archive(objects, (47,), number)
        for renewals in range(1, 1003):
            objects.put(f"{number:04}/writers/{renewals:012}.json", b"")
    pruned(objects)
    for number in (1, 2):
        claims = dict(objects.list(f"{number:04}/writers"))
        assert [f"{number:04}/writers/{renewals:012}.json" in claims for renewals in (1, 1002)] == [False, True]


def test_a_changed_copy_under_a_similar_name_stays_and_so_does_the_original(objects):
    [base], _ = archive(objects, (47,))
    copies = [f"0{base.path}", f"{base.path}.bak", f"copy/{base.path}"]
    for path in copies:
        objects.put(path, objects.get(base.path) + b"\n")
    plan = pruned(objects)
    assert (dict(objects.list()).keys(), plan.faults) == ({"archive.json", base.path, *copies}, [])
