"""No line of the member's log or the audit log is lost by what operators do to their files."""

import errno
import os
import shutil
import socket
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path

import pytest

from actcd.config.rotation import Rotation
from actcd.daemon.logging.rotation import MemberLogFile
from actcd.extensions.rotating_file import AuditLogFile
from actcd.files import log_file
from actcd.files.log_file import LogFile
from tests.support.linux import needs_linux

LIMIT = 1 << 20
HALF = b"x" * (LIMIT // 2 - 1) + b"\n"


def members_log(path):
    times = (datetime(2026, 1, 1, tzinfo=UTC) + timedelta(seconds=each) for each in count())
    return MemberLogFile(path, Rotation(1), times.__next__)


ROTATED = {"member": members_log, "audit": lambda path: AuditLogFile(path, LIMIT, 4)}
KINDS = {"plain": LogFile, **ROTATED}
every_kind = pytest.mark.parametrize("kind", KINDS)
rotated_kinds = pytest.mark.parametrize("kind", ROTATED)


@pytest.fixture
def path(tmp_path):
    (tmp_path / "folder").mkdir()
    return tmp_path / "folder" / "log"


@pytest.fixture
def log(kind, path):
    """Opens the log, and closes it after the test."""
    opened = []
    yield lambda at=path: opened.append(KINDS[kind](at)) or opened[-1]
    for each in opened:
        each.close()


def rename_and_create(path):
    path.rename(path.with_name("old"))
    path.touch()


@every_kind
@pytest.mark.parametrize(
    "change",
    [
        lambda path: path.rename(path.with_name("old")),
        rename_and_create,
        Path.unlink,
        lambda path: shutil.rmtree(path.parent),
        lambda path: os.truncate(path, 0),
    ],
    ids=["renamed", "replaced", "deleted", "without its folder", "emptied"],
)
def test_the_next_lines_are_at_the_path_and_count_from_zero(log, path, change):
    file = log()
    file.write(HALF)
    change(path)
    file.write(HALF)
    file.write(HALF)
    assert path.read_bytes() == 2 * HALF


@every_kind
def test_a_file_that_cannot_be_opened_is_an_error_and_the_old_one_gets_the_line(log, path):
    file = log()
    old = path.rename(path.with_name("old"))
    path.mkdir()
    with pytest.raises(IsADirectoryError):
        file.write(b"first\n")
    path.rmdir()
    file.write(b"second\n")
    assert (old.read_bytes(), path.read_bytes()) == (b"first\n", b"second\n")


@every_kind
def test_a_line_that_a_full_disk_has_cut_does_not_damage_the_next(log, path, monkeypatch):
    def fill(descriptor, data):
        os.write(descriptor, data[:2])
        raise OSError(errno.ENOSPC, "full")

    file = log()
    file.write(b"first\n")
    with monkeypatch.context() as patch:
        patch.setattr(log_file, "write_all", fill)
        with pytest.raises(OSError, match=str(path)):
            file.write(b"second\n")
    file.write(b"third\n")
    assert path.read_bytes() == b"first\nse\nthird\n"


@every_kind
@pytest.mark.parametrize("behind", ["file", "socket"])
def test_a_link_to_standard_output_shares_its_descriptor_and_is_not_rotated(log, path, behind, monkeypatch):
    ours, theirs = socket.socketpair()
    with ours, theirs, path.with_name("out").open("wb", buffering=0) as out:
        descriptor = out.fileno() if behind == "file" else ours.fileno()
        monkeypatch.setattr(log_file, "_STANDARD_OUTPUTS", (descriptor,))
        path.symlink_to(f"/dev/fd/{descriptor}")
        file, line = log(), HALF if behind == "file" else b"line\n"
        for _ in range(3):
            file.write(line)
            os.write(descriptor, b"another\n")
        written = Path(out.name).read_bytes() if behind == "file" else theirs.recv(1000, socket.MSG_DONTWAIT)
        assert (written, file.can_stall) == (3 * (line + b"another\n"), behind == "socket")
        assert sorted(each.name for each in path.parent.iterdir()) == ["log", "out"]


@rotated_kinds
def test_a_file_that_is_also_standard_output_is_rotated(log, path, monkeypatch):
    with path.open("ab") as out:
        monkeypatch.setattr(log_file, "_STANDARD_OUTPUTS", (out.fileno(),))
        file = log()
        for _ in range(3):
            file.write(HALF)
    assert path.read_bytes() == HALF


@rotated_kinds
def test_a_link_stays_and_its_target_is_rotated(log, path, tmp_path):
    link = tmp_path / "link"
    link.symlink_to(path)
    file = log(link)
    for _ in range(3):
        file.write(HALF)
    assert link.is_symlink()
    assert sorted(each.stat().st_size for each in path.parent.iterdir()) == [LIMIT // 2, LIMIT]


@rotated_kinds
def test_a_file_that_cannot_be_renamed_grows_and_costs_no_older_one(log, path, monkeypatch):
    def rename(source, target, real=os.rename):
        if Path(source) == path:
            raise OSError(errno.EBUSY, "mounted")
        real(source, target)

    file = log()
    for _ in range(6):
        file.write(HALF)
    with monkeypatch.context() as patch:
        patch.setattr(os, "rename", rename)
        patch.setattr(os, "replace", rename)
        for _ in range(4):
            file.write(HALF)
    assert sorted(each.stat().st_size for each in path.parent.iterdir()) == [LIMIT, LIMIT, 3 * LIMIT]
    assert "mounted" in file.rotation_error
    file.write(HALF)
    assert (path.read_bytes(), file.rotation_error) == (HALF, "")


@every_kind
@needs_linux
def test_a_path_to_a_deleted_file_is_an_error(log, path):
    """A mounted file keeps its path after its deletion outside of the container, as a descriptor's link does."""
    with path.open("wb") as mounted:
        file = log(Path(f"/proc/self/fd/{mounted.fileno()}"))
        file.write(b"kept\n")
        path.unlink()
        with pytest.raises(OSError, match="was deleted"):
            file.write(b"lost\n")
