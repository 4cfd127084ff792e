"""ReserveFile: a file that reserves disk space."""

from __future__ import annotations

import errno
from pathlib import Path

import pytest

from actcd.storage.reserve import ReserveFile
from tests.support.memory_filesystem import MemoryFileSystem

FOLDER = Path("/data/member")
PATH = FOLDER / "reserve"


@pytest.fixture
def fs() -> MemoryFileSystem:
    """A disk of 1,000 bytes."""
    fs = MemoryFileSystem(capacity_bytes=1000)
    fs.make_folder(FOLDER)
    return fs


def test_it_reserves_and_releases_space(fs: MemoryFileSystem) -> None:
    """No other file can use the reserved space."""
    reserve = ReserveFile(PATH, fs)
    for resize, size_bytes in ((reserve.grow, 400), (reserve.shrink, 100), (reserve.grow, 300), (reserve.shrink, 0)):
        resize(size_bytes)
        assert (reserve.held_bytes, reserve.free_bytes()) == (size_bytes, 1000 - size_bytes)


def test_without_space_it_keeps_its_size(fs: MemoryFileSystem) -> None:
    """The file exists for full disks, so a full disk is not an error."""
    reserve = ReserveFile(PATH, fs)
    reserve.grow(300)
    reserve.grow(1001)
    assert (reserve.held_bytes, reserve.free_bytes()) == (300, 700)


def test_a_restart_finds_it(fs: MemoryFileSystem) -> None:
    """A killed member leaves the file behind, and a start on a full disk needs its space."""
    ReserveFile(PATH, fs).grow(1000)
    found = ReserveFile(PATH, fs)
    assert found.held_bytes == 1000
    found.give_up()
    assert (found.held_bytes, found.free_bytes(), fs.list(FOLDER)) == (0, 1000, [])
    found.give_up()


def test_a_deleted_reserve_stays_released(fs: MemoryFileSystem) -> None:
    """The store may delete it between a measurement and the resulting change, and then needs all of its space."""
    reserve = ReserveFile(PATH, fs)
    reserve.grow(400)
    fs.remove(PATH)
    reserve.shrink(300)
    assert (reserve.held_bytes, reserve.free_bytes()) == (0, 1000)


def test_a_disk_that_cannot_reserve_space_is_detected(fs: MemoryFileSystem) -> None:
    """A sparse file of zeros would only pretend to reserve space."""
    fs.preallocates = False
    reserve = ReserveFile(PATH, fs)
    reserve.grow(300)
    assert (reserve.held_bytes, reserve.can_hold) == (0, False)


def test_other_failures_are_errors(fs: MemoryFileSystem) -> None:
    """A broken disk is not a full disk."""
    reserve = ReserveFile(PATH, fs)
    fs.changes_left = 1
    with pytest.raises(OSError, match="power failed") as raised:
        reserve.grow(300)
    assert raised.value.errno == errno.EIO


def test_the_store_cannot_take_the_part_for_the_next_start(fs):
    reserve = ReserveFile(PATH, fs)
    reserve.grow(400)
    reserve.kept_bytes = 100
    for _ in range(2):
        reserve.release()
        assert reserve.held_bytes == 100
