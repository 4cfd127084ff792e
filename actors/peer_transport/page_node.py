"""Gets from other actors what the pages of the peer listeners need. Knows nothing of connections or HTTP."""

from __future__ import annotations

from typing import TYPE_CHECKING, assert_never, final, override

from actcd.actors.current_members import CurrentMembers
from actcd.actors.messages.apply import ReportApplied
from actcd.actors.messages.common import MembershipUpdate, Tick
from actcd.actors.messages.lease import AppliedIndex, KeepAlive, TimeToLive
from actcd.actors.messages.membership import PromoteMember
from actcd.actors.messages.peer_transport import (
    PeerTransportMessage,
    SetPromotionHandler,
)
from actcd.actors.messages.serve import KeepAliveResults, ReadIndexResult
from actcd.actors.messages.state_questions import CurrentCluster, HashSource, LeaseKeys
from actcd.actors.read_index import ReadIndexQueue
from actcd.actors.runtime.address import Delivery
from actcd.actors.runtime.call_jobs import supervised_steps
from actcd.actors.runtime.scheduler import READING, UPKEEP
from actcd.core import crc32c
from actcd.core.alarms.copy_mark import peer_hash
from actcd.core.errors import Canceled, EtcdError, NotLeader
from actcd.core.mvcc.upkeep.hashing import hash_at_zero, hash_kv_steps
from actcd.net import supervision
from actcd.services.http.peer import PeerNode

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.lease import LeaseMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.alarms.corruption import PeerHash
    from actcd.core.clock import Clock
    from actcd.core.lease.deferral import Deferral
    from actcd.core.mvcc.index.sorted_keys import SortedKeys
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.core.types import LeaseId, MemberId
    from actcd.net.rafthttp.headers import Identity
    from actcd.services.server import LeaseTimes

READS_MAX = 64
"""Requests of peers that wait for a leader. Older ones get no response."""


@final
class PageNode(PeerNode):
    """The member, as services/http/peer.py sees it. Belongs to the actor at *reply_to*, which passes replies on."""

    def __init__(
        self,
        reply_to: Address[PeerTransportMessage | AppliedIndex],
        replies: PendingReplies,
        *,
        identity: Identity,
        apply: Address[ApplyMessage],
        raft: Address[RaftMessage],
        lease: Address[LeaseMessage],
        scheduler: Scheduler,
        clock: Clock,
        is_restored: bool,
    ) -> None:
        self.cluster = MembershipUpdate((), (), "")
        """The applied membership, which the actor keeps up to date."""
        self._reply_to = reply_to
        self._replies = replies
        self._identity = identity
        self._is_restored = is_restored
        self._lease = lease
        self._scheduler = scheduler
        self._clock = clock
        self._membership: Address[PromoteMember] | None = None
        self._current = CurrentMembers(raft, replies, clock)
        query: Delivery[ReportApplied] = Delivery(apply, ReportApplied(reply_to))
        self._reads: ReadIndexQueue[Callable[[], None]] = ReadIndexQueue(raft, reply_to, query)

    def handle(self, message: Tick | ReadIndexResult | AppliedIndex | KeepAliveResults | SetPromotionHandler) -> None:
        match message:
            case Tick():
                self._reads.tick(message.now_s)
                self._current.tick()
            case ReadIndexResult():
                self._reads.confirm(message, self._clock.monotonic_s())
            case AppliedIndex():
                for then in self._reads.take_applied(message.index):
                    then()
            case KeepAliveResults():
                for token, ttl_s in message.answers:
                    self._replies.take(token, ttl_s)
            case SetPromotionHandler():
                self._membership = message.handler
            case _:
                assert_never(message)

    @property
    @override
    def cluster_id(self) -> int:
        return self._identity.cluster_id

    @property
    @override
    def is_restored(self) -> bool:
        return self._is_restored

    @property
    @override
    def server_version(self) -> str:
        return self._identity.server_version

    @property
    @override
    def storage_version(self) -> str:
        return self.cluster.storage_version

    @property
    @override
    def cluster_version(self) -> str:
        return self.cluster.version

    @property
    @override
    def is_downgrading(self) -> bool:
        return self.cluster.downgrade.enabled

    @override
    def members_json(self, then: Callable[[bytes], None]) -> None:
        def query() -> None:
            self._replies.query(CurrentCluster(), lambda cluster: then(cluster.to_json()))

        self._current.wait(supervision.bound(query))

    @override
    def catch_up(self, then: Callable[[], None]) -> None:
        del self._reads.next[:-READS_MAX]
        self._reads.repeat_round(self._clock.monotonic_s())  # raft has dropped it if there was no leader yet
        self._reads.add(supervision.bound(then), self._clock.monotonic_s())

    @override
    def promote(self, member: MemberId, then: Callable[[EtcdError | None], None]) -> None:
        if self._membership is None:
            then(NotLeader())
            return
        token = self._replies.expect(lambda outcome: then(outcome if isinstance(outcome, EtcdError) else None))
        self._membership.tell(PromoteMember(token, member, self._reply_to, may_forward=False))

    @override
    def renew(
        self, lease: LeaseId, deferral: Deferral | None, then: Callable[[int | Deferral | EtcdError], None]
    ) -> None:
        self._lease.tell(
            KeepAlive(((self._replies.expect(then), lease),), self._reply_to, may_forward=False, deferral=deferral)
        )

    @override
    def lease_times(
        self, lease: LeaseId, deferral: Deferral | None, then: Callable[[LeaseTimes | Deferral | EtcdError], None]
    ) -> None:
        self._lease.tell(
            TimeToLive(self._replies.expect(then), lease, self._reply_to, may_forward=False, deferral=deferral)
        )

    @override
    def lease_keys(self, lease: LeaseId, then: Callable[[SortedKeys], None]) -> None:
        self._replies.query(LeaseKeys(lease), then)

    @override
    def run(self, steps: Steps[bytes], then: Callable[[bytes], None]) -> None:
        self._run_for_page(steps, then, READING)

    def _run_for_page[T](self, steps: Steps[T], then: Callable[[T], None], priority: int) -> None:
        owner = supervision.owner()

        def end(outcome: T) -> None:
            if not isinstance(outcome, Canceled):  # else the page has failed already
                supervision.run(owner, then, outcome)

        self._scheduler.run(supervised_steps(owner, steps), end, priority)

    @override
    def hash_kv(self, revision: int, then: Callable[[PeerHash | EtcdError], None]) -> None:

        def with_view(found: tuple[View, HashKv | None]) -> None:
            view, made = found
            if made is not None:
                then(peer_hash(made, view))
            else:
                self._run_for_page(hash_at_revision(view, revision), then, UPKEEP)

        self._replies.query(HashSource(revision), with_view)


def hash_at_revision(view: View, revision: int) -> Steps[PeerHash]:
    """Return the hash of *view* at *revision* for another member.

    Members request the latest hash by its revision number. A request for 0 comes from a leader running etcd that still
    has the hash of a compaction at revision 0. It compares that hash with the response, and would mistake the latest
    hash for corruption.
    """
    made = (yield from hash_kv_steps(view, revision, crc32c.extend)) if revision else hash_at_zero(crc32c.extend)
    return peer_hash(made, view)
