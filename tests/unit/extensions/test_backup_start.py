"""A member without data does not start empty beside snapshots of its cluster."""

import pytest
import structlog

from actcd.extension import Founding, FoundingRefused
from actcd.extensions.backup import BackupActor, BackupOptions

HISTORY = "0123456789abcdef"


def found(tmp_path, elsewhere=(), **options):
    """Ask the extension for the cluster of a and b."""
    folders = tmp_path, tmp_path / "new", tmp_path / "member/wal/new"
    founding = Founding(2, ["--name=a"], *folders, lambda: False, structlog.get_logger(), member_names="ab")
    founding = founding._replace(backups_elsewhere=elsewhere)
    BackupActor.before_founding(BackupOptions(str(tmp_path / "backups"), **options), founding)


def fill(tmp_path, *names):
    (tmp_path / "backups").mkdir()
    for name in names:
        (tmp_path / "backups" / name).touch()


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(f"snapshot-a-20270101T000000Z-{HISTORY}-rev7.db", id="its own"),
        pytest.param("snapshot-a-20270101T000000Z-rev7.db", id="named by 0.9.0"),
        pytest.param(f"snapshot-b-20270101T000000Z-{HISTORY}-rev7.db", id="of another member"),
        pytest.param(".snapshot-a.follower", id="on other machines"),
    ],
)
def test_snapshots_of_the_cluster_prevent_an_empty_start_without_start_anew(tmp_path, name):
    fill(tmp_path, name)
    with pytest.raises(FoundingRefused, match=f"{name}.*set start-anew: true in the options of the backup"):
        found(tmp_path)
    found(tmp_path, start_anew=True)


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(f"snapshot-ab-20270101T000000Z-{HISTORY}-rev7.db", id="of another cluster"),
        pytest.param(".snapshot-c.follower", id="the mark of another cluster"),
        pytest.param(f"weekly-a-20270101T000000Z-{HISTORY}-rev7.db", id="another prefix"),
        pytest.param(f"snapshot-a-{HISTORY}.part", id="unfinished"),
    ],
)
def test_a_first_start_is_allowed_without_the_folder_and_beside_other_files(tmp_path, name):
    found(tmp_path)
    fill(tmp_path, name)
    found(tmp_path)


def test_the_refusal_has_the_command_for_the_highest_revision_and_then_the_latest_time(tmp_path):
    """The last snapshot is from before the clock was set back."""
    names = [
        "snapshot-a-20270101T000000Z-rev9.db",
        f"snapshot-b-20270102T000000Z-{HISTORY}-rev9.db",
        f"snapshot-b-20270103T000000Z-{HISTORY}-rev8.db",
    ]
    fill(tmp_path, *names)
    with pytest.raises(FoundingRefused) as refused:
        found(tmp_path)
    command = f"`actcd snapshot restore {tmp_path}/backups/{names[1]} --data-dir={tmp_path} --name=a`"
    assert command in str(refused.value)
    options = BackupOptions(str(tmp_path / "backups"))
    reported = [BackupActor.local_backup(options, name) for name in "bc"]
    assert reported == [f"{tmp_path}/backups/{names[1]}", ""]


def refusal(tmp_path, elsewhere=()):
    with pytest.raises(FoundingRefused) as refused:
        found(tmp_path, elsewhere)
    return str(refused.value).replace(f"{tmp_path}/backups/", "")


@pytest.mark.parametrize("histories", [(f"-{HISTORY}", f"-{'f' * 16}"), ("", "")], ids=["named", "0.9.0"])
@pytest.mark.parametrize(("revision", "is_choice"), [(49, True), (50, False), (10**9, False)])
def test_a_later_store_with_a_lower_revision_is_offered_beside_the_earlier(tmp_path, histories, revision, is_choice):
    """It began with start-anew, or by an accident. A restored store has a higher revision."""
    rows = (0, 40), (0, 50), (1, revision - 1), (1, revision)
    names = [f"snapshot-a-2027010{day}T000000Z{histories[it]}-rev{at}.db" for day, (it, at) in enumerate(rows, 1)]
    fill(tmp_path, *names)
    text = refusal(tmp_path)
    reported = BackupActor.local_backup(BackupOptions(str(tmp_path / "backups")), "a")
    for each in (text, reported):
        assert [name in each for name in names] == [False, is_choice, False, True]
    assert f"restore {'FILE' if is_choice else names[3]} " in text


def test_the_snapshots_of_other_seats_are_offered_unless_they_are_in_this_folder(tmp_path):
    """This member may have led only the abandoned store."""
    names = [f"snapshot-{name}-20270101T000000Z-{HISTORY}-rev{revision}.db" for name, revision in ("a9", "b7")]
    fill(tmp_path, *names)
    assert f"restore {names[0]} " in refusal(tmp_path, [f"b:{tmp_path}/backups/{names[1]}"])
    text = refusal(tmp_path, ["b:/backups/x.db"])
    assert f"{names[0]} or b:/backups/x.db" in text
    assert "restore FILE " in text


def test_snapshots_on_other_seats_prevent_an_empty_start_without_start_anew(tmp_path):
    with pytest.raises(FoundingRefused, match=r"other members have snapshots: b:/backups/x\.db"):
        found(tmp_path, ["b:/backups/x.db"])
    found(tmp_path, ["b:/backups/x.db"], start_anew=True)


def test_an_unreadable_folder_prevents_an_empty_start(tmp_path):
    (tmp_path / "backups").touch()
    with pytest.raises(FoundingRefused, match=r"cannot see whether .*backups: Not a directory"):
        found(tmp_path)
    assert BackupActor.local_backup(BackupOptions(str(tmp_path / "backups")), "a") == ""
