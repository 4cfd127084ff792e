"""Reads the raft log of a stopped member, from the snapshot at which its server would start.  No file is changed."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.raft.messages import Snapshot, SnapshotMetadata
from actcd.core.version import STORAGE_VERSION
from actcd.files.filesystem import DISK
from actcd.storage.bbolt.reader import BoltFile, HashCheck
from actcd.wal.log import snapshot_records
from actcd.wal.recovery import read_log, read_log_after
from actcd.wal.replay import expect_no_hole
from actcd.wal.snapshots import Snapshotter

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from actcd.core.raft.messages import Entry
    from actcd.wal.codec import Metadata
    from actcd.wal.replay import Replay


class MemberLog(NamedTuple):
    """The contents of the log, and the latest raft snapshot."""

    metadata: Metadata
    snapshot: Snapshot | None
    """Its data is empty if it has no file."""
    first_index: int
    """Index before the first entry."""
    entries: Sequence[Entry]


def member_log(wal_dir: Path, snap_dir: Path) -> MemberLog:
    """Read the log from the latest snapshot file, like actcd and etcd up to 3.6.  Raises WalError or OSError."""
    return _checked(wal_dir, *read_log(wal_dir, DISK, Snapshotter(snap_dir, DISK, 0)))


def etcd_log(wal_dir: Path, snap_dir: Path, bbolt: Path) -> MemberLog:
    """Read the log of an etcd whose store is *bbolt*.  Raises BoltError, WalError or OSError.

    etcd 3.8 writes no snapshot files, and starts from the log's last record of a snapshot.  That is right for any store
    with a storage version.  An older one needs the file, which alone has its members and its keys of the v2 API.
    """
    last = max(snapshot_records(wal_dir, DISK), key=lambda record: record.index, default=None)
    if last is None or last.conf_state is None or not last.index:
        return member_log(wal_dir, snap_dir)
    start = last.index, last.term
    if Snapshotter(snap_dir, DISK, 0).newest({start}) is not None or not _has_storage_version(bbolt):
        return member_log(wal_dir, snap_dir)
    snapshot = Snapshot(SnapshotMetadata(last.conf_state, *start))
    return _checked(wal_dir, snapshot, read_log_after(start, wal_dir, DISK))


def _has_storage_version(bbolt: Path) -> bool:
    with BoltFile(bbolt, hash_check=HashCheck.SKIPPED) as file:
        return STORAGE_VERSION in dict(file.items(b"meta"))


def _checked(wal_dir: Path, snapshot: Snapshot | None, replay: Replay) -> MemberLog:
    first_index = snapshot.metadata.index if snapshot else 0
    expect_no_hole(wal_dir, replay, first_index + len(replay.entries))
    return MemberLog(replay.metadata, snapshot, first_index, replay.entries)
