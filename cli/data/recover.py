"""Makes the data directory of a new cluster of one from that of a member which has lost its majority.

The member's own files are only read. All entries of its log count, because it cannot know which were acknowledged.
"""

from __future__ import annotations

import secrets
import shutil
from contextlib import ExitStack
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import structlog

from actcd.cli.data.convert import give_to_owner
from actcd.cli.data.restore import RestoreOptions, restore
from actcd.daemon.bootstrap.datadir import RECOVERING, take
from actcd.daemon.bootstrap.storage import BootstrapEnv, bootstrap_storage
from actcd.daemon.seats.folder import SeatFolder
from actcd.files.datasync import sync_path
from actcd.files.filesystem import PosixFileSystem, UnsyncedFileSystem
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.cli.data.restore import Restored
    from actcd.config.schema import Config


def recover(config: Config, folder: SeatFolder, bump: int, progress: Callable[[str, int], None]) -> Restored:
    """Create `folder.recovered`, or nothing. The caller holds the lock. Raises the errors of a start and a restore."""
    work = folder.path / RECOVERING
    shutil.rmtree(work, ignore_errors=True)  # of an interrupted attempt
    try:
        copy, new = (SeatFolder(work / name, work / name / "member" / "wal") for name in ("copy", "new"))
        for source, target in (
            (folder.wal, copy.wal),
            *((folder.member / it, copy.member / it) for it in ("snap", "db")),
        ):
            _copy(source, target)
        former_id = _save_snapshot(config, copy, work / "snapshot")
        shutil.rmtree(copy.path)
        clustering = config.clustering
        options = RestoreOptions(
            work / "snapshot",
            config.member.name,
            new.path,
            new.wal,
            clustering.initial_cluster,  # only this member
            secrets.token_hex(),  # which makes the ids new
            clustering.initial_advertise_peer_urls,
            skip_hash_check=True,
            revision_bump=bump,
        )
        restored = restore(options, PosixFileSystem(), progress)
        new.mark_former(former_id)
        give_to_owner(folder.path, new.path)
        new.path.rename(folder.recovered)
        sync_path(folder.path)
    finally:
        shutil.rmtree(work, ignore_errors=True)
    return restored


def _copy(source: Path, target: Path) -> None:
    try:
        shutil.copytree(source, target, ignore=shutil.ignore_patterns(*VOLUME_NAMES, "second-names"))
    except shutil.Error as error:
        path, _, reason = error.args[0][0]
        raise OSError(f"cannot copy {path} for the recovery: {reason}") from error


def _save_snapshot(config: Config, copy: SeatFolder, path: Path) -> int:
    """Apply the whole log of *copy*, and save its store. Return the id of its cluster."""
    logger = structlog.wrap_logger(structlog.ReturnLogger())
    with ExitStack() as opened:
        directory = take(copy.path, copy.wal, logger, durable=False)
        opened.callback(directory.close)
        env = BootstrapEnv(UnsyncedFileSystem(), partial(open_leveldb, durable=False, on_trial=True), Random())
        booted = bootstrap_storage(config, directory, env, logger)
        opened.callback(booted.wal.close)
        opened.callback(booted.applier.close)
        log, store = booted.raft.log, booted.applier.store
        booted.applier.apply(log.entries(max(store.applied_index + 1, log.first), log.last + 1), booted.raft.term)
        store.flush(sync=False)
        export(store.view(), path)
        return booted.metadata.cluster_id
