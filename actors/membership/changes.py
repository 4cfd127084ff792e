"""A part of MembershipActor: additions, removals, updates and promotions of members.

A change is validated against the applied members and the current connections, proposed once, and answered when it is
applied on this member. A promotion is forwarded to the leader, because only the leader knows the learner's progress.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import Reply
from actcd.actors.messages.membership import ChangeMembers, PromoteMember
from actcd.actors.messages.raft import ProposeConfChange
from actcd.actors.messages.raft_questions import IsLearnerReady
from actcd.actors.messages.state_questions import CurrentCluster, EncodedMembers
from actcd.core.errors import EtcdError, LearnerNotReady, NotLeader, RequestTimeout, without_traceback
from actcd.core.membership.change import promote_member_change
from actcd.core.membership.strict_reconfig import HEALTHY_AFTER_S, check_strict_reconfig
from actcd.core.metrics import Sample
from actcd.core.raft.messages import ConfChange
from actcd.services.http.peer_requests import PROMOTE_PATH, promote_outcome
from actcd.wal.codec import encode_conf_change

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.membership.surroundings import Surroundings
    from actcd.actors.messages.peer_transport import PeerResponse
    from actcd.actors.runtime.address import Address
    from actcd.core.membership.cluster import Cluster
    from actcd.core.request_id import RequestIds
    from actcd.core.types import RequestId


class CountingRef:
    """An address that calls *count* with each outcome before it forwards the message."""

    def __init__(self, to: Address[Reply], count: Callable[[object], None]) -> None:
        self._to = to
        self._count = count

    def tell(self, message: Reply) -> None:
        self._count(message.outcome)
        self._to.tell(message)


class _Pending(NamedTuple):
    token: int
    change: ConfChange
    reply_to: Address[Reply]
    deadline_s: float


class MemberChanges:
    """The changes that wait for their result. With *strict*, those that would endanger the quorum are rejected."""

    def __init__(self, around: Surroundings, request_ids: RequestIds, timeout_s: float, *, strict: bool) -> None:
        self._around = around
        self._ids = request_ids
        self._timeout_s = timeout_s
        self._strict = strict
        self._pending: dict[RequestId, _Pending] = {}
        self._retries: list[Callable[[], None]] = []
        """Attempts to repeat at the next tick."""
        self._promoted_count = 0
        self._promotions_refused: Counter[str] = Counter()

    def change(self, asked: ChangeMembers) -> None:
        request_id = self._ids.make()
        change = ConfChange(asked.change.type, asked.change.node_id, request_id, asked.change.context)
        deadline_s = self._around.clock.monotonic_s() + self._timeout_s

        def with_cluster(cluster: Cluster) -> None:
            refusal = self._refusal(cluster, change)
            if refusal is not None:
                asked.reply_to.tell(Reply(asked.token, refusal))
                return
            self._pending[request_id] = _Pending(asked.token, change, asked.reply_to, deadline_s)
            self._propose(request_id)

        self._around.replies.query(CurrentCluster(), with_cluster)

    def promote(self, asked: PromoteMember) -> None:
        self._promote(asked, self._around.clock.monotonic_s() + self._timeout_s)

    def complete(self, request_id: RequestId, outcome: bytes | EtcdError) -> None:
        """Reply to the request whose change was applied."""
        pending = self._pending.pop(request_id, None)
        if pending is None:
            return
        if isinstance(outcome, EtcdError):
            pending.reply_to.tell(Reply(pending.token, outcome))
            return
        self._around.logger.info(
            "changed the members", change=pending.change.type.name.lower(), changed_id=f"{pending.change.node_id:x}"
        )
        self._around.replies.query(
            EncodedMembers(), lambda members: pending.reply_to.tell(Reply(pending.token, members))
        )

    def retry(self, request_id: RequestId) -> None:
        """Repeat a dropped proposal. The cause is temporary: there is no leader, or another change is pending."""
        if request_id in self._pending:
            self._retries.append(lambda: self._propose_again(request_id))

    @property
    def is_waiting(self) -> bool:
        return bool(self._retries or self._pending)

    def tick(self, now_s: float) -> None:
        retries, self._retries = self._retries, []
        for retry in retries:
            retry()
        for request_id in [key for key, pending in self._pending.items() if pending.deadline_s <= now_s]:
            pending = self._pending.pop(request_id)
            pending.reply_to.tell(Reply(pending.token, RequestTimeout()))

    def samples(self) -> list[Sample]:
        return [
            Sample("etcd_server_learner_promote_successes", self._promoted_count),
            *(
                Sample("etcd_server_learner_promote_failures", count, (reason,))
                for reason, count in self._promotions_refused.items()
            ),
        ]

    def _refusal(self, cluster: Cluster, change: ConfChange) -> EtcdError | None:
        """Return the reason to reject *change*, or None."""
        around = self._around
        now_s, since_s = around.clock.monotonic_s(), around.activity.since_s
        steady = [member for member, since in since_s.items() if now_s - since >= HEALTHY_AFTER_S]
        try:
            cluster.validate(change)
            if self._strict:
                check_strict_reconfig(cluster, change, local=around.local, connected=since_s.keys(), steady=steady)
        except EtcdError as error:
            return without_traceback(error)
        return None

    def _propose(self, request_id: RequestId) -> None:
        pending = self._pending.get(request_id)
        if pending is not None:
            data = encode_conf_change(pending.change)
            self._around.raft.tell(ProposeConfChange(request_id, data, self._around.me))

    def _propose_again(self, request_id: RequestId) -> None:
        """Propose a change again if it is still valid. The change that blocked it may have made it invalid."""
        pending = self._pending.get(request_id)
        if pending is None:
            return

        def with_cluster(cluster: Cluster) -> None:
            refusal = self._refusal(cluster, pending.change)
            if refusal is not None and self._pending.pop(request_id, None) is not None:
                pending.reply_to.tell(Reply(pending.token, refusal))
            else:
                self._propose(request_id)

        self._around.replies.query(CurrentCluster(), with_cluster)

    def _promote(self, asked: PromoteMember, deadline_s: float) -> None:
        role = self._around.role
        if self._around.clock.monotonic_s() >= deadline_s:
            asked.reply_to.tell(Reply(asked.token, RequestTimeout()))
        elif role.is_leader:
            self._promote_here(asked)
        elif not asked.may_forward:
            asked.reply_to.tell(Reply(asked.token, NotLeader()))
        elif not role.leader:
            self._retries.append(lambda: self._promote(asked, deadline_s))
        else:
            self._promote_at_leader(asked, deadline_s)

    def _promote_here(self, asked: PromoteMember) -> None:
        around = self._around
        reply_to = CountingRef(asked.reply_to, self._count_promotion)
        change = ChangeMembers(asked.token, promote_member_change(asked.member), reply_to)

        def with_readiness(ready: object) -> None:
            if ready is False:
                reply_to.tell(Reply(asked.token, LearnerNotReady()))
            else:
                self.change(change)

        is_connected = asked.member in around.activity.since_s
        around.replies.query_raft(around.raft, IsLearnerReady(asked.member, is_connected), with_readiness)

    def _promote_at_leader(self, asked: PromoteMember, deadline_s: float) -> None:
        def with_response(response: PeerResponse | None) -> None:
            outcome = None if response is None else promote_outcome(response.status, response.body)
            if outcome is None:
                self._retries.append(lambda: self._promote(asked, deadline_s))
            else:
                asked.reply_to.tell(Reply(asked.token, outcome))

        self._around.ask(self._around.role.leader, "POST", f"{PROMOTE_PATH}{asked.member}", with_response)

    def _count_promotion(self, outcome: object) -> None:
        if isinstance(outcome, EtcdError):
            self._promotions_refused[outcome.text] += 1
        else:
            self._promoted_count += 1
