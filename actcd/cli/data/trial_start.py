"""Opens a new data directory once, before the command that has made it reports success.

Restores and conversions call this while the store still has its temporary name, so that a failure leaves no result.
"""

from __future__ import annotations

import sys
from contextlib import closing
from random import Random
from typing import TYPE_CHECKING, cast

from actcd.config.schema import Config
from actcd.daemon.bootstrap.datadir import Content, DataDirectory
from actcd.files.filesystem import DISK
from actcd.storage.leveldb import open_leveldb
from actcd.wal.log import exists

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    import structlog


class _NoLog:
    """Drops the lines of all levels. Importing the member's logger would take a tenth of a small restore."""

    def __getattr__(self, _level: str) -> Callable[..., None]:
        return lambda *_message, **_fields: None


def start_on_trial(data_dir: Path, wal_dir: Path, store: Path) -> None:
    """Load *store* and the log with the code of a member's start, and close them again.

    No actor runs, and no socket is opened. As at any start, a torn end of the log is cut off. Raises BootstrapError,
    StorageError, WalError or OSError.
    """
    from actcd.daemon.bootstrap.storage import BootstrapEnv, bootstrap_storage  # the other tools start without these

    assert exists(wal_dir, DISK), "a start would create a new cluster"
    config = Config()
    config = config._replace(
        member=config.member._replace(max_snapshots=0, max_wals=0),  # no file is purged
        features=config.features._replace(max_learners=sys.maxsize),  # the member's own setting is unknown
    )
    directory = DataDirectory(data_dir, wal_dir, Content.MEMBER, -1)  # the caller keeps members away
    env = BootstrapEnv(DISK, lambda _final_path, make_room: open_leveldb(store, make_room), Random())
    started = bootstrap_storage(config, directory, env, cast("structlog.stdlib.BoundLogger", _NoLog()))
    with closing(started.wal):
        started.applier.close()
