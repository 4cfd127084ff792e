"""The messages of a member that has no data, beside an archive."""

import time

import pytest
import structlog

from actcd.archive.buckets.objects import Folder
from actcd.extension import Founding, FoundingRefused
from actcd.extensions.archive_start import INSTALLATION_S, INSTALLED_VARIABLE, guard_founding
from tests.support.archives import Source


def refusal(tmp_path, wal_dir, member_count=1):
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    data_dir = tmp_path / "data"
    folders = data_dir, data_dir / "member" / "restoring", tmp_path / wal_dir / "restoring"
    founding = Founding(member_count, ["--name=a"], *folders, lambda: False, structlog.get_logger())
    with pytest.raises(FoundingRefused) as refused:
        guard_founding(founding, source.objects.url, restores=False, bump=0)
    return str(refused.value)


def test_the_command_restores_the_log_to_a_folder_of_its_own(tmp_path):
    assert f"--wal-dir={tmp_path / 'log'} " in refusal(tmp_path, "log")


def test_a_member_of_several_names_the_way_without_a_restore(tmp_path):
    message = refusal(tmp_path, "data/member/wal", member_count=3)
    assert "actcd member add" in message
    assert "--wal-dir" not in message


@pytest.mark.parametrize(("member_count", "end"), [(1, "--name=a`"), (3, "--timeline=1 --bump-revision=1000000000`")])
def test_the_command_of_several_members_gives_each_the_same_state_at_any_time(tmp_path, member_count, end):
    assert end in refusal(tmp_path, "log", member_count=member_count)


@pytest.fixture
def outcome(tmp_path, monkeypatch):
    """Return a function that returns what a member with these options does beside the folder `archive`."""
    monkeypatch.delenv(INSTALLED_VARIABLE, raising=False)

    def outcome(*, restores, starts_anew=False):
        restored = []
        monkeypatch.setattr("actcd.extensions.archive_start._restore", lambda *_: restored.append(True))
        founding = Founding(1, [], tmp_path, tmp_path, tmp_path, lambda: False, structlog.get_logger())
        try:
            guard_founding(founding, str(tmp_path / "archive"), restores=restores, bump=0, starts_anew=starts_anew)
        except FoundingRefused as refused:
            assert "set start-anew: true in the options of the archive" in str(refused)  # noqa: PT017 - for each one
            return "refuses"
        return "restores" if restored else "empty"

    return outcome


def make_archive(folder, state):
    if state == "unmounted":
        folder.mkdir()
    elif state == "unreadable":
        folder.touch()
    elif state != "deleted":
        source = Source(Folder(folder))
        if state != "of an empty store":
            source.write((b"a", b"1"))
        source.save()
        if state == "without its segments":
            Folder(folder).delete(name for name, _ in Folder(folder).list() if not name.endswith(".json"))


@pytest.mark.parametrize(
    ("state", "plain", "anew", "restoring", "restoring_anew"),
    [
        ("deleted", "empty", "empty", "refuses", "empty"),
        ("unmounted", "empty", "empty", "refuses", "empty"),
        ("without its segments", "empty", "empty", "refuses", "empty"),
        ("of an empty store", "empty", "empty", "empty", "empty"),
        ("with data", "refuses", "empty", "restores", "restores"),
        ("unreadable", "refuses", "empty", "refuses", "refuses"),
    ],
)
def test_each_start_beside_each_archive(outcome, tmp_path, monkeypatch, state, plain, anew, restoring, restoring_anew):
    make_archive(tmp_path / "archive", state)
    assert [outcome(restores=False), outcome(restores=False, starts_anew=True)] == [plain, anew]
    assert [outcome(restores=True), outcome(restores=True, starts_anew=True)] == [restoring, restoring_anew]
    monkeypatch.setenv(INSTALLED_VARIABLE, str(int(time.time())))
    assert [outcome(restores=False), outcome(restores=True)] == [plain, restoring_anew], "it overrules no data"


NOW_S = 1_800_000_000


@pytest.mark.parametrize(
    ("installed_at", "expected"),
    [
        (f"{NOW_S - INSTALLATION_S + 1:.0f}", "empty"),
        (f"{NOW_S - INSTALLATION_S:.0f}", "refuses"),
        pytest.param(f"{NOW_S + 60}", "empty", id="the installer's clock is ahead"),
        pytest.param(f"{NOW_S + INSTALLATION_S:.0f}", "refuses", id="a time to come is no lasting declaration"),
        ("", "refuses"),
        ("true", "refuses"),
        ("nan", "refuses"),
        ("9" * 400, "refuses"),
    ],
    ids=lambda text: text[:12],
)
def test_the_declaration_of_an_installation_lasts_an_hour(outcome, monkeypatch, installed_at, expected):
    monkeypatch.setattr(time, "time", lambda: NOW_S)
    monkeypatch.setenv(INSTALLED_VARIABLE, installed_at)
    assert outcome(restores=True) == expected
