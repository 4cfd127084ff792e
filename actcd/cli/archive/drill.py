"""`actcd archive drill`: restores the last state of an archive on trial, and compares the running copy with it."""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ArchiveError
from actcd.archive.reading.restoring import database_of, prepare
from actcd.cli.archive.common import IDENTITY, TIMELINE, URL, described, filled_option, opened, place, reported
from actcd.cli.archive.points import noted_points
from actcd.cli.archive.restore import note_unknown_leases
from actcd.cli.client.errors import CommandError
from actcd.cli.command import Command
from actcd.cli.data.errors import RestoreError
from actcd.cli.tools.output import ProgressLine, put_line
from actcd.core.sizes import human_size
from actcd.daemon.process.rlimit import raise_limit_fully
from actcd.files.errors import error_text
from actcd.files.unfinished import unfinished_folder
from actcd.inputs.kinds import Input
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.schema import StorageError
from actcd.wal.errors import WalError

if TYPE_CHECKING:
    from actcd.archive.reading.archive import Archive
    from actcd.archive.reading.restoring import Plan
    from actcd.cli.command import Invocation

_ROOM: Final = "room for up to four times the store, plus 100 MB"
"""For the segments from a bucket, the copy's store, and its log."""
_WORK_DIR: Final = filled_option(
    "work-dir",
    f"Folder for the copy, with {_ROOM}; by default $TMPDIR, or else /tmp",
    "DIR",
    kind=Input.WRITTEN_PATH,
)


def _drill(given: Invocation) -> None:
    from actcd.cli.archive.drill_copy import CopyFailed  # it imports the whole server

    url, _ = place(given)
    # Not gettempdir(), which silently replaces a full folder by another one, and at last by the current one.
    parent = Path(given[_WORK_DIR] or os.environ.get("TMPDIR") or "/tmp").absolute()  # noqa: S108
    with reported(), ProgressLine() as progress:
        try:
            archive = opened(url, given)
            with unfinished_folder(parent) as folder:
                _run(archive, folder, progress)
        except ArchiveError as error:
            raise CommandError(f"the drill has failed, and so would a restore: {error}") from error
        except (BoltError, CopyFailed, OSError, RestoreError, StorageError, WalError) as error:
            cause = error_text(error) if isinstance(error, OSError) else str(error)
            raise CommandError(
                f"the drill has failed: {cause}. Its folder {parent} needs {_ROOM}; --work-dir selects another one"
            ) from error
    put_line("the drill has passed")


def _run(archive: Archive, folder: Path, progress: ProgressLine) -> None:
    from actcd.cli.archive.drill_copy import Copy  # it imports the whole server

    began_s = time.monotonic()
    raise_limit_fully()
    plan = _intact_state(archive, folder, progress)
    with Copy(folder / "copy") as copy:
        copy.restore(database_of(plan, progress), progress)
        progress.clear()
        note_unknown_leases(plan)
        copy.start()
        elapsed_s = time.monotonic() - began_s
        _report(f"restored and started a copy in {elapsed_s:.1f} s")
        found = copy.contents(plan.point.revision)
    if differences := found.differences_from(plan.state):
        raise CommandError(f"the drill has failed: the copy differs from the archive in its {differences}")
    _report(
        f"the copy equals the archive: {found.key_count} keys, {len(found.users)} users, {len(found.roles)} roles, "
        f"authentication {'on' if found.is_auth_enabled else 'off'}"
    )


def _intact_state(archive: Archive, folder: Path, progress: ProgressLine) -> Plan:
    """Read the last state. A damaged segment fails the drill even if others replace it, because they may be pruned."""
    (point,) = noted_points(archive, None)
    plan = prepare(archive, point, folder, progress)
    progress.clear()
    if plan.warnings:
        raise CommandError(f"the drill has failed, although a restore is possible: {'; '.join(plan.warnings)}")
    _report(
        f"restoring {described(point)}: {plan.size.row_count} revisions of keys, {human_size(plan.size.size_bytes)}"
    )
    return plan


def _report(text: str) -> None:
    put_line(text)
    sys.stdout.flush()


DRILL = Command(
    "drill",
    "Restore the last state of an archive on trial, and check the result.\n\nIt restores into a temporary folder, "
    "starts that copy as a cluster of its own, compares its keys, users and roles with the archive, and removes it. "
    "Exit code 0 means that all of this has succeeded. It only reads the archive, and contacts no cluster.",
    _drill,
    (URL,),
    (TIMELINE, IDENTITY, _WORK_DIR),
    examples=("actcd archive drill /backup/etcd", "actcd archive drill s3://backup/etcd --identity archive.key"),
)
