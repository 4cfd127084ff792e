"""Hard links to LevelDB's files make its deletions cheap. No file may stay longer than necessary."""

from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING

from actcd.storage import hard_links as second_names
from actcd.storage.hard_links import FOLDER_NAME, HardLinks
from actcd.storage.leveldb import open_leveldb

if TYPE_CHECKING:
    from pathlib import Path

    import pytest


def _names(folder: Path) -> set[str]:
    return {path.name for path in folder.iterdir()}


def test_a_file_is_removed_in_two_steps(tmp_path: Path) -> None:
    """LevelDB removes its own link without waiting for the blocks to be freed, which happens with the second link."""
    (tmp_path / "000001.ldb").write_bytes(b"table")
    (tmp_path / "000002.log").write_bytes(b"log")
    (tmp_path / "MANIFEST-000003").write_bytes(b"small")
    second = HardLinks(tmp_path)
    second.update()
    assert _names(tmp_path / FOLDER_NAME) == {"000001.ldb", "000002.log"}
    (tmp_path / "000001.ldb").unlink()
    assert (tmp_path / FOLDER_NAME / "000001.ldb").read_bytes() == b"table"
    second.update()
    assert _names(tmp_path / FOLDER_NAME) == {"000002.log"}


def test_links_of_an_earlier_process_are_removed(tmp_path: Path) -> None:
    """After a kill, files with only a second link must not occupy space."""
    (tmp_path / "000001.ldb").write_bytes(b"table")
    HardLinks(tmp_path).update()
    (tmp_path / "000001.ldb").unlink()
    HardLinks(tmp_path).clear()
    assert _names(tmp_path) == set()


def test_a_disk_that_fills_up_has_no_links(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """LevelDB relies on the space of deleted files, and writes the next ones immediately."""
    (tmp_path / "000001.ldb").write_bytes(b"table")
    second = HardLinks(tmp_path)
    second.update()
    monkeypatch.setattr(second_names, "PLENTY_BYTES", 1 << 62)
    second.update()
    assert _names(tmp_path) == {"000001.ldb"}
    monkeypatch.undo()
    second.update()
    assert _names(tmp_path / FOLDER_NAME) == {"000001.ldb"}


def test_without_hard_links_the_store_still_works(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some file systems have no hard links. Deletions are then slower, and only the first attempt is made."""
    asked = []

    def refuse(source: Path, _target: Path) -> None:
        asked.append(source)
        raise OSError(errno.EPERM, "no links here")

    monkeypatch.setattr(os, "link", refuse)
    (tmp_path / "000001.ldb").write_bytes(b"table")
    second = HardLinks(tmp_path)
    second.update()
    second.update()
    assert len(asked) == 1


def test_the_files_of_an_open_store_have_hard_links(tmp_path: Path) -> None:
    """LevelDB must find no unknown files in its folder, and the store's size is that of its tables and logs."""
    backend = open_leveldb(tmp_path)
    for number in range(3):
        backend.write([(b"c%d" % number, bytes(1000))])
        backend.purge_obsolete_files()
        backend.compact()
    files = [path for path in tmp_path.iterdir() if path.is_file()]
    backend.purge_obsolete_files()
    assert _names(tmp_path / FOLDER_NAME) == {path.name for path in files if path.suffix in {".ldb", ".log"}}
    assert backend.files_bytes() == sum(path.stat().st_size for path in files if path.suffix in {".ldb", ".log"})
    backend.close()
    assert not (tmp_path / FOLDER_NAME).exists()
    again = open_leveldb(tmp_path)
    assert again.get(b"c2") == bytes(1000)
    again.close()
