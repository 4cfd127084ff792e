"""Asks the extensions before a member bootstraps an empty cluster, and installs data that one of them restores."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.history_id import HISTORY_ID
from actcd.daemon.bootstrap.restored_revision import RESTORED_REVISION
from actcd.daemon.discovery.cancellation import Cancelled
from actcd.files.datasync import sync_path
from actcd.files.status import exists, files_in

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.config.schema import Config
    from actcd.core.seats.recovery import Predecessor
    from actcd.daemon.bootstrap.datadir import DataDirectory
    from actcd.daemon.wiring.extension_loader import Extension

_RESTORING: Final = "restoring"
_ATTEMPT: Final = f"{_RESTORING}-{'[0-9a-f]' * 16}"
"""Matches the folders of attempts, and no folder of a user."""


def consult_extensions(
    config: Config,
    directory: DataDirectory,
    extensions: Sequence[Extension],
    given_up: Callable[[], bool],
    logger: structlog.stdlib.BoundLogger,
) -> None:
    """Let the extensions restore data, and move it into *directory*. Raises BootstrapError and Cancelled.

    Call it for a member that has no log, and has found no running cluster.
    """
    if not extensions or config.clustering.initial_cluster_state == "existing":
        return
    restored_wal = directory.wal / _RESTORING
    if not exists(directory.db):
        _remove_attempts(directory)
        (directory.path / HISTORY_ID).unlink(missing_ok=True)  # it belongs to the lost store
        # Each new folder is on the file system of its destination, which may be a mount point. Its name is new, because
        # a child process of a killed attempt may still write or remove files.
        name = f"{_RESTORING}-{os.urandom(8).hex()}"
        new_dir, new_wal = directory.member / name, directory.wal / name
        ask_extensions(config, extensions, new_dir, new_wal, given_up, logger)
        if exists(new_wal):
            new_wal.replace(restored_wal)
            sync_path(directory.wal)
            for file in (new_dir / "member" / "snap").iterdir():
                file.replace(directory.snap / file.name)
            sync_path(directory.snap)
            if exists(new_dir / RESTORED_REVISION):  # an extension may create its data in another way
                (new_dir / RESTORED_REVISION).replace(directory.path / RESTORED_REVISION)
            (new_dir / "member" / "db").replace(directory.db)
            sync_path(directory.member)
    if exists(restored_wal):  # last, because the log decides whether there is data; also after a crash right before
        # Newest first: a log without its beginning is refused, but one without its end would be used.
        for segment in reversed(files_in(restored_wal, "*.wal")):
            segment.replace(directory.wal / segment.name)
            sync_path(directory.wal)
        _remove_attempts(directory)


def _remove_attempts(directory: DataDirectory) -> None:
    for parent in (directory.member, directory.wal):
        for folder in (parent / _RESTORING, *files_in(parent, _ATTEMPT)):
            shutil.rmtree(folder, ignore_errors=True)


def ask_extensions(
    config: Config,
    extensions: Sequence[Extension],
    new_dir: Path,
    new_wal: Path,
    given_up: Callable[[], bool],
    logger: structlog.stdlib.BoundLogger,
    backups_elsewhere: Sequence[str] = (),
) -> None:
    """Let one of the *extensions* restore data to *new_dir* and *new_wal*. Raises BootstrapError and Cancelled."""
    from actcd.actors.extensions.founding import EmptyStartRefused, Founding, FoundingRefused  # rarely needed

    clustering = config.clustering
    members = ",".join(f"{each.name}={url}" for each in clustering.initial_cluster for url in each.peer_urls)
    flags = (
        f"--name={config.member.name}",
        f"--initial-cluster={members}",
        f"--initial-cluster-token={clustering.initial_cluster_token}",
        f"--initial-advertise-peer-urls={','.join(map(str, clustering.initial_advertise_peer_urls))}",
    )
    folders = Path(config.member.data_dir), new_dir, new_wal
    founding = Founding(len(clustering.initial_cluster), flags, *folders, given_up, logger, bool(config.seats.members))
    names = [each.name for each in clustering.initial_cluster]
    founding = founding._replace(member_names=names, backups_elsewhere=backups_elsewhere)
    objections = []
    for each in extensions:
        try:
            each.make.before_founding(each.options, founding)
        except EmptyStartRefused as refused:
            objections.append(str(refused))
        except FoundingRefused as refused:
            if given_up():
                raise Cancelled from refused
            raise BootstrapError(str(refused)) from refused
        if exists(new_wal):
            return
    if objections:
        raise BootstrapError(objections[0])


def find_predecessor(
    extensions: Sequence[Extension],
    cluster_ids: Sequence[int],
    given_up: Callable[[], bool],
    warn: Callable[[str], object],
) -> Predecessor | None:
    """Return the first predecessor that an extension finds, or None. Raises Cancelled.

    An unreadable backup only causes a warning, so that it does not prevent a recovery.
    """
    from actcd.actors.extensions.founding import FoundingRefused  # only needed with extensions

    for each in extensions:
        try:
            if found := each.make.predecessor(each.options, cluster_ids, given_up):
                return found
        except FoundingRefused as refused:
            if given_up():
                raise Cancelled from refused
            warn(str(refused))
    return None
