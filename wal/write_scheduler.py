"""The order of writes to the raft log, which makes recovery possible after a crash at any time.

This module only makes decisions, and WalActor performs the writes. A write is a `WriteBatch`. Batches are written
and synced one at a time:

    idle --next_write--> writing --written-------> idle
                                 --write_refused-> full, and the batch is the next one again --room--> idle

A snapshot goes through these states. Files are written one at a time, in the order of the requests:

    requested --next_file--> saving --file_saved---> saved --next_write--> recording --written-------> recorded
                                    --file_refused-> requested                       --write_refused-> saved

Guarantees:

- The log records a snapshot only after its file is durable, and together with a hard state that commits it. So each
  recorded snapshot is usable for recovery.
- Older segments and files are deleted only after `written`, when the record of the newer snapshot is durable.
- A snapshot from the leader replaces entries, so it starts a new batch. Everything staged before is written before its
  record, and everything staged later waits for its file. The store is replaced only after that (`WriteBatch.after`).
- A snapshot of this member's own store delays nothing. Its record is added to the next write, unless a snapshot from
  the leader has arrived by then.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Protocol

from actcd.core.raft.messages import data_size
from actcd.core.types import Index

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from actcd.core.raft.messages import Entry, HardState, Snapshot


class DeferredSend(Protocol):
    """An action that must wait until a write is durable."""

    def send(self) -> None:
        """Perform the action: the write is synced."""


class WriteBatch:
    """One write: the record of *snapshot*, *entries* and *hard_state*, in this order. *after* waits for its sync."""

    __slots__ = ("after", "entries", "hard_state", "must_sync", "size_bytes", "snapshot")

    def __init__(self) -> None:
        self.snapshot: Snapshot | None = None
        self.entries: list[Entry] = []
        self.hard_state: HardState | None = None
        self.after: list[DeferredSend] = []
        self.must_sync = False
        """False if only the commit index has changed, which can be determined again after a crash."""
        self.size_bytes = 0

    @property
    def empty(self) -> bool:
        """Whether there is nothing to write and no action is waiting."""
        return not (self.entries or self.hard_state or self.after or self.snapshot)


class WriteScheduler:
    """The batches and snapshots that wait to be written. Each method is a transition or returns a part of the state."""

    def __init__(self, hard_state: HardState) -> None:
        """*hard_state* is the last one in the log."""
        self._hard_state = hard_state
        self._staged: deque[WriteBatch] = deque([WriteBatch()])
        """The batches that wait to be written. There is always one, because new entries are added to the last."""
        self._writing: WriteBatch | None = None
        self._files: deque[Snapshot] = deque()
        """Requested snapshots. While *saving*, the file of the first one is being written."""
        self._saving = False
        self._no_room_for_file = False
        self._saved: Snapshot | None = None
        """A saved snapshot of this member's store that is not recorded in the log yet."""
        self._restored = Index(0)
        """Index of the last snapshot from the leader."""
        self._full = False

    @property
    def idle(self) -> bool:
        """Whether all staged batches have been written."""
        return self._writing is None and len(self._staged) == 1 and self._staged[0].empty

    @property
    def has_files(self) -> bool:
        """Whether the file of a snapshot is not saved yet."""
        return bool(self._files)

    @property
    def writing(self) -> bool:
        """Whether a write is in progress."""
        return self._writing is not None

    def stage(
        self, entries: Sequence[Entry], hard_state: HardState | None, after: Iterable[DeferredSend], *, must_sync: bool
    ) -> int:
        """Add data to the last batch, and return the batch's size in bytes."""
        batch = self._staged[-1]
        batch.entries.extend(entries)
        batch.hard_state = hard_state or batch.hard_state
        batch.after.extend(after)
        batch.must_sync = batch.must_sync or must_sync
        batch.size_bytes += data_size(entries)
        return batch.size_bytes

    def save(self, snapshot: Snapshot, *, installs: bool) -> None:
        """Request a snapshot to be saved and recorded. *installs*: it comes from the leader and replaces the store."""
        self._files.append(snapshot)
        if installs:
            self._restored = snapshot.metadata.index
            self._saved = None
            if not self._staged[-1].empty:
                self._staged.append(WriteBatch())
            self._staged[-1].snapshot = snapshot

    def next_file(self) -> Snapshot | None:
        """Return the snapshot whose file is to be written next, or None if there is none or one is being written."""
        if self._saving or self._no_room_for_file or not self._files:
            return None
        self._saving = True
        return self._files[0]

    def file_saved(self) -> None:
        """Report that the current file is durable."""
        assert self._saving
        self._saving = False
        snapshot = self._files.popleft()
        if snapshot.metadata.index > self._restored:
            self._saved = snapshot

    def file_refused(self) -> None:
        """Report that the disk was too full for the current file. It will be the next one again."""
        self._saving = False
        self._no_room_for_file = True

    def next_write(self) -> WriteBatch | None:
        """Return the next batch to write and sync, or None."""
        if self._writing is not None or self._full:
            return None
        batch = self._staged[0]
        if (self._saved is not None or batch.snapshot is not None) and not self._take_record(batch):
            return None
        if batch.empty:
            return None
        if len(self._staged) == 1:
            self._staged[0] = WriteBatch()
        else:
            self._staged.popleft()
        if batch.hard_state is not None:
            self._hard_state = batch.hard_state
        self._writing = batch
        return batch

    def written(self) -> WriteBatch:
        """Report that the current write is durable, and return its batch."""
        batch, self._writing = self._writing, None
        assert batch is not None
        return batch

    def write_refused(self) -> None:
        """Report that the disk was too full for the current write. It will be the next one again."""
        self._staged.appendleft(self.written())
        self._full = True

    def room(self) -> None:
        """Report that there may be disk space again."""
        self._full = self._no_room_for_file = False

    def _take_record(self, batch: WriteBatch) -> bool:
        """Add the record of a snapshot to *batch*. Return False if the batch has to wait for the snapshot's file."""
        state = batch.hard_state or self._hard_state
        snapshot = batch.snapshot or self._saved
        assert snapshot is not None
        if snapshot in self._files or snapshot.metadata.index > state.commit:
            return batch.snapshot is None
        batch.snapshot = snapshot
        batch.hard_state = state
        batch.must_sync = True
        if snapshot is self._saved:
            self._saved = None
        return True
