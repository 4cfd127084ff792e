"""The mark of a member whose committed entries a leader lacks. It keeps that member from starting.

Without it, a later leader that no longer shows the difference could replace the data by a snapshot. It is the file of a
superseded seat (daemon/seats/folder.py), so that a seat waits for a person. A seat's other mark, `damaged`, also keeps
its member from starting without the list.
"""

from __future__ import annotations

from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final

from actcd.core.membership.lost_data import DIVERGED, DIVERGED_ADVICE
from actcd.core.seats.cause import Cause, cause_in
from actcd.core.seats.report import State
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.marks import write_mark

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.files.filesystem import FileSystem

_NAME: Final = State.SUPERSEDED.value


def mark_diverged(member: Path, fs: FileSystem) -> None:
    """Create the mark in the folder *member*, if the disk allows it."""
    with suppress(OSError):
        write_mark(member, State.SUPERSEDED, Cause.DIVERGED.value, fs)


def is_diverged(member: Path, fs: FileSystem) -> bool:
    """Whether there is a mark. A full disk leaves an empty one, so its text does not matter."""
    return fs.exists(member / _NAME)


def expect_not_diverged(member: Path, fs: FileSystem) -> None:
    for mark in _marks(member, fs):
        with closing(fs.open_to_read(mark)) as file:
            note = file.read_at(0, file.size()).decode(errors="replace").strip()
        if mark.name == _NAME and (not note or cause_in(note) is Cause.DIVERGED):
            raise BootstrapError(f"{mark} keeps this member stopped: {DIVERGED}. {DIVERGED_ADVICE}")
        raise BootstrapError(
            f"{mark} keeps this member stopped: {note or 'its data is damaged'}. Start it with the list members "
            "again, or with --force-new-cluster to serve this data as a cluster of its own"
        )


def unmark_diverged(member: Path, fs: FileSystem) -> None:
    for mark in _marks(member, fs):
        fs.remove(mark)
        fs.fsync_folder(member)


def _marks(member: Path, fs: FileSystem) -> list[Path]:
    return [mark for mark in (member / _NAME, member / State.DAMAGED.value) if fs.exists(mark)]
