"""A replaced file has its old content, or durably its new one."""

import os

import pytest

from actcd.files import replace, streams


def test_the_content_is_synced_before_the_rename_and_the_folder_after_it(tmp_path, monkeypatch):
    path, steps = tmp_path / "file", []
    (tmp_path / "file.part").write_text("left by a crash")
    monkeypatch.setattr(streams, "full_sync", lambda file: steps.append((os.pread(file, 99, 0), path.exists())))
    monkeypatch.setattr(replace, "sync_folder_if_possible", lambda folder: steps.append((folder, path.exists())))
    with replace.replacing(path) as file:
        file.write(b"new")
    assert steps == [(b"new", False), (tmp_path, True)]


def test_a_failure_leaves_only_the_old_file(tmp_path):
    (path := tmp_path / "file").write_text("old")
    with pytest.raises(KeyboardInterrupt), replace.replacing(path):
        raise KeyboardInterrupt
    assert [each.read_text() for each in tmp_path.iterdir()] == ["old"]
