"""Open the log after a restart: find the latest usable snapshot, and read the entries after it.

Everything that is returned is durable, so new entries can be acknowledged after it. wal/write_scheduler.py explains
what each file means for recovery; docs/internals/wal-format.md has the rules.
"""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.types import Index, Term
from actcd.wal.errors import SnapshotNotFound, WalCorrupt
from actcd.wal.log import WriteAheadLog, valid_snapshots
from actcd.wal.segment import SEGMENT_SIZE_BYTES

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.core.raft.messages import Snapshot
    from actcd.files.filesystem import FileSystem
    from actcd.wal.replay import Replay
    from actcd.wal.snapshots import Snapshotter


class Recovered(NamedTuple):
    """An open log, its contents after *start*, and the snapshot at *start*, if any."""

    log: WriteAheadLog
    replay: Replay
    start: tuple[Index, Term]
    snapshot: Snapshot | None


def recover(
    folder: Path,
    fs: FileSystem,
    snapshots: Snapshotter,
    *,
    segment_size_bytes: int = SEGMENT_SIZE_BYTES,
    max_wals: int = 0,
    check: Callable[[Index, Index], None] = lambda _start, _last: None,
) -> Recovered:
    """Open the log in *folder* at the latest snapshot. Raises the errors of `WriteAheadLog.open`.

    Before any file is changed, *check* is called with the index of the snapshot and that of the last entry.
    """

    def open_at(snapshot: Snapshot | None, *, if_committed: bool = False) -> Recovered:
        start = (Index(0), Term(0)) if snapshot is None else (snapshot.metadata.index, snapshot.metadata.term)
        log, replay = WriteAheadLog.open(
            folder,
            fs,
            start,
            if_committed=if_committed,
            segment_size_bytes=segment_size_bytes,
            max_wals=max_wals,
            check=lambda replay: check(start[0], replay.entries[-1].index if replay.entries else start[0]),
        )
        return Recovered(log, replay, start, snapshot)

    try:
        # The latest file is usually valid. Finding that out beforehand would read the segments twice.
        recovered = open_at(snapshots.newest(), if_committed=True)
    except (SnapshotNotFound, WalCorrupt):
        recovered = open_at(snapshots.newest(valid_snapshots(folder, fs)))
    with ExitStack() as opened:
        opened.callback(recovered.log.close)
        snapshots.set_damaged_aside()
        snapshots.forget_after(*recovered.start)
        opened.pop_all()
    return recovered
