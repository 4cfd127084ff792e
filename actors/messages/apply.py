"""Messages to ApplyActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, Reply, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import TokensUsed

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import AuthEvent, Completed, CompletionDeferred, Published
    from actcd.actors.messages.watch import Restored, RevisionsApplied
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.lease.lease_events import LeaseEvent
    from actcd.core.raft.messages import Entry, Snapshot
    from actcd.core.types import Index, Term


class ApplyEntries(NamedTuple):
    """Apply these committed entries. They are in order and without gaps."""

    entries: Sequence[Entry]
    term: Term
    """The current term, for response headers."""
    commit: Index
    raft: Address[RaftMessage]
    """Notified of the applied index."""


class InstallSnapshot(NamedTuple):
    """Replace the store by this snapshot from the leader. Nothing is applied until then."""

    snapshot: Snapshot
    raft: Address[RaftMessage]
    """Notified when the store has been replaced."""


class ObserveView(NamedTuple):
    """Send the current view to *observer*, now and after each batch."""

    observer: Address[Published]


class ObserveOutcomes(NamedTuple):
    """Send the results of requests whose ids contain *owner* to *waiter*, and notify it of those that take longer."""

    owner: int
    waiter: Address[Completed | CompletionDeferred]


class ObserveChanges(NamedTuple):
    """Send the changed keys to *observer* after each batch. The first message is sent now, without events."""

    observer: Address[RevisionsApplied | Restored]


class ObserveLeases(NamedTuple):
    """Send all existing leases to *observer*, then each change."""

    observer: Address[LeaseEvent]


class ObserveAuth(NamedTuple):
    """Send the rules of auth to *observer*, now and after each change."""

    observer: Address[AuthEvent]


class ObserveCluster(NamedTuple):
    """Send the members of the cluster to *observer*, now and after each change."""

    observer: Address[MembershipUpdate]


class LocalQuery(NamedTuple):
    """Run *question* on the state machine, on this actor's thread. It sends the response by itself.

    For rare queries that a view cannot answer (keys of a lease, members). It must not change anything. It may run
    between the steps of an entry, which only the store's view and its revision hide.
    """

    question: Callable[[Applier], None]


class Defragment(NamedTuple):
    """Return free space of the store to the file system in the background, then reply."""

    token: int
    reply_to: Address[Reply]


Subscription = ObserveView | ObserveOutcomes | ObserveChanges | ObserveLeases | ObserveCluster | ObserveAuth

ApplyMessage = (
    ApplyEntries | InstallSnapshot | Subscription | LocalQuery | Defragment | Reply | TokensUsed | Tick | Collect
)
