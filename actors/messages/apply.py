"""Messages to ApplyActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, Reply, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import TokensUsed

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.common import Barrier, Question
    from actcd.actors.messages.disk_space import StoreSizeUpdate
    from actcd.actors.messages.lease import AppliedIndex
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import AuthEvent, Completed, CompletionDeferred, Published
    from actcd.actors.messages.usage import StoreFull
    from actcd.actors.messages.watch import Restored, RevisionsApplied
    from actcd.actors.runtime.address import Address, AnyDelivery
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

    observer: Address[Published | Barrier]


class ObserveOutcomes(NamedTuple):
    """Send the results of requests whose ids contain *owner* to *waiter*."""

    owner: int
    waiter: Address[Completed]
    on_deferred: Address[CompletionDeferred] | None = None
    """Receives the ids of requests whose results wait for background work."""


class ObserveChanges(NamedTuple):
    """Send the changed keys to *observer* after each batch. The first message is sent now, without events."""

    observer: Address[RevisionsApplied | Restored | Barrier]


class IgnoreChanges(NamedTuple):
    """End ObserveChanges."""

    observer: Address[RevisionsApplied | Restored | Barrier]


class ObserveFullStore(NamedTuple):
    """Notify *observer* when a NOSPACE alarm is raised while there is none."""

    observer: Address[StoreFull]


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
    """Reply with the answer to *question*, which is one of state_questions.py."""

    token: int
    question: Question[Applier, object]
    reply_to: Address[Reply]


class ReportApplied(NamedTuple):
    """Send the applied index to *reply_to*, after all messages that result from the entries up to it."""

    reply_to: Address[AppliedIndex]


class ReportStoreSize(NamedTuple):
    """Send the size of the store to *reply_to*. Unless space *is_scarce*, send it again at each tick after a change."""

    reply_to: Address[StoreSizeUpdate]
    is_scarce: bool
    """Whether the disk has little space. The files are then measured now, because fast writes fill it in a second."""
    excess_bytes: int
    """The free space beyond the amount at which puts stop."""


class HurryRemoval:
    """A write waits for the space of a running compaction, which therefore makes no more pauses."""


class MarkForRebuild(NamedTuple):
    """Mark the store durably, so that the next start derives its rows from the records again. Then reply."""

    token: int
    reply_to: Address[Reply]


class ConfirmCopy(NamedTuple):
    """Remove the store's COPY_MARK, unless a later snapshot has replaced this *mark*."""

    mark: bytes


class EmptyStoreLog(NamedTuple):
    """Call Backend.empty_log in the background, then send *after*."""

    after: AnyDelivery


class Defragment(NamedTuple):
    """Return free space of the store to the file system in the background, then reply."""

    token: int
    reply_to: Address[Reply]


Subscription = (
    ObserveView
    | ObserveOutcomes
    | ObserveChanges
    | ObserveLeases
    | ObserveCluster
    | ObserveAuth
    | IgnoreChanges
    | ObserveFullStore
)

ApplyMessage = (
    ApplyEntries
    | InstallSnapshot
    | Subscription
    | LocalQuery
    | ReportApplied
    | ReportStoreSize
    | HurryRemoval
    | MarkForRebuild
    | ConfirmCopy
    | EmptyStoreLog
    | Defragment
    | Reply
    | TokensUsed
    | Tick
    | Collect
)
