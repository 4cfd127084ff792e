"""The catalog of an archive: which segments give the state at a revision or time, according to their names."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.archive.format.catalog import BASE, CHANGES, Catalog, Entry, Gap, NotCovered, parse


def base(first, last, time_ms=0, timeline=1):
    return Entry(first, last, time_ms, timeline, BASE)


def changes(first, last, time_ms=0, timeline=1):
    return Entry(first, last, time_ms, timeline, CHANGES)


def test_names_have_all_properties():
    entry = Entry(12, 345, 1_766_484_900_250, 1, CHANGES, 99)
    assert entry.path == "0001/changes/00000000000000000012-00000000000000000345-20251223T101500250Z.seg"
    assert parse(entry.path, 99) == entry
    assert parse("archive.json") is None
    assert parse(entry.path.replace("1223", "1399")) is None
    assert Catalog.of([(entry.path, 99), ("lost+found/x", 1)]).newest.changes == (entry,)


ONE = "\N{FULLWIDTH DIGIT ONE}"


@pytest.mark.parametrize("path", [base(1, 2).path, "0001/timeline.json", "0001/writer.json"], ids=lambda it: it[5:9])
@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda path: f"{path}.bak", id="a suffix"),
        pytest.param(lambda path: f"{path}\n", id="a newline"),
        pytest.param(lambda path: f"copy/{path}", id="another folder"),
        pytest.param(str.upper, id="upper case"),
        pytest.param(lambda path: f"0{path}", id="one more zero"),
        pytest.param(lambda path: path[1:], id="one zero less"),
        pytest.param(lambda path: path.replace("1", ONE, 1), id="a digit that is not ASCII"),
    ],
)
def test_a_name_that_only_resembles_ours_is_ignored(path, change):
    assert [len(Catalog.of([(each, 1)]).timelines) for each in (path, change(path))] == [1, 0]


@pytest.mark.parametrize(("old", "new"), [("2-", "02-"), ("1-", f"{ONE}-"), ("T00", "T24"), ("base", "bases")])
def test_a_segment_has_only_one_name(old, new):
    assert parse(base(1, 2).path.replace(old, new)) is None


def test_timelines_may_have_more_than_four_digits():
    catalog = Catalog.of([(base(1, 2, timeline=10_000).path, 1), ("10001/timeline.json", 1)])
    assert [each.number for each in catalog.timelines] == [10_000, 10_001]


def test_the_newest_base_with_the_fewest_changes_gives_a_state():
    merged = changes(11, 30)
    catalog = Catalog([base(1, 10), changes(11, 20), merged, changes(21, 30), changes(31, 35), base(5, 25)])
    assert catalog.latest() == 35
    assert catalog.cover(10) == (10, base(1, 10), ())
    assert catalog.cover(22) == (22, base(1, 10), (merged,))
    assert catalog.cover(33) == (33, base(5, 25), (merged, changes(31, 35)))
    assert catalog.cover(3) == (3, base(1, 10), ())
    assert catalog.gaps == ()


def test_a_compaction_during_an_interruption_leaves_a_gap():
    catalog = Catalog([base(1, 10), changes(11, 20), base(50, 60), changes(61, 70)])
    assert catalog.gaps == (Gap(21, 49),)
    assert catalog.cover(50).base == base(50, 60)
    for revision in (21, 49, 71, 0):
        with pytest.raises(NotCovered, match=rf"^revision {revision} is not .* revisions 1 to 20 and 50 to 70$"):
            catalog.cover(revision)


def test_changes_without_a_base_give_no_state():
    catalog = Catalog([changes(2, 20), base(10, 15)])
    assert catalog.newest.spans == ((10, 20),)
    assert Catalog([changes(2, 20)]).latest() == 0
    assert Catalog([]).latest() == 0


def test_the_newest_timeline_counts():
    catalog = Catalog([base(1, 10), changes(11, 99), base(1, 50, timeline=2)])
    assert catalog.latest() == 50
    assert catalog.timelines[0].latest() == 99


def test_a_time_leads_to_the_last_revision_before_it():
    times = {changes(11, 20, 2000).path: [(11, 1500), (15, 1800), (20, 2000)]}
    entries = [base(1, 10, 1000), changes(11, 20, 2000), base(50, 60, 5000)]
    catalog = Catalog(entries)
    expected = {1000: 10, 1499: 10, 1500: 14, 1799: 14, 1800: 19, 2000: 20, 5000: 60, 9999: 60}
    assert {time_ms: catalog.at(time_ms, times.__getitem__) for time_ms in expected} == expected
    with pytest.raises(NotCovered, match="begins at 19700101T000001000Z"):
        catalog.at(999, times.__getitem__)
    with pytest.raises(NotCovered, match="until 19700101T000002000Z or from 19700101T000005000Z"):
        catalog.at(3000, times.__getitem__)


SPANS = st.tuples(st.integers(1, 30), st.integers(0, 8)).map(lambda each: (each[0], sum(each)))


@given(st.lists(SPANS, max_size=4), st.lists(SPANS, max_size=12))
def test_a_revision_is_covered_if_a_base_and_all_changes_since_are_there(bases, spans):
    catalog = Catalog([*(base(*each) for each in bases), *(changes(*each) for each in spans)])
    changed = {revision for first, last in spans for revision in range(first, last + 1)}
    expected = set()
    for first, last in bases:
        after = next(revision for revision in range(last + 1, 99) if revision not in changed)
        expected.update(range(first, after))
    covered = set()
    for revision in range(50):
        try:
            cover = catalog.cover(revision)
        except NotCovered:
            continue
        covered.add(revision)
        after = cover.base.last_revision
        assert cover.base.first_revision <= revision
        for each in cover.changes:
            assert each.first_revision <= after + 1 <= each.last_revision
            after = each.last_revision
        assert after >= revision
    assert covered == expected
    inside = {revision for first, last in catalog.newest.spans for revision in range(first, last + 1)}
    assert inside == expected
