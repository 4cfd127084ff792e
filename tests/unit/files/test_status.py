"""Only a missing path counts as missing.  A link to itself stands for a failing disk, also for root."""

import errno
import os
from types import SimpleNamespace

import pytest

from actcd.cli.tools.offline import locate_store
from actcd.daemon.bootstrap.datadir import DataDirectoryError
from actcd.daemon.bootstrap.own_data import expect_own_data
from actcd.daemon.process import system
from actcd.daemon.seats.folder import ASIDE, SeatFolder
from actcd.files import status
from actcd.inputs import paths
from actcd.storage.original_files import OriginalFiles

CHECKS = (status.exists, status.is_file, status.is_folder, status.is_link, status.is_pipe_or_device)


def fail(path):
    path.symlink_to(path)
    return path


def test_each_kind_is_recognized(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("missing")
    os.mkfifo(tmp_path / "pipe")
    expected = {
        ".": ["exists", "is_folder"],
        "file": ["exists", "is_file"],
        "link": ["is_link"],
        "pipe": ["exists", "is_pipe_or_device"],
        os.devnull: ["exists", "is_pipe_or_device"],
        **{name: [] for name in ("missing", "file/below", "null\0")},
    }
    assert {name: [each.__name__ for each in CHECKS if each(tmp_path / name)] for name in expected} == expected
    assert status.exists(tmp_path / "link", follows_link=False)


@pytest.mark.parametrize("check", [*CHECKS, lambda path: status.files_in(path, "*"), locate_store])
def test_other_errors_are_raised(tmp_path, check):
    with pytest.raises(OSError, match=os.strerror(errno.ELOOP)):
        check(fail(tmp_path / "failing") / "below")


@pytest.mark.parametrize("may_exist", [paths.exists, system._may_exist])
def test_a_failing_data_directory_is_not_passed_over_for_an_empty_one(tmp_path, may_exist):
    assert [may_exist(f"{each}/member") for each in (fail(tmp_path / "failing"), tmp_path)] == [True, False]


@pytest.mark.parametrize("failing", ["new.etcd", "former.etcd"])
def test_a_member_does_not_start_empty_while_its_data_may_be_on_a_failing_disk(tmp_path, monkeypatch, failing):
    def stat(path, original=os.stat, **options):
        if failing in str(path):
            raise OSError(errno.EIO, os.strerror(errno.EIO), str(path))
        return original(path, **options)

    loaded = SimpleNamespace(
        config=SimpleNamespace(member=SimpleNamespace(data_dir=tmp_path / "new.etcd")),
        data_dir_choice=SimpleNamespace(objection="", ignored=(), is_default=True),
    )
    (tmp_path / "loop.etcd").symlink_to("loop.etcd")
    (tmp_path / failing).mkdir()
    expect_own_data(loaded)
    monkeypatch.setattr(os, "stat", stat)
    with pytest.raises(DataDirectoryError, match=f"cannot read the data directory: .*{failing}"):
        expect_own_data(loaded)


def test_an_unreadable_mark_does_not_permit_another_rebuild(tmp_path):
    fail(tmp_path / ASIDE)
    with pytest.raises(OSError, match=ASIDE):
        SeatFolder(tmp_path).was_rebuilt(0)


@pytest.mark.parametrize("name", ["CURRENT", "MANIFEST-000002"])
def test_a_restore_of_leveldbs_files_replaces_and_deletes_nothing_after_an_error(tmp_path, monkeypatch, name):
    path, stat = tmp_path / name, os.stat
    path.write_text("before")
    original = OriginalFiles(tmp_path)
    path.unlink()
    path.write_text("after")
    (tmp_path / "000009.ldb").touch()
    errors = [OSError(errno.EIO, "once")]

    def fail_once(asked, **options):
        if asked == path and errors:
            raise errors.pop()
        return stat(asked, **options)

    monkeypatch.setattr(os, "stat", fail_once)
    original.restore()
    assert (path.read_text(), (tmp_path / "000009.ldb").exists()) == ("after", True)
