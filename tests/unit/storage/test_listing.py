"""The files of LevelDB's directory: names and sizes are current, although they are rarely read again."""

import os
from pathlib import Path

import pytest

from actcd.storage import listing as module
from actcd.storage.listing import CLOCK_STEP_S, Listing


class Clock:
    """Replaces the module's time."""

    def __init__(self):
        self.now_s = 100.0

    def monotonic(self):
        return self.now_s


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture
def readings(monkeypatch):
    """The directories and files that were read."""
    read = []
    scandir, stat = os.scandir, Path.stat
    monkeypatch.setattr(os, "scandir", lambda path: read.append(("scandir", path)) or scandir(path))
    monkeypatch.setattr(Path, "stat", lambda path: read.append(("stat", path)) or stat(path))
    return read


def test_an_unchanged_directory_is_not_read_again(tmp_path, clock, readings):
    (tmp_path / "1.ldb").write_bytes(b"table")
    files = Listing(tmp_path)
    for _ in range(5):
        assert set(files.names()) == {"1.ldb"}
        clock.now_s += 2 * CLOCK_STEP_S
    assert [name for name, _ in readings].count("scandir") == 2


def test_two_changes_within_a_step_of_the_clock_are_both_seen(tmp_path, clock):
    """They leave the same time of change."""
    (tmp_path / "1.ldb").write_bytes(b"table")
    changed = tmp_path.stat()
    files = Listing(tmp_path)
    assert set(files.names()) == {"1.ldb"}
    (tmp_path / "2.ldb").write_bytes(b"table")
    os.utime(tmp_path, ns=(changed.st_atime_ns, changed.st_mtime_ns))
    clock.now_s += 2 * CLOCK_STEP_S
    assert set(files.names()) == {"1.ldb", "2.ldb"}


def test_sizes_are_current(tmp_path):
    for name in ("1.log", "2.log", "3.ldb"):
        (tmp_path / name).write_bytes(b"123")
    files = Listing(tmp_path)
    assert files.size_bytes(".log") == 6
    (tmp_path / "2.log").write_bytes(b"1234")
    assert files.size_bytes(".log") == 7
    (tmp_path / "1.log").unlink()
    assert files.size_bytes(".log") == 4
