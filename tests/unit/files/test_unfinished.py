"""Unfinished work is removed once its process has ended, and never before."""

import os
import socket
from hashlib import sha256

import pytest

from actcd.client.snapshot_file import SnapshotFile
from actcd.files.replace import rename_to_new
from actcd.files.unfinished import Unfinished, tidy, work_in
from tests.support.abandoned import abandoned


def test_new_work_removes_only_abandoned_work(tmp_path):
    (tmp_path / "other.part").touch()
    with Unfinished(tmp_path) as running:
        abandoned(tmp_path)
        with Unfinished(tmp_path) as new:
            assert work_in(tmp_path) == sorted([running, new])
    assert [path.name for path in tmp_path.iterdir()] == ["other.part"]


def test_work_of_another_host_stays_for_a_day(tmp_path, monkeypatch):
    path = abandoned(tmp_path)
    monkeypatch.setattr(socket, "gethostname", lambda: "another")
    tidy(tmp_path)
    assert path.exists()
    os.utime(path.with_suffix(".lock.part"), (0, 0))
    tidy(tmp_path)
    assert list(tmp_path.iterdir()) == []


def test_a_link_in_the_place_of_work_is_not_followed(tmp_path):
    path = abandoned(tmp_path)
    path.symlink_to(path.rename(tmp_path / "precious"))
    tidy(tmp_path)
    assert (tmp_path / "precious/inner").exists()


def test_overlapping_saves_to_one_name_each_leave_a_whole_file(tmp_path):
    path = tmp_path / "backup.db"
    files = {data: SnapshotFile(path) for data in (b"a" * 99_999, b"b" * 50_000)}
    for data, file in files.items():
        file.write(data)
    for data, file in files.items():
        file.write(sha256(data).digest())
        file.commit()
        assert path.read_bytes() == data + sha256(data).digest()
    assert list(tmp_path.iterdir()) == [path]


def test_a_new_file_replaces_no_other(tmp_path):
    for name in "ab":
        (tmp_path / name).write_text(name)
    with pytest.raises(FileExistsError):
        rename_to_new(tmp_path / "a", tmp_path / "b")
    assert (tmp_path / "b").read_text() == "b"
