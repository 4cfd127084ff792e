"""PublishActor: publishes a member's attributes before it serves clients.

It proposes this member's name and client URLs until they are applied. The only founder of a cluster also sets the first
cluster version. MembershipActor sets later ones, for which it requests the versions of all members.

A member whose disk accepts no entries cannot be published. It serves its earlier state. The publication
of a member that joins fails if the cluster has keys of etcd's v2 API.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, assert_never, final, override

from actcd.actors.messages.apply import LocalQuery, ObserveOutcomes
from actcd.actors.messages.common import Reply, SoftState, Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.raft import ObserveRole
from actcd.actors.messages.serve import Completed, DiskSpaceUpdate, ProposalsDropped
from actcd.actors.own_proposals import OwnProposals
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.apply.v2_keys import V2KeysExist
from actcd.core.errors import LeaderChanged, TimeoutDueToConnectionLost
from actcd.core.version import release_of
from actcd.proto.membership_pb2 import Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest
from actcd.proto.raft_internal_pb2 import InternalRaftRequest

if TYPE_CHECKING:
    from concurrent.futures import Future

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.state_questions import HasEarlierState
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.request_id import RequestIds
    from actcd.core.types import MemberId, RequestId

BootMessage = SoftState | Completed | ProposalsDropped | DiskSpaceUpdate | Reply | Tick | Collect

_LOST = (LeaderChanged, TimeoutDueToConnectionLost)
"""After these errors a publication is repeated at once. A second one does no harm."""


@final
class PublishActor(NodeActor[BootMessage]):
    """Proposes this member's name and client URLs to the cluster.

    Owns: its pending requests. Tells: RaftActor, ApplyActor. Resolves *published* and *disk_full_at_start* at most
    once. Fails when: never by itself.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        member: MemberId,
        name: str,
        client_urls: tuple[str, ...],
        server_version: str,
        is_founder: bool,
        request_ids: RequestIds,
        retry_s: float,
        clock: Clock,
        apply: Address[ApplyMessage],
        raft: Address[RaftMessage],
        published: Future[None],
        disk_full_at_start: Future[None],
        earlier_state: HasEarlierState,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*is_founder*: this member is the only founder of its cluster, whose version follows *server_version*."""
        super().__init__(dispatcher)
        self._attributes = ClusterMemberAttrSetRequest(
            member_ID=member, member_attributes=Attributes(name=name, client_urls=client_urls)
        )
        self._release = release_of(server_version)
        self._version_is_due = is_founder
        self._ids = request_ids
        self._proposals = OwnProposals(request_ids, raft, self.actor_ref, clock)
        self._retry_s = retry_s
        self._clock = clock
        self._apply = apply
        self._raft = raft
        self._published = published
        self._disk_full_at_start = disk_full_at_start
        self._earlier_state = earlier_state
        self._takes_entries = True
        self._logger = logger
        self._attempt: RequestId | None = None
        self._attempted_s = 0.0
        self._version_attempt: RequestId | None = None

    def setup(self) -> None:
        """Subscribe to the results of proposals and to the leader."""
        self._apply.tell(ObserveOutcomes(self._ids.owner, self.actor_ref))
        self._raft.tell(ObserveRole(self.actor_ref))

    @override
    def handle(self, message: BootMessage) -> None:
        match message:
            case Tick():
                if self._attempt is not None and message.now_s - self._attempted_s > self._retry_s:
                    self._publish()
                if not (self._takes_entries or self._disk_full_at_start.done()):
                    self._apply.tell(LocalQuery(0, self._earlier_state, self.actor_ref))
            case DiskSpaceUpdate():
                self._takes_entries = message.takes_entries
            case Reply():
                if message.outcome and not self._disk_full_at_start.done():
                    self._disk_full_at_start.set_result(None)
            case Completed():
                self._proposals.note(message)
                for request_id, outcome in message.outcomes:
                    self._complete(request_id, outcome)
            case SoftState():
                if message.leader and self._attempt is None:
                    self._publish()
                if not message.is_leader:
                    self._version_attempt = None  # the proposal may have been lost without a notification
                if message.is_leader and self._version_is_due and self._version_attempt is None:
                    version = ClusterVersionSetRequest(ver=self._release)
                    self._version_attempt = self._proposals.propose(InternalRaftRequest(cluster_version_set=version))
            case ProposalsDropped():
                self._proposals.note(message)
                if self._attempt in message.request_ids and isinstance(message.error, _LOST):
                    self._publish()
                if self._version_attempt in message.request_ids:
                    self._version_attempt = None
            case Collect():
                message.reply_to.tell(Collected(message.round, self._proposals.samples()))
            case _:
                assert_never(message)

    @override
    def idle_until_s(self) -> float:
        return inf if self._published.done() and self._takes_entries else -inf

    def _publish(self) -> None:
        if not self._published.done():
            self._attempted_s = self._clock.monotonic_s()
            self._attempt = self._proposals.propose(InternalRaftRequest(cluster_member_attr_set=self._attributes))

    def _complete(self, request_id: RequestId, outcome: object) -> None:
        if request_id == self._attempt and isinstance(outcome, V2KeysExist) and not self._published.done():
            self._published.set_exception(outcome)
        elif request_id == self._attempt and not self._published.done():
            self._logger.info("published local member to cluster through raft")
            self._published.set_result(None)
        elif request_id == self._version_attempt:
            self._version_is_due = False
            self._logger.info("set cluster version", cluster_version=self._release)
