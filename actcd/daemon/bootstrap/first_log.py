"""The first entries of a new cluster, and how an existing store becomes the state after them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.apply.conf_state import encode_conf_state
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.raft.bootstrap import bootstrap
from actcd.core.raft.messages import ConfChange, ConfChangeType, Snapshot, SnapshotMetadata
from actcd.core.types import Index
from actcd.wal.codec import encode_conf_change
from actcd.wal.log import WriteAheadLog
from actcd.wal.snapshots import Snapshotter

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from actcd.core.membership.member import Member
    from actcd.core.mvcc.backend import Backend
    from actcd.core.raft.bootstrap import Bootstrap
    from actcd.files.filesystem import FileSystem
    from actcd.wal.codec import Metadata


def first_entries(members: Iterable[Member]) -> Bootstrap:
    """Return the entries that add the initial *members*."""
    return bootstrap(
        {
            member.id: encode_conf_change(ConfChange(ConfChangeType.ADD_NODE, member.id, context=member.to_json()))
            for member in members
        }
    )


def membership_changes(
    backend: Backend, members: list[Member], start: Bootstrap
) -> Iterator[tuple[bytes, bytes | None]]:
    """Yield the changes that adapt the store to the new cluster, as of the last of the first entries in its log."""
    for bucket in (Bucket.MEMBERS, Bucket.MEMBERS_REMOVED):
        prefix = bucket.prefix
        for key in backend.scan_keys(prefix, bytes((prefix[0] + 1,))):
            yield key, None
    for member in members:
        yield Bucket.MEMBERS.prefix + member.hex_id.encode(), member.to_json()
    last = start.entries[-1]
    yield Bucket.META.prefix + b"confState", encode_conf_state(start.conf_state)
    yield Bucket.META.prefix + b"consistent_index", last.index.to_bytes(8, "big")
    yield Bucket.META.prefix + b"term", last.term.to_bytes(8, "big")


def write_log(wal_dir: Path, snap_dir: Path, fs: FileSystem, metadata: Metadata, start: Bootstrap, data: bytes) -> None:
    """Create the log for a store that `membership_changes` has adapted.

    The log has a snapshot with *data*, so that joining members receive the store.
    """
    last = start.entries[-1]
    snapshot = Snapshot(SnapshotMetadata(start.conf_state, Index(last.index), last.term), data)
    Snapshotter(snap_dir, fs, 0).save(snapshot)
    wal = WriteAheadLog.create(wal_dir, fs, metadata, entries=start.entries, hard_state=start.hard_state)
    try:
        wal.append((), None, snapshot)
        wal.sync()
    finally:
        wal.close()
