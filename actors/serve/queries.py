"""Requests of one listener's services to the other actors of the member."""

from __future__ import annotations

from operator import itemgetter
from typing import TYPE_CHECKING

from actcd.actors.messages.apply import Defragment
from actcd.actors.messages.lease import KeepAlive, ListLeases, TimeToLive, Withdraw
from actcd.actors.messages.membership import ChangeMembers, MoveLeader, PromoteMember
from actcd.actors.messages.metrics import Gather
from actcd.actors.messages.raft_questions import RaftStatus
from actcd.actors.messages.state_questions import (
    ActiveAlarms,
    DataSize,
    EncodedMembers,
    HashSource,
    LeasedKeys,
    LeaseKeys,
)
from actcd.core.alarms.alarm_store import Alarm

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.actors.serve.options import ActorRefs
    from actcd.actors.serve.writes import ServerWrites
    from actcd.core.errors import EtcdError
    from actcd.core.metrics import Sample
    from actcd.core.mvcc.index.sorted_keys import SortedKeys
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.mvcc.view import View
    from actcd.core.raft.messages import ConfChange
    from actcd.core.types import LeaseId, MemberId
    from actcd.services.extension_routes import ExtensionRoutes
    from actcd.services.server import LeaseTimes, ReplyTarget


class ServerQueries:
    """Implements services.server.Queries. Belongs to the listener's thread."""

    def __init__(
        self,
        refs: ActorRefs,
        listener: Address[ServeMessage],
        member_id: MemberId,
        replies: PendingReplies,
        profiler: Address[Work],
        writes: ServerWrites,
        additions: ExtensionRoutes,
        schedule_flush: Callable[[], float],
    ) -> None:
        """*schedule_flush* calls `flush` at the end of this turn of the loop."""
        self._refs = refs
        self._listener = listener
        self._member_id = member_id
        self._replies = replies
        self._profiler = profiler
        self._writes = writes
        self.additions = additions
        self._schedule_flush = schedule_flush
        self._renewals: list[tuple[int, LeaseId]] = []

    def flush(self) -> None:
        """Send the renewals of this turn in one message."""
        if self._renewals:
            renewals, self._renewals = self._renewals, []
            self._refs.lease.tell(KeepAlive(renewals, self._listener))

    # -- leases ------------------------------------------------------------------------------------------------------

    def renew_lease(self, lease: LeaseId, then: Callable[[int | EtcdError], None]) -> int:
        token = self._replies.expect(then)
        self._renewals.append((token, lease))
        self._schedule_flush()
        return token

    def withdraw_renewals(self, tokens: Sequence[int]) -> None:
        self._refs.lease.tell(Withdraw(tokens, self._listener))

    def lease_times(self, lease: LeaseId, then: Callable[[LeaseTimes | EtcdError], None]) -> None:
        self._refs.lease.tell(TimeToLive(self._replies.expect(then), lease, self._listener))

    def lease_keys(self, lease: LeaseId, then: Callable[[SortedKeys], None]) -> None:
        self._replies.query(LeaseKeys(lease), then)

    def leased_keys(self, then: Callable[[Iterable[bytes]], None]) -> None:
        self._replies.query(LeasedKeys(), then)

    def list_leases(self, then: Callable[[dict[LeaseId, float]], None]) -> None:
        self._refs.lease.tell(ListLeases(self._replies.expect(then), self._listener))

    # -- members -----------------------------------------------------------------------------------------------------

    def members(self, then: Callable[[Sequence[bytes]], None]) -> None:
        self._replies.query(EncodedMembers(), then)

    def change_members(self, change: ConfChange, then: Callable[[Sequence[bytes] | EtcdError], None]) -> None:
        self._refs.membership.tell(ChangeMembers(self._replies.expect(then), change, self._listener))

    def promote_member(self, member: MemberId, then: Callable[[Sequence[bytes] | EtcdError], None]) -> None:
        self._refs.membership.tell(PromoteMember(self._replies.expect(then), member, self._listener))

    def move_leader(self, to: MemberId, then: Callable[[EtcdError | None], None]) -> None:
        self._refs.membership.tell(MoveLeader(self._replies.expect(then), to, self._listener))

    # -- the store ---------------------------------------------------------------------------------------------------

    def alarms(self, then: Callable[[Sequence[tuple[MemberId, int]]], None]) -> None:
        mine = ((self._member_id, int(Alarm.NOSPACE)),) if self._writes.refuses_growth else ()
        self._replies.query(ActiveAlarms(), lambda active: then(sorted({*active, *mine}, key=itemgetter(1, 0))))

    def data_size(self, then: Callable[[int], None]) -> None:
        self._replies.query(DataSize(), then)

    def hash_question(self, revision: int, then: Callable[[tuple[View, HashKv | None]], None]) -> None:
        self._replies.query(HashSource(revision), then)

    def defragment(self, then: Callable[[object], None]) -> None:
        self._refs.apply.tell(Defragment(self._replies.expect(then), self._listener))

    # -- for operators -----------------------------------------------------------------------------------------------

    def raft_status(self, then: Callable[[Mapping[str, object]], None]) -> None:
        self._replies.query_raft(self._refs.raft, RaftStatus(), then)

    @property
    def required_extensions(self) -> frozenset[str]:
        return self.additions.required

    def describe_extensions(self, then: Callable[[Sequence[Mapping[str, object]]], None]) -> None:
        self.additions.describe(then)

    def gather(self, then: Callable[[Sequence[Sample]], None]) -> None:
        self._refs.metrics.tell(Gather(self._replies.expect(then), self._listener))

    def profile(self, answer: ReplyTarget, job: Callable[[], bytes]) -> None:
        self._replies.run_for_call(self._profiler, job, answer.reply)
