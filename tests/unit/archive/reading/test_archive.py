"""Time travel: keys at any archived moment, their history, and differences."""

import itertools
import random
from datetime import UTC, datetime, timedelta

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.errors import ArchiveError, NoSuchObject
from actcd.archive.format.catalog import NotCovered
from actcd.archive.reading.archive import Archive, Point
from actcd.archive.reading.copies import Copies
from actcd.archive.reading.verify import verify
from tests.support.archives import BEGAN_MS, Source, time_of

KEYS = [b"a", b"a/1", b"a/2", b"b", b"\xff\n"]


def recorded(folder, seed=1):
    """Return an archive of random changes with bases in between, and the values of each key at each revision."""
    random_ = random.Random(seed)
    source, states = Source(Folder(folder)), [{}, {}]
    source.save()
    for number in range(60):
        state = dict(states[-1])
        chosen = random_.sample(KEYS, 2)
        deleted = [key for key in chosen[:1] if key in state and random_.random() < 0.5]
        for key in deleted:
            del state[key]
        source.write((chosen[1], b"%d" % number), deletes=deleted)
        states.append(state | {chosen[1]: b"%d" % number})
        if random_.random() < 0.2:
            source.save_changes()
        if random_.random() < 0.1:
            source.save_changes() if source.archived < source.revision else None
            source.compact(source.revision)
            source.save()
    if source.archived < source.revision:
        source.save_changes()
    return Archive(folder), states


def test_every_revision_can_be_read(tmp_path):
    archive, states = recorded(tmp_path)
    for revision in range(1, len(states)):
        state = {key.decode("utf-8", "surrogateescape"): value for key, value in states[revision].items()}
        assert {item.key: item.value for item in archive.range(at=revision)} == state
        assert [item.key for item in archive.range("a/", at=revision)] == sorted(
            key for key in state if key[:2] == "a/"
        )
        for key in KEYS:
            item = archive.get(key, at=revision)
            assert (None if item is None else item.value) == states[revision].get(key)
    before, after = states[20], states[40]
    changed = {each.key.encode("utf-8", "surrogateescape"): each for each in archive.diff(20, 40)}
    assert {key for key in KEYS if before.get(key) != after.get(key)} == changed.keys()
    for key, each in changed.items():
        assert (each.before and each.before.value) == before.get(key)
        assert (each.after and each.after.value) == after.get(key)


def test_the_history_is_complete(tmp_path):
    """Compactions of the source remove nothing from it."""
    archive, states = recorded(tmp_path)
    for key in KEYS:
        expected = [
            (revision, state.get(key, b""))
            for revision, (before, state) in enumerate(itertools.pairwise(states), 1)
            if before.get(key) != state.get(key)
        ]
        history = list(archive.history(key))
        assert [(each.revision, each.value) for each in history] == expected
        assert list(archive.history_before(key)) == history[::-1]
        for number, change in enumerate(history):
            assert list(archive.history_before(key, change.revision)) == history[:number][::-1]
        assert [each.is_delete for each in history] == [not value for _, value in expected]
        assert all(each.time == datetime.fromtimestamp(time_of(each.revision) / 1000, UTC) for each in history)


def test_moments(tmp_path):
    archive, states = recorded(tmp_path)
    last = len(states) - 1
    assert archive.point() == Point(1, last, time_of(last))
    at = datetime.fromtimestamp(time_of(30) / 1000, UTC)
    for time in (at, at + timedelta(milliseconds=999), at.isoformat()):
        assert archive.point(time) == Point(1, 30, time_of(30))
    with pytest.raises(NotCovered, match="before the first archived moment"):
        archive.point(datetime.fromtimestamp(BEGAN_MS / 1000, UTC))
    with pytest.raises(NotCovered, match="in the future"):
        archive.point(datetime.now(UTC) + timedelta(days=1))
    with pytest.raises(NotCovered, match=f"holds revisions 1 to {last}"):
        archive.point(last + 1)


