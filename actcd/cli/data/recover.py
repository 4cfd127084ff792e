"""Makes a snapshot from the data directory of a stopped member, whose files are only read.

All entries of its log count, because it cannot know which were acknowledged. An entry that cannot be applied ends the
snapshot: later ones may depend on it, so none is skipped.
"""

from __future__ import annotations

import hashlib
import shlex
import shutil
import sys
from collections import Counter
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Final, NamedTuple

import structlog

from actcd.cli.tools.offline import Kind, NotUsable, Place, lock_store
from actcd.cli.tools.requests import request_name
from actcd.config.schema import Config
from actcd.core.printable import printable
from actcd.core.seats.report import State
from actcd.daemon.bootstrap.datadir import take
from actcd.daemon.bootstrap.storage import BootstrapEnv, BootstrapError, bootstrap_storage
from actcd.daemon.seats.folder import SeatFolder
from actcd.files.filesystem import UnsyncedFileSystem
from actcd.files.replace import put_in_place
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.schema import StorageError
from actcd.wal.errors import WalError
from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.core.raft.messages import Entry

_LOCK_TIMEOUT_S: Final = 2.0


class Saved(NamedTuple):
    cluster_id: int
    revision: int
    last_index: int
    """The last entry whose effect the snapshot has."""
    lacking: Sequence[Entry]
    fault: str = ""
    """Why the first of those cannot be applied."""


class _Unappliable(Exception):
    def __init__(self, index: int, cause: Exception) -> None:
        super().__init__(printable(f"{type(cause).__name__}: {cause}"))
        self.index = index


def save_stopped(folder: SeatFolder, path: Path, config: Config | None = None, end_index: int = 0) -> Saved:
    """Check and lock *folder*, and call `save_whole_log`."""
    if (etcds := folder.snap / "db").is_file():
        raise NotUsable(f"{folder.path} is etcd's: restore its file {etcds} with --skip-hash-check")
    if not (folder.member / "db").is_dir():
        raise NotUsable(f"{folder.path} is not a data directory: it has no member/db")
    if not any(folder.wal.glob("*.wal")):
        raise NotUsable(f"{folder.wal} has no log. If it is elsewhere, use `actcd snapshot save` with --wal-dir")
    with ExitStack() as locked:
        try:
            locked.enter_context(lock_store(Place(Kind.LEVELDB, folder.member / "db", folder.path), _LOCK_TIMEOUT_S))
        except NotUsable as error:
            raise NotUsable(f"{folder.path} is in use: stop its member first") from error
        return save_whole_log(config or Config(), folder, path, end_index)


def save_whole_log(config: Config, folder: SeatFolder, path: Path, end_index: int = 0) -> Saved:
    """Create the snapshot *path*, with the entries before *end_index* unless that is 0.

    The caller holds the lock. Raises NotUsable and OSError.
    """
    config = Config(member=config.member, features=config.features._replace(max_learners=sys.maxsize))
    fault = ""
    while True:
        with TemporaryDirectory(prefix=f".{path.name}-", dir=path.parent) as work:
            copy, new = SeatFolder(Path(work, "copy")), Path(work, "snapshot")
            _copy(folder.wal, copy.wal)
            if folder.snap.exists():
                _copy(folder.snap, copy.snap)
            _copy(folder.member / "db", copy.member / "db")
            try:
                saved = _save_copy(config, copy, new, end_index)
            except _Unappliable as error:  # it may have left a part of its changes in the copy
                end_index, fault = error.index, str(error)
                continue
            except (BootstrapError, StorageError, WalError) as error:
                text = str(error).replace(str(copy.wal), str(folder.wal))
                raise NotUsable(text.replace(str(copy.path), str(folder.path))) from error
            with new.open("r+b") as file:
                file.write(hashlib.file_digest(file, "sha256").digest())
            put_in_place(new, path)
            return saved._replace(fault=fault)


def shortcomings(saved: Saved, folder: SeatFolder) -> Iterator[str]:
    """Yield sentences on what the snapshot of *folder* lacks."""
    if damage := folder.reason_for(State.DAMAGED):
        yield f"This data was found damaged: {printable(damage)}."
    if not saved.lacking:
        return
    first, last = saved.lacking[0].index, saved.lacking[-1].index
    if saved.fault:
        yield f"Entry {first} cannot be applied: {saved.fault}."
    kinds = ", ".join(f"{count} {name}" for name, count in Counter(map(request_name, saved.lacking)).items())
    yield f"The snapshot lacks {f'entry {first}' if first == last else f'the entries {first} to {last}'}: {kinds}."
    elsewhere = [] if folder.wal == folder.member / "wal" else [f"--wal-dir={folder.wal}"]
    command = shlex.join(["actcd", "dump-log", str(folder.path), *elsewhere, f"--start-index={first}", "--values"])
    yield f"To see what it lacks, run: {command}"


def _copy(source: Path, target: Path) -> None:
    try:
        shutil.copytree(source, target, ignore=shutil.ignore_patterns(*VOLUME_NAMES, "second-names"))
    except shutil.Error as error:
        path, _, reason = error.args[0][0]
        raise OSError(f"cannot copy {path} for the recovery: {reason}") from error


def _save_copy(config: Config, copy: SeatFolder, path: Path, end_index: int) -> Saved:
    """Apply the log of *copy*, and export its store."""
    logger = structlog.wrap_logger(structlog.ReturnLogger())
    with ExitStack() as opened:
        directory = take(copy.path, copy.wal, logger, durable=False)
        opened.callback(directory.close)
        env = BootstrapEnv(UnsyncedFileSystem(), partial(open_leveldb, durable=False, on_trial=True), Random())
        booted = bootstrap_storage(config, directory, env, logger)
        log, applier, store = booted.raft.log, booted.applier, booted.applier.store
        opened.callback(booted.wal.close)
        opened.callback(store.backend.close)
        if 0 < end_index <= store.applied_index:
            raise NotUsable(
                f"the store has applied the entries up to {store.applied_index}: --end-index must be higher"
            )
        entries = log.entries(max(store.applied_index + 1, log.first), log.last + 1)
        for entry in entries:
            if entry.index == end_index:
                break
            try:
                applier.apply([entry], booted.raft.term)
            except (OSError, StorageError):  # the fault of a disk, not of the entry
                raise
            except Exception as error:
                raise _Unappliable(entry.index, error) from error
            applier.take_effects()
            applier.take_changes()
        store.flush(sync=False)
        export(store.view(), path)
        lacking = [each for each in entries if each.index > store.applied_index]
        return Saved(booted.metadata.cluster_id, store.revision, store.applied_index, lacking)
