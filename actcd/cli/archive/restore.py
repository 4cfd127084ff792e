"""`actcd archive restore`: creates a data directory or a snapshot file with the state at any archived moment."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from actcd.archive.moments import show_moment
from actcd.archive.reading.restoring import database_of, prepare, write_snapshot
from actcd.archive.reading.state import UNKNOWN_TTL_S
from actcd.cli.archive.common import (
    AT,
    BEFORE_DELETE,
    IDENTITY,
    REVISION,
    TIMELINE,
    URL,
    described,
    filled_option,
    opened,
    place,
    print_note,
    reported,
)
from actcd.cli.archive.points import chosen_point
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.cli.command import Command
from actcd.cli.data.errors import RestoreError
from actcd.cli.data.restore import restore
from actcd.cli.option import switch
from actcd.cli.tools.output import ProgressLine, put_line, put_message
from actcd.cli.tools.restoring import (
    BUMP,
    BUMP_FLAGS,
    DATA_DIR,
    INITIAL_CLUSTER,
    MARK,
    MEMBER_FLAGS,
    put_restored,
    restore_options,
)
from actcd.core.sizes import human_size
from actcd.daemon.process.rlimit import raise_limit_fully
from actcd.files.errors import FileLocked
from actcd.files.filesystem import PosixFileSystem
from actcd.files.replace import put_in_place, rename_to_new
from actcd.files.status import exists, is_folder
from actcd.files.unfinished import unfinished_folder
from actcd.inputs.kinds import Input
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.schema import StorageError
from actcd.wal.errors import WalError

if TYPE_CHECKING:
    from actcd.archive.reading.archive import Archive
    from actcd.archive.reading.restoring import Plan
    from actcd.cli.command import Invocation
    from actcd.cli.option import Option
    from actcd.storage.bbolt.load import Database

OLD_USERS = switch(
    "accept-old-users", "Restore the keys even if the archive has only earlier users and roles, or those of a copy"
)
CORRUPT = switch("accept-corrupt", "Restore even from a base that was taken while the cluster had the alarm CORRUPT")
STATE_FLAGS: Final[tuple[Option[Any], ...]] = (AT, REVISION, BEFORE_DELETE, TIMELINE, IDENTITY, OLD_USERS, CORRUPT)
"""The flags that `chosen_state` needs."""
_SNAPSHOT_FILE = filled_option(
    "snapshot-file",
    "Create a snapshot instead of a data directory, for 'etcdutl snapshot restore'",
    "FILE",
    kind=Input.WRITTEN_PATH,
)


def _restore(given: Invocation) -> None:
    url, _ = place(given)
    if given[_SNAPSHOT_FILE] and given[DATA_DIR]:
        raise CommandError("--snapshot-file and --data-dir exclude each other", EXIT_BAD_ARGUMENTS)
    if given[_SNAPSHOT_FILE] and (given[BUMP] or given[MARK]):
        raise CommandError(
            "a snapshot keeps its revision: give --bump-revision and --mark-compacted to the command that restores it",
            EXIT_BAD_ARGUMENTS,
        )
    with reported(BoltError, FileLocked, RestoreError, StorageError, WalError), ProgressLine() as progress:
        if given[_SNAPSHOT_FILE]:
            _to_file(given, url, Path(given[_SNAPSHOT_FILE]), progress)
        else:
            _to_directory(given, url, progress)


def _to_file(given: Invocation, url: str, path: Path, progress: ProgressLine) -> None:
    if str(path) == "-":
        raise RestoreError("--snapshot-file cannot write to standard output: name a file")
    if exists(path):
        raise RestoreError(f"{path} exists: choose another name, or remove it")
    if not is_folder(path.parent):
        raise RestoreError(f"the folder {path.parent} does not exist")
    with unfinished_folder(path.parent) as folder:
        plan = _prepared(given, opened(url, given), folder, path, progress)
        size_bytes = save_state(plan, folder / "snapshot", progress)
        put_in_place(folder / "snapshot", path, rename_to_new)
    put_line(f"saved {described(plan.point)} as {path}: {human_size(size_bytes)}")


def _to_directory(given: Invocation, url: str, progress: ProgressLine) -> None:
    options = restore_options(given, Path(), skip_hash_check=False)
    archive = opened(url, given)
    if options.revision_bump is None:  # a given number counts from the restored revision, as in etcdutl
        options = replace(options, seen_revision=max(each.last_revision for each in archive.catalog.timelines))
    plans: list[Plan] = []

    def open_database(folder: Path) -> Database:
        plans.append(_prepared(given, archive, folder, options.data_dir, progress))
        return database_of(plans[0], progress)

    raise_limit_fully()
    restored = restore(options, PosixFileSystem(), progress, open_database)
    progress.clear()
    note_unknown_leases(plans[0])
    point = plans[0].point
    put_restored(described(point), options, restored)
    if "," in given[INITIAL_CLUSTER]:
        # The revision alone would select later users and roles.
        same = f'--at "{show_moment(point.requested_ms)}"' if point.requested_ms else f"--revision {point.revision}"
        # A member that is restored late may find the timeline of the others, and would rise above that.
        bump = restored.revision_bump
        print_note(f"restore the other members with --timeline {point.timeline} {same} --bump-revision {bump}, too")


def chosen_state(
    archive: Archive, given: Invocation, folder: Path, progress: ProgressLine, cluster_revision: int = 0
) -> Plan:
    """Find and read the state that the flags select, with temporary files in *folder*. Print notes about it."""
    point = chosen_point(archive, given, cluster_revision)
    if len(archive.listing.lines) > 1:
        sys.stderr.writelines(f"note: {line}\n" for line in archive.listing.lines)
    plan = prepare(archive, point, folder, progress, accepts_old_users=given[OLD_USERS], accepts_corrupt=given[CORRUPT])
    progress.clear()
    for warning in plan.warnings:
        put_message(f"warning: {warning}")
    return plan


def _prepared(given: Invocation, archive: Archive, folder: Path, target: Path, progress: ProgressLine) -> Plan:
    plan = chosen_state(archive, given, folder, progress)
    point, size = plan.point, plan.size
    put_line(
        f"restoring {described(point)} to {target}: {size.key_count} keys, {size.row_count} revisions of keys, "
        f"{human_size(size.size_bytes)}"
    )
    sys.stdout.flush()
    return plan


def save_state(plan: Plan, path: Path, progress: ProgressLine) -> int:
    """Write the snapshot *path*, and return its size in bytes."""
    size_bytes = write_snapshot(plan, path, progress)
    progress.clear()
    note_unknown_leases(plan)
    return size_bytes


def note_unknown_leases(plan: Plan) -> None:
    """Print a note if leases have no TTL, which is known once the state was written."""
    if count := len(plan.state.unknown_leases):
        print_note(f"the archive has no TTL for the leases of {count} keys: they get {UNKNOWN_TTL_S} s")


RESTORE = Command(
    "restore",
    "Create the data directory of a new cluster with the state at any archived moment.\n\nBy default this is the "
    "last one. Leases, users and roles are those of the source. The revision is raised, and earlier ones count as "
    "compacted, so that clients read everything again. For several members, run it once for each, with its --name and "
    "URLs and the same --initial-cluster and moment. An existing directory or file is never changed.",
    _restore,
    (URL,),
    (*STATE_FLAGS, _SNAPSHOT_FILE, *MEMBER_FLAGS, *BUMP_FLAGS),
    examples=(
        "actcd archive restore s3://backup/etcd --data-dir new.etcd",
        'actcd archive restore s3://backup/etcd --data-dir new.etcd --at "2026-12-23 10:15"',
        "actcd archive restore s3://backup/etcd --snapshot-file state.db --before-delete /registry/nodes/a",
    ),
)
