"""The times of a timeline, and whether it counts as the cluster's history."""

import pytest
from obstore.store import MemoryStore

from actcd.archive.buckets.objects import Bucket
from actcd.archive.format.catalog import AUTH, BASE, CHANGES, Catalog, Entry
from actcd.archive.format.layout import Position
from actcd.archive.moments import show_moment
from actcd.archive.timelines.claims import Claim, Claims, WriterProgress
from actcd.archive.timelines.lineage import candidates, choice_needed, lines_of
from actcd.archive.timelines.origin import TimelineOrigin, origin_path


def segment(kind, revision, time_ms):
    return Entry(revision, revision, time_ms, 0, kind, 100)


def origin(ends=None, began_ms=100, **fields):
    return TimelineOrigin(began_ms, Position(4, 1), ends or {}, 1, **fields)


def lines(*timelines):
    """Each timeline is a list of its segments, and perhaps its TimelineOrigin and the WriterProgress in its lock."""
    objects, entries = Bucket(MemoryStore(), "memory:"), []
    for number, contents in enumerate(timelines, 1):
        for each in contents:
            if isinstance(each, TimelineOrigin):
                objects.put(origin_path(number), each.encode())
            elif isinstance(each, WriterProgress):
                Claims(objects, number).write(Claim(progress=each))
            else:
                entries.append(each._replace(timeline=number))
    return lines_of(objects, Catalog(entries, range(1, len(timelines) + 1)))


FIRST = [segment(BASE, 2, 20), segment(CHANGES, 3, 30)]
LATER = segment(BASE, 2, 100)


@pytest.mark.parametrize(
    ("contents", "times_ms"),
    [
        pytest.param([], (0, 0, 0, 0), id="nothing"),
        pytest.param(FIRST, (20, 30, 30, 30), id="segments"),
        pytest.param([segment(CHANGES, 2, 10), *FIRST, segment(BASE, 3, 35)], (20, 35, 35, 35), id="two bases"),
        pytest.param([segment(CHANGES, 2, 10), segment(CHANGES, 3, 30)], (10, 30, 30, 30), id="no base"),
        pytest.param([*FIRST, segment(AUTH, 3, 40)], (20, 30, 30, 30), id="later users"),
        pytest.param([*FIRST, origin(began_ms=5)], (5, 30, 30, 30), id="an origin before the oldest base"),
        pytest.param([*FIRST, origin(began_ms=25)], (20, 30, 30, 30), id="an origin after the oldest base"),
        pytest.param([origin(began_ms=5)], (5, 0, 0, 5), id="only an origin"),
        pytest.param([*FIRST, WriterProgress(3, 50)], (20, 50, 50, 50), id="a lock that confirms the last revision"),
        pytest.param([*FIRST, WriterProgress(2, 25)], (20, 30, 30, 30), id="a lock behind the segments"),
        pytest.param([*FIRST, WriterProgress(4, 50)], (20, 30, 50, 50), id="a lock that names a lost revision"),
        pytest.param([WriterProgress(4, 50)], (50, 0, 50, 50), id="only a lock"),
    ],
)
def test_the_times_of_a_timeline_follow_from_its_objects(contents, times_ms):
    [line] = lines(contents)
    assert (line.began_ms, line.complete_ms, line.seen_ms, line.end_ms) == times_ms


EMPTY = [segment(BASE, 1, 20)]
RESTORED = {"is_restored": True}


@pytest.mark.parametrize(
    ("earlier", "last", "doubt"),
    [
        pytest.param([], [LATER], "", id="the only one"),
        pytest.param([], [origin()], "no base", id="without a base"),
        pytest.param([FIRST], [LATER, origin({1: 30}, **RESTORED)], "", id="restored"),
        pytest.param([FIRST], [LATER, origin({1: 30}, is_adopted=True)], "", id="adopted"),
        pytest.param([FIRST], [LATER, origin({1: 30})], "lost data", id="neither"),
        pytest.param([FIRST], [LATER], "unknown", id="without an origin"),
        pytest.param([FIRST], [LATER, origin({1: 29}, **RESTORED)], "two stores", id="the first went on"),
        pytest.param([FIRST], [LATER, origin(**RESTORED)], "two stores", id="the first was unknown"),
        pytest.param(
            [[*FIRST, WriterProgress(4, 31)]], [LATER, origin({1: 30}, **RESTORED)], "two stores", id="its lock went on"
        ),
        pytest.param(
            [FIRST, FIRST], [LATER, origin({1: 30, 2: 29}, **RESTORED)], "two stores", id="the second went on"
        ),
        pytest.param([[origin()]], [LATER, origin(**RESTORED)], "", id="after one that has only begun"),
        pytest.param([EMPTY], [LATER], "", id="after an empty store"),
        pytest.param([EMPTY], [LATER, origin({1: 19})], "two stores", id="after an empty store that went on"),
        pytest.param([EMPTY, [segment(BASE, 2, 30)]], [LATER], "unknown", id="after an empty store and one write"),
    ],
)
def test_a_timeline_is_in_doubt_unless_it_is_known_to_replace_all_earlier_data(earlier, last, doubt):
    found = lines(*earlier, last)[-1].doubt()
    assert doubt in found if doubt else not found


@pytest.mark.parametrize(
    ("ends", "numbers"),
    [
        pytest.param([{}, {}], [1, 2, 3], id="no adoption"),
        pytest.param([{3: 100}, {}], [1, 2], id="the first was adopted"),
        pytest.param([{}, {3: 100}], [1, 2], id="the second was adopted"),
        pytest.param([{2: 100, 3: 99}, {}], [1, 3], id="the third has gone on since"),
        pytest.param([{}, {1: 100}], [1, 2, 3], id="the end of an earlier one is known"),
    ],
)
def test_an_adoption_dismisses_the_later_timelines_that_have_not_gone_on(ends, numbers):
    found = candidates(lines(*([*FIRST, origin(each)] for each in ends), [LATER]))
    assert [line.number for line in found] == numbers


def test_a_choice_shows_the_extent_of_each_timeline_and_a_command_for_those_with_a_base():
    offered = lines([segment(BASE, 2, 2000), segment(BASE, 7, 7000), segment(CHANGES, 8, 8000)], [origin()])
    _, first, command, second = str(choice_needed("why", offered, "restore {}".format)).splitlines()
    assert all(part in first for part in ("2 to 8", show_moment(2000), show_moment(8000), "300 B"))
    assert (command.strip(), "nothing to restore" in second) == ("restore --timeline=1", True)
    assert len(str(choice_needed("why", offered, None)).splitlines()) == 3
