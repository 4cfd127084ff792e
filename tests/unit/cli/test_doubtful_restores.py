"""`actcd archive restore` refuses a doubtful state and names the flag for it, and finds all that was archived."""

import shlex
import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.base import auth_version_in
from actcd.archive.format.layout import AuthMark, Stamp
from actcd.archive.moments import show_moment
from actcd.archive.timelines.retention import HOUR_MS
from actcd.cli.client import program
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.restores import BUMP
from actcd.proto.rpc_pb2 import CORRUPT, NOSPACE, AlarmMember
from actcd.storage.leveldb import open_leveldb
from tests.support.archives import BEGAN_MS, Source, time_of


@pytest.fixture
def source(tmp_path):
    """A base at revision 2, and changes up to revision 3."""
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.base = source.save()
    source.write((b"a", b"2"))
    source.save_changes()
    return source


@pytest.fixture
def restore(tmp_path, capsys):
    """Return a function that restores the archive, and returns the exit code and all output."""

    def restore(*flags):
        code = program.run(
            ["archive", "restore", str(tmp_path / "archive"), f"--data-dir={tmp_path / 'new'}", *flags], {}
        )
        assert (tmp_path / "new").exists() == (code == 0)
        return code, "".join(capsys.readouterr())

    return restore


@pytest.mark.parametrize("moment", [show_moment(time_of(3)), "now", " Now "])
def test_the_end_of_the_archive_and_now_are_valid_moments(source, restore, moment):
    code, output = restore("--at", moment)
    assert (code, "restored revision 3 " in output) == (0, True), output


@pytest.mark.parametrize("moment", [show_moment(time_of(3) + 1), "10 minutes ago"])
def test_a_later_moment_is_refused_and_the_printed_command_takes_the_end(source, restore, capsys, moment):
    code, output = restore("--at", moment)
    assert (code, "does not reach that moment" in output) == (1, True), output
    command = shlex.split(output.splitlines()[-1])
    assert "--revision=3" in command
    assert program.run(command[1:], {}) == 0


def test_a_moment_that_a_running_writer_is_about_to_reach_is_awaited(source, restore, monkeypatch):
    def archive_more(_length_s):
        source.save(source.write((b"a", b"4")), now_ms + 1)

    now_ms = int(time.time() * 1000)
    source.save(source.write((b"a", b"3")), now_ms - 1000)
    monkeypatch.setattr(
        "actcd.cli.archive.points.time", SimpleNamespace(time=lambda: now_ms / 1000, sleep=archive_more)
    )
    code, output = restore("--at", show_moment(now_ms))
    assert (code, "waiting for the writer" in output) == (0, True), output


def save_with_alarm(source, alarm):
    source.store.bucket_put(Bucket.ALARM, AlarmMember(memberID=7, alarm=alarm).SerializeToString(), b"")
    source.compact(source.write((b"a", b"3")))
    source.save()


@pytest.mark.parametrize("flag", ["--accept-corrupt", "--revision=3"])
def test_a_base_from_a_corrupt_cluster_needs_its_flag(source, restore, flag):
    save_with_alarm(source, CORRUPT)
    code, output = restore("--accept-old-users")
    assert (code, "--accept-corrupt" in output) == (1, True), output
    code, output = restore(flag)
    assert (code, "had the alarm CORRUPT" in output) == (0, flag == "--accept-corrupt"), output


def test_a_base_from_a_full_cluster_needs_no_flag(source, restore):
    save_with_alarm(source, NOSPACE)
    assert restore()[0] == 0


@pytest.mark.parametrize("has_seen_them", [False, True])
def test_the_users_of_a_copy_need_their_flag(source, restore, has_seen_them):
    """A second writer has archived other users at revision 3, and the first one the keys after them."""
    source.store.bucket_put(Bucket.AUTH, b"authRevision", (9).to_bytes(8))
    source.store.flush()
    known = source.save() if has_seen_them else source.base
    source.save()
    version = auth_version_in(source.objects.segment(known.path, len(source.objects.get(known.path))))
    source.stamp = Stamp(auth=(AuthMark(2, time_of(2), version),))
    source.save(source.write((b"a", b"3")))
    code, output = restore("--accept-corrupt")
    assert (code, "--accept-old-users" in output) == ((0, False) if has_seen_them else (1, True)), output
    if code:
        code, output = restore("--accept-old-users")
        assert (code, "those of a copy" in output) == (0, True), output


@pytest.mark.parametrize("is_archived", [False, True])
def test_users_that_were_archived_during_the_listing_are_found(source, restore, monkeypatch, is_archived):
    """The first listing has passed their place, and then finds the changes that were made under them."""
    source.store.bucket_put(Bucket.AUTH, b"authRevision", (9).to_bytes(8))
    source.store.flush()
    users, listed, listings = source.save(), Folder.list, []
    version = auth_version_in(source.objects.segment(users.path, len(source.objects.get(users.path))))
    source.stamp = Stamp(auth=(AuthMark(3, time_of(3), version),))
    source.save(source.write((b"a", b"3")))

    def list_objects(folder, *arguments):
        listings.append(arguments)
        is_listed = is_archived and len(listings) > 1
        return [each for each in listed(folder, *arguments) if is_listed or each[0] != users.path]

    monkeypatch.setattr(Folder, "list", list_objects)
    code, output = restore()
    assert (code, "are not in the archive" in output) == ((0, False) if is_archived else (1, True)), output


def test_a_former_writers_late_upload_is_restored_and_read(source, restore, monkeypatch, capsys):
    """It begins hours before the newest base, and only it has the last revision."""
    monkeypatch.setattr(Folder, "page_count", 4)
    for hour in range(1, 7):
        source.save(source.write((b"a", b"later")), BEGAN_MS + hour * HOUR_MS)
    source.save(time_ms=BEGAN_MS + 6 * HOUR_MS)
    last = source.write((b"late", b""))
    source.save(4, BEGAN_MS + 7 * HOUR_MS)
    assert f"restored revision {last} " in restore()[1]
    assert program.run(["archive", "get", source.objects.url, "late"], {}) == 0
    assert capsys.readouterr().out.startswith("late")


@pytest.mark.parametrize(("flags", "revision"), [((), 2 * BUMP + 3), (("--bump-revision=10",), 13)])
def test_several_members_rise_above_a_later_timeline_unless_they_give_a_number(
    source, restore, tmp_path, flags, revision
):
    later = Source(source.objects, timeline=2).begin(time_of(10), is_restored=True)
    entry, data = later.segment()
    source.objects.put(entry._replace(first_revision=BUMP + 3, last_revision=BUMP + 50).path, data)
    output = restore("--timeline=1", "--initial-cluster=default=http://localhost:2380,b=http://b:1", *flags)[1]
    assert f"--bump-revision {revision - 3}, too" in output
    with closing(open_leveldb(tmp_path / "new" / "member" / "db")) as backend:
        assert Store.open(backend).revision == revision


def test_a_snapshot_file_takes_no_bump(source, tmp_path, capsys):
    words = ["archive", "restore", source.objects.url, f"--snapshot-file={tmp_path / 'new'}"]
    assert program.run([*words, "--bump-revision=5"], {}) == 128
    assert "a snapshot keeps its revision" in capsys.readouterr().err
    assert program.run([*words, "--bump-revision=0"], {}) == 0
