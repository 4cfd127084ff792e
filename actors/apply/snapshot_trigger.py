"""Decides when to save a raft snapshot, which allows the log to be truncated, and shortens the next start."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.wal import SaveSnapshot
from actcd.core.raft.messages import data_size
from actcd.core.types import Index
from actcd.files.errors import finds_space

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.apply import EmptyStoreLog
    from actcd.actors.messages.wal import WalMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.raft.messages import Entry, Snapshot

UNSAVED_BYTES_MAX = 32 << 20
"""A snapshot is also due when the entries since the last one exceed this size, because a start has to read all of
them."""


class SnapshotPolicy(NamedTuple):
    """Parameters of raft snapshots."""

    entries_max: int
    """Number of applied entries between two snapshots."""
    last_index: Index
    """Index of the latest snapshot."""
    unsaved_bytes: int
    """Size of the entries after it that were applied before the start."""


class SnapshotTrigger:
    """Requests a snapshot from WalActor when enough entries have been applied. Belongs to ApplyActor."""

    def __init__(
        self,
        applier: Applier,
        policy: SnapshotPolicy,
        owner: Address[EmptyStoreLog],
        wal: Address[WalMessage],
        worker: Address[Work],
        replies: PendingReplies,
        discard_received: Callable[[Index], None],
        sync: Callable[[Callable[[], None]], None],
    ) -> None:
        """*sync* makes everything applied durable, then calls its argument.

        *discard_received* deletes received snapshots up to an index that the store has durably reached.
        """
        self._applier = applier
        self._entries_max = policy.entries_max
        self._owner = owner
        self._wal = wal
        self._worker = worker
        self._replies = replies
        self._discard_received = discard_received
        self._sync = sync
        self.last_index = policy.last_index
        """Index of the latest snapshot, saved or received."""
        self._unsaved_bytes = policy.unsaved_bytes
        self._saving = False
        self._forced = False

    def applied(self, entries: Sequence[Entry], *, forced: bool = False) -> None:
        """Count *entries*, and save a snapshot if it is due or *forced*."""
        self._forced |= forced
        self._unsaved_bytes += data_size(entries)
        if self._saving:
            return
        store = self._applier.store
        is_due = store.applied_index - self.last_index >= self._entries_max
        if is_due or self._forced or self._unsaved_bytes >= UNSAVED_BYTES_MAX:
            # The log may only be truncated below the durable state of the store.
            self._saving = True
            self._forced = False
            self._unsaved_bytes = 0
            snapshot = self._applier.raft_snapshot()
            self._sync(partial(self._discard, snapshot))

    def save_early(self) -> None:
        """Save a snapshot, so that the log can delete its older segments, unless the store waits for space itself."""
        applier = self._applier
        if applier.store.applied_index > self.last_index and applier.unfinished is None and not applier.lacks_space:
            self.applied((), forced=True)

    def empty_store_log(self, message: EmptyStoreLog) -> None:
        job = partial(finds_space, self._applier.store.backend.empty_log)
        self._replies.run_in_worker(self._worker, job, lambda _: message.after.send())

    def _discard(self, snapshot: Snapshot) -> None:
        """Delete received snapshots that the store does not need any more, then save *snapshot*."""
        job = partial(discard_up_to, self._discard_received, snapshot)
        self._replies.run_in_worker(self._worker, job, self._save)

    def _save(self, snapshot: Snapshot) -> None:
        self._saving = False
        self.last_index = snapshot.metadata.index
        self._wal.tell(SaveSnapshot(snapshot, store=self._owner))
        if self._forced:
            self.applied(())


def discard_up_to(discard_received: Callable[[Index], None], snapshot: Snapshot) -> Snapshot:
    """Delete received snapshots up to the index of *snapshot*, and return it."""
    discard_received(snapshot.metadata.index)
    return snapshot