def test_a_gap_without_detail(tmp_path):
    """Revisions that the source compacted before they were archived are named; the states around them are there."""
    source = Source(Folder(tmp_path))
    for number in range(3):
        source.write((b"a", b"%d" % number))
    source.save()
    for number in range(5):
        source.write((b"a", b"%d" % number))
    source.compact(8)
    source.save()
    source.write((b"a", b"9"))
    source.save_changes()
    archive = Archive(str(tmp_path))
    assert [each.revision for each in archive.history("a")] == [2, 3, 4, 8, 9, 10]
    assert archive.get("a", at=8).value == b"3"
    with pytest.raises(NotCovered, match="revisions 1 to 4 and 8 to 10"):
        archive.point(6)


def test_a_restored_cluster_has_a_timeline_of_its_own(tmp_path):
    """A moment belongs to the timeline that was written then."""
    first, second = Source(Folder(tmp_path)), Source(Folder(tmp_path), timeline=2)
    first.write((b"a", b"first"))
    first.save()
    first.write((b"a", b"lost"))
    first.save_changes()
    second.write((b"a", b"first"))
    second.begin(time_of(10), is_restored=True).save(time_ms=time_of(10))
    second.write((b"a", b"second"))
    second.save_changes()
    archive = Archive(str(tmp_path))
    assert archive.get("a").text == "second"
    assert archive.get("a", at=datetime.fromtimestamp(time_of(5) / 1000, UTC)).text == "lost"
    assert [change.text for change in Archive(str(tmp_path), timeline=1).history("a")] == ["first", "lost"]
    assert [each.key for each in archive.diff(Point(1, 3, 0), Point(2, 3, 0))] == ["a"]
    with pytest.raises(ArchiveError, match="no timeline 3"):
        Archive(str(tmp_path), timeline=3)


def test_a_timeline_with_a_date_far_behind_does_not_hide_the_moments_of_an_earlier_one(tmp_path):
    first, second = Source(Folder(tmp_path)), Source(Folder(tmp_path), timeline=2)
    first.write((b"a", b"first"))
    first.save()
    first.write((b"a", b"later"))
    first.save_changes()
    second.write((b"a", b"wrong date"))
    wrong_ms = time_of(0) - 366 * 86_400_000
    second.begin(wrong_ms, is_restored=True, ended_ms=time_of(10)).save(time_ms=wrong_ms)
    moment = datetime.fromtimestamp(time_of(2) / 1000, UTC)
    with pytest.raises(NotCovered, match="a writer's clock was wrong"):
        Archive(str(tmp_path)).get("a", at=moment)
    assert Archive(str(tmp_path), timeline=1).get("a", at=moment).text == "first"
    assert Archive(str(tmp_path)).get("a").text == "wrong date"


def test_a_key_is_read_from_few_segments(tmp_path):
    """The state at a revision needs neither later segments nor earlier ones than its base."""
    recorded(tmp_path)
    objects = Folder(tmp_path)
    archive = Archive(objects)
    opened = []
    original = objects.segment
    objects.segment = lambda path, size_bytes=0: opened.append(path) or original(path, size_bytes)
    archive.get("a", at=archive.point())
    assert len(opened) <= 3


@pytest.fixture
def source(tmp_path):
    """An empty base, and a segment for each of the revisions 2 to 4."""
    source = Source(Folder(tmp_path / "archive"))
    source.save()
    for _ in range(3):
        source.save(source.write((b"a", b"1")))
    return source


def test_a_merge_during_a_read_omits_and_repeats_no_change(source):
    first, second = Archive(source.objects), Archive(source.objects)
    backwards = first.history_before("a")
    assert next(backwards).revision == 4
    source.save(2)
    source.objects.delete(each.path for each in first.newest().changes)
    assert [each.revision for each in backwards] == [3, 2]
    assert [each.revision for each in second.history("a")] == [2, 3, 4]


@pytest.mark.parametrize("read", [Archive.history, Archive.history_before])
def test_a_missing_segment_that_stays_listed_fails_the_read(source, read):
    archive, listings = Archive(source.objects), [source.objects.list()] * 3
    source.objects.list = listings.pop  # so that endless repetitions fail
    source.objects.delete([archive.newest().changes[1].path])
    with pytest.raises(NoSuchObject):
        list(read(archive, "a"))


def test_damage_during_a_verification_is_one_of_its_faults(source, tmp_path):
    base = source.save()

    def progress(stage, _count):
        if stage == "states":
            source.objects.put(base.path, b"")

    (fault,) = verify(Archive(source.objects).listing, 1, Copies(source.objects, tmp_path), progress)
    assert f"{base.path} is damaged" in fault
