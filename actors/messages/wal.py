"""Messages to WalActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import Tick
from actcd.actors.messages.metrics import Collect

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.apply import EmptyStoreLog
    from actcd.actors.messages.disk_space import DiskFullUpdate
    from actcd.actors.messages.raft import DiskStallUpdate
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.raft.messages import Entry, HardState, Snapshot


class Append(NamedTuple):
    """Write these entries and sync, then send *after*.

    A new commit index alone needs no sync (*must_sync* is False). It is written with the next entries.
    """

    entries: Sequence[Entry]
    hard_state: HardState | None
    after: tuple[AnyDelivery, ...]
    must_sync: bool = True


class SaveSnapshot(NamedTuple):
    """Write a raft snapshot file and its record in the log, then delete the log before it."""

    snapshot: Snapshot
    installs: bool = False
    """The snapshot is from the leader. Later entries continue from it, and are written after its record."""
    store: Address[EmptyStoreLog] | None = None
    """Empties the store's own log before a segment may be deleted."""


class ObserveStalls(NamedTuple):
    """Notify *raft* of syncs that do not return.

    If this member is *alone*, no other member could make progress, so the loop may wait briefly for short syncs.
    """

    raft: Address[DiskStallUpdate]
    alone: bool


class ObserveDiskFull(NamedTuple):
    """Notify *observer* when the disk is too full for the log, and when there is space again."""

    observer: Address[DiskFullUpdate]


class DropOldSegments(NamedTuple):
    """The disk is nearly full: delete the segments that are only kept because of `max-wals`."""


WalMessage = Append | ObserveStalls | SaveSnapshot | DropOldSegments | ObserveDiskFull | Tick | Collect
