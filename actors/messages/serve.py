"""Messages to ServeActor and to other actors that propose or read."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, SoftState, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.usage import ListenerUpdate
from actcd.core.raft import growth

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.auth.rules import AuthRules
    from actcd.core.auth.tokens import TokenEvent
    from actcd.core.errors import EtcdError
    from actcd.core.lease.deferral import Deferral
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.frames import Frame
    from actcd.core.raft.lag import LagLevel
    from actcd.core.types import Index, RequestId, Term
    from actcd.services.extension_routes import ExtensionRoutes


class Completed(NamedTuple):
    """From ApplyActor: the results of requests.

    Ids without a pending request are ignored, because the caller has left.
    """

    outcomes: Sequence[tuple[RequestId, bytes | EtcdError]]


class CompletionDeferred(NamedTuple):
    """From ApplyActor: these requests are applied, and Completed follows when their background work is done.

    They do not time out.
    """

    request_ids: Sequence[RequestId]


class ProposalsDropped(NamedTuple):
    """From RaftActor: these requests will get no result, all for the same reason.

    After LeaderChanged they can be proposed again. After TimeoutDueToConnectionLost their outcome is unknown.
    """

    request_ids: Sequence[RequestId]
    error: EtcdError


class LagUpdate(NamedTuple):
    """From RaftActor: how well this member keeps up with its cluster (core/raft/lag.py)."""

    level: LagLevel
    backlog_s: float = 0.0
    """How long the oldest committed entry has waited to be applied since its sync."""


class ReadIndexResult(NamedTuple):
    """From RaftActor: the round *context* is confirmed. Its reads may be served when *index* is applied."""

    context: int
    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


class Published(NamedTuple):
    """From ApplyActor after each batch: the new view."""

    view: View
    term: Term
    commit: Index
    data_bytes: int
    """The size that the quota limits."""
    is_shrinking: bool
    """Whether a compaction is removing records."""
    unwritten_bytes: int
    """Memory of applied changes that the store has not written."""


class AuthUpdate(NamedTuple):
    """From ApplyActor: the current rules of auth, and the changes of tokens since the previous message."""

    rules: AuthRules
    tokens: Sequence[TokenEvent]


class TokensUsed(NamedTuple):
    """From a ServeActor through ApplyActor: one listener received these tokens, so all listeners renew them."""

    used_s: Mapping[str, float]
    """Times of use in monotonic seconds."""


AuthEvent = AuthUpdate | TokensUsed


class WatchFrames(NamedTuple):
    """From WatchActor: messages for this listener's streams, in order."""

    frames: Sequence[Frame]


class DiskSpaceUpdate(NamedTuple):
    """From DiskSpaceActor: the available disk space until the next measurement."""

    growth_bytes: int
    """Space for requests that make the store grow."""
    entries_bytes: int
    """Space for any other requests, including the tombstones that they cause."""
    is_waiting: bool = False
    """Whether there is no space for growth, but the store may free some soon."""

    @property
    def takes_entries(self) -> bool:
        """Whether any requests may be written."""
        return self.entries_bytes > 0

    @property
    def refuses_growth(self) -> bool:
        """Whether only requests that free space are accepted."""
        return self.growth_bytes == 0 and not self.is_waiting

    @property
    def growth_room(self) -> int:
        """See core/raft/growth.py."""
        return growth.REFUSED if self.refuses_growth else self.growth_bytes

    def within(self, growth_room: int) -> DiskSpaceUpdate:
        """Return this space with at most that room for growth."""
        if self.growth_room <= growth_room:
            return self
        return DiskSpaceUpdate(max(growth_room, 0), self.entries_bytes, growth_room == 0)


class KeepAliveResults(NamedTuple):
    """From LeaseActor: the results of lease renewals, in the order of the requests."""

    answers: Sequence[tuple[int, int | Deferral | EtcdError]]
    """Pairs of the requester's token and the granted TTL in seconds, 0 if the lease does not exist."""


class FromExtensions(NamedTuple):
    """From ExtensionSupervisor."""

    content: Any
    """A ListenerMessage of extension.py, which only a member with extensions loads."""


class SetExtensions(NamedTuple):
    """The member's extensions are configured, or have changed."""

    supervisor: Address[Any]
    additions: ExtensionRoutes


class Drain(NamedTuple):
    """Stop accepting connections, wait up to *timeout_s* for pending calls, fail the rest, then send *after*."""

    timeout_s: float
    after: AnyDelivery


class StartServing(NamedTuple):
    """The member is ready: start to serve clients."""

    is_early: bool = False
    """Whether the member is not ready yet, and the listener answers probes. A second message follows."""


ServeMessage = (
    Completed
    | CompletionDeferred
    | ProposalsDropped
    | LagUpdate
    | ReadIndexResult
    | Published
    | WatchFrames
    | DiskSpaceUpdate
    | KeepAliveResults
    | Reply
    | AuthEvent
    | SoftState
    | MembershipUpdate
    | PeerActivityUpdate
    | Tick
    | FromExtensions
    | SetExtensions
    | StartServing
    | Drain
    | ListenerUpdate
    | Collect
)
