"""Messages to DiskSpaceActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect
from actcd.core.raft import growth

if TYPE_CHECKING:
    from actcd.actors.messages.serve import DiskSpaceUpdate
    from actcd.actors.runtime.address import Address


class ObserveDiskSpace(NamedTuple):
    """Send the available disk space to *observer*, now and after each change."""

    observer: Address[DiskSpaceUpdate]
    writes: bool = True
    """Whether the observer accepts writes. The available space is divided among such observers."""


class DiskFullUpdate(NamedTuple):
    """From WalActor: an append or sync failed on a full disk, or has succeeded after that."""

    full: bool


class UnappliedEntries(NamedTuple):
    """From the raft core: the total size of entries in the log's memory that are not in the store yet."""

    size_bytes: int
    alone: bool
    """Whether there are no other members that could send entries."""
    majority_growth_room: int = growth.BOUNDLESS
    """See core/raft/growth.py."""


class StoreSizeUpdate(NamedTuple):
    """From the applied state: the sizes of the store."""

    data_bytes: int
    """The size that the quota limits."""
    files_bytes: int
    needed_bytes: int
    """The free space that the member needs (core/alarms/needed_space.py)."""
    emptying_bytes: int
    """The part of that space without which no puts are accepted."""
    rewriting_bytes: int = 0
    """The part of the files that may currently be rewritten."""
    lacks_space: bool = False
    """Whether the disk has no space for the store's changes."""


SpaceMessage = ObserveDiskSpace | StoreSizeUpdate | DiskFullUpdate | UnappliedEntries | Reply | Tick | Collect
