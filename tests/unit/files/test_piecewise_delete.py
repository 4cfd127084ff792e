"""Deleting large files in chunks. Other hard links keep their content."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import pytest

from actcd.files.piecewise_delete import PIECE_BYTES, delete_in_pieces
from tests.support.linux import needs_linux

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def steps(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, int]]:
    """Record truncations and syncs in order, each with the size of the file afterwards."""
    done: list[tuple[str, int]] = []
    truncate, sync = os.ftruncate, os.fdatasync

    def truncated(descriptor: int, size: int) -> None:
        truncate(descriptor, size)
        done.append(("truncate", size))

    def synced(descriptor: int) -> None:
        sync(descriptor)
        done.append(("sync", os.fstat(descriptor).st_size))

    monkeypatch.setattr(os, "ftruncate", truncated)
    monkeypatch.setattr(os, "fdatasync", synced)
    return done


@needs_linux
def test_each_piece_is_committed_before_the_next(tmp_path: Path, steps: list[tuple[str, int]]) -> None:
    """Chunks that the file system commits together would block it as long as the whole file."""
    file = tmp_path / "large"
    file.write_bytes(bytes(2 * PIECE_BYTES + 5))
    delete_in_pieces(file)
    assert steps == [
        ("truncate", PIECE_BYTES + 5),
        ("sync", PIECE_BYTES + 5),
        ("truncate", 5),
        ("sync", 5),
    ]
    assert not file.exists()


@needs_linux
def test_a_small_file_is_removed_at_once(tmp_path: Path, steps: list[tuple[str, int]]) -> None:
    """A single chunk needs no sync."""
    file = tmp_path / "small"
    file.write_bytes(bytes(PIECE_BYTES))
    delete_in_pieces(file)
    assert steps == []
    assert not file.exists()


def test_a_crash_in_the_middle_leaves_no_part_of_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A log must never find half a segment, so the name is removed before the content."""
    file = tmp_path / "large"
    file.write_bytes(bytes(3 * PIECE_BYTES))
    there = []
    truncate = os.ftruncate

    def truncated(descriptor: int, size: int) -> None:
        there.append(file.exists())
        truncate(descriptor, size)

    monkeypatch.setattr(os, "ftruncate", truncated)
    delete_in_pieces(file)
    assert there == [False, False]


def test_what_has_another_name_keeps_its_content(tmp_path: Path) -> None:
    """Copies of a data directory may consist of hard links."""
    file, copy = tmp_path / "file", tmp_path / "copy"
    content = os.urandom(2 * PIECE_BYTES)
    file.write_bytes(content)
    copy.hardlink_to(file)
    delete_in_pieces(file)
    assert not file.exists()
    assert copy.read_bytes() == content


def test_the_target_of_a_symbolic_link_stays(tmp_path: Path) -> None:
    """Only the symbolic link itself is removed."""
    file, link = tmp_path / "file", tmp_path / "link"
    file.write_bytes(bytes(2 * PIECE_BYTES))
    link.symlink_to(file)
    delete_in_pieces(link)
    assert not link.is_symlink()
    assert file.stat().st_size == 2 * PIECE_BYTES


@needs_linux
def test_a_failing_disk_is_not_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The file is removed. Its blocks are then the file system's responsibility."""

    def failing(_descriptor: int) -> None:
        raise OSError(5, "no disk")

    monkeypatch.setattr(os, "fdatasync", failing)
    file = tmp_path / "large"
    file.write_bytes(bytes(2 * PIECE_BYTES))
    delete_in_pieces(file)
    assert not file.exists()


def test_a_file_without_permissions_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Removing a file needs only permissions for its folder."""

    def refuse(*_arguments: object) -> int:
        raise PermissionError

    file = tmp_path / "file"
    file.write_bytes(b"x")
    monkeypatch.setattr(os, "open", refuse)
    delete_in_pieces(file)
    monkeypatch.undo()
    assert not file.exists()


def test_removing_a_missing_file_is_an_error(tmp_path: Path) -> None:
    """The error is the same as for any removal."""
    with pytest.raises(FileNotFoundError):
        delete_in_pieces(tmp_path / "none")
    delete_in_pieces(tmp_path / "none", missing_ok=True)
