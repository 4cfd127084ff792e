"""Asks the extensions before a member founds an empty cluster, and moves data that one of them restores into place."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

from actcd.daemon.bootstrap.storage import BootstrapError
from actcd.daemon.discovery.cancellation import Cancelled
from actcd.files.datasync import sync_path

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.config.schema import Config
    from actcd.daemon.bootstrap.datadir import DataDirectory
    from actcd.daemon.wiring.extension_loader import Extension


def consult_extensions(
    config: Config,
    directory: DataDirectory,
    extensions: Sequence[Extension],
    given_up: Callable[[], bool],
    logger: structlog.stdlib.BoundLogger,
) -> None:
    """Call this for a member that has no log, and has found no running cluster. Raises BootstrapError and Cancelled."""
    clustering = config.clustering
    if not extensions or clustering.initial_cluster_state == "existing":
        return
    from actcd.actors.extensions.founding import Founding, FoundingRefused  # only needed with extensions

    # Each new folder is on the file system of its destination, which may be a mount point.
    new_dir, new_wal = directory.member / "restoring", directory.wal / "restoring"
    if not directory.db.exists():
        for folder in (new_dir, new_wal):  # left by an interrupted attempt
            shutil.rmtree(folder, ignore_errors=True)
        members = ",".join(f"{each.name}={url}" for each in clustering.initial_cluster for url in each.peer_urls)
        flags = (
            f"--name={config.member.name}",
            f"--initial-cluster={members}",
            f"--initial-cluster-token={clustering.initial_cluster_token}",
            f"--initial-advertise-peer-urls={','.join(map(str, clustering.initial_advertise_peer_urls))}",
        )
        founding = Founding(len(clustering.initial_cluster), flags, directory.path, new_dir, new_wal, given_up, logger)
        try:
            for each in extensions:
                if not new_wal.exists():
                    each.make.before_founding(each.options, founding)
        except FoundingRefused as refused:
            if given_up():
                raise Cancelled from refused
            raise BootstrapError(str(refused)) from refused
        if new_wal.exists():
            for file in (new_dir / "member" / "snap").iterdir():
                file.replace(directory.snap / file.name)
            sync_path(directory.snap)
            (new_dir / "member" / "db").replace(directory.db)
            sync_path(directory.member)
    if new_wal.exists():  # last, because the log decides whether there is data; also after a crash right before this
        # Newest first: a log without its beginning is refused, but one without its end would be used.
        for segment in sorted(new_wal.glob("*.wal"), reverse=True):
            segment.replace(directory.wal / segment.name)
            sync_path(directory.wal)
        for folder in (new_dir, new_wal):
            shutil.rmtree(folder, ignore_errors=True)
