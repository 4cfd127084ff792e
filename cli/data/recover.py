"""Makes a snapshot from the data of a member which has lost its majority.

The member's own files are only read. All entries of its log count, because it cannot know which were acknowledged.
"""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import structlog

from actcd.daemon.bootstrap.datadir import take
from actcd.daemon.bootstrap.storage import BootstrapEnv, bootstrap_storage
from actcd.daemon.seats.folder import SeatFolder
from actcd.files.filesystem import UnsyncedFileSystem
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.config.schema import Config


def save_whole_log(config: Config, folder: SeatFolder, path: Path) -> int:
    """Create the snapshot *path*, and return the cluster's id. The caller holds the lock. Raises a start's errors."""
    copy = SeatFolder(path.with_name("copy"))
    for source, target in (
        (folder.wal, copy.wal),
        (folder.snap, copy.snap),
        (folder.member / "db", copy.member / "db"),
    ):
        _copy(source, target)
    cluster_id = _save_snapshot(config, copy, path)
    shutil.rmtree(copy.path)
    return cluster_id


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
