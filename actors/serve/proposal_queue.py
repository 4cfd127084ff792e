"""The proposals of one listener: those to be sent to raft next, and the calls that wait for their results."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.actors.messages.raft import Propose
from actcd.core.errors import LeaderChanged
from actcd.core.metrics import Sample
from actcd.core.tuples import make_tuple
from actcd.core.wire import tags
from actcd.net import supervision
from actcd.services.concurrency.inner import InnerCall
from actcd.services.errors import status_of
from actcd.services.interceptors.metering import MeteredCall

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.errors import EtcdError
    from actcd.core.types import RequestId, Term
    from actcd.net.rpc import Status
    from actcd.services.interceptors.request_duration import RequestDurations, Waited
    from actcd.services.interceptors.slow_requests import SlowRequests
    from actcd.services.proposal_timeouts import Leadership

WAITING_CALLS_MAX = 50_000
"""Maximum number of this listener's proposals that wait for their result."""

DOUBTED_MAX = 10_000
"""Maximum number of failed claims that are remembered. Most were never committed, so no result removes them."""

HELD_BYTES_MAX = 64 << 20
"""Maximum total size of the proposals that wait for a leader: each may be as large as the largest request."""

SLOWED_FROM_BYTES = 24 << 20
"""Changes of keys are delayed while the store has more unwritten bytes than this. Without a pause, clients would reach
the limit of memory at full speed, and then wait for seconds."""
SLOWED_MOST_BYTES = 128 << 20
PAUSE_S_MAX = 0.1
"""The pause grows from zero to this between the two sizes."""
_KEY_CHANGES = frozenset(tags.ENTRY_PUT + tags.ENTRY_DELETE_RANGE + tags.ENTRY_TXN)
"""The first bytes of puts, deletions and transactions.  All else is small, and leases and members must not wait."""


class ProposalQueue:
    """Belongs to the listener's thread. All times are monotonic seconds."""

    def __init__(
        self,
        raft: Address[RaftMessage],
        proposer: Address[ServeMessage],
        leadership: Leadership,
        durations: RequestDurations,
        slow: SlowRequests,
        call_later: Callable[[float, Callable[[], None]], object],
    ) -> None:
        """*leadership* determines the error of proposals that time out.

        *durations* and *slow* are notified of the end of all.
        """
        self._raft = raft
        self._proposer = proposer
        self._leadership = leadership
        self._durations = durations
        self._slow = slow
        self._next: list[tuple[RequestId, bytes]] = []
        """Proposals that have not been sent to raft: the batch of this turn, or all since the leader was lost."""
        self._held_bytes = 0
        """Total size of the proposals that wait for a leader."""
        self._waiting: dict[RequestId, Waited] = {}
        """Calls without a response, oldest first."""
        self._deferred: dict[RequestId, Waited] = {}
        """Calls whose requests are applied, but whose background work is not finished. They do not time out."""
        self._doubted: dict[RequestId, Callable[[bytes | EtcdError], None]] = {}
        """Claims of locks that have failed, oldest first. One that is applied after all has to be undone."""
        self._failed_count = 0
        self._call_later = call_later
        self.unwritten_bytes = 0
        """Size of the applied changes that are not written. ApplyActor sends it with each view."""
        self._slowed: list[tuple[RequestId, bytes]] = []
        """Changes of keys that pause."""

    def has_room(self, size_bytes: int) -> bool:
        """Return whether another proposal of this size can wait."""
        return len(self._waiting) < WAITING_CALLS_MAX and (
            self._leadership.leader != 0 or self._held_bytes + size_bytes <= HELD_BYTES_MAX
        )

    def add(self, request_id: RequestId, waited: Waited) -> None:
        """Add a proposal to the next batch."""
        data = waited[3]
        if not self._leadership.leader:
            self._held_bytes += len(data)
        self._waiting[request_id] = waited
        self._next.append((request_id, data))

    def propose_as_leader(self, request_id: RequestId, waited: Waited, term: Term) -> None:
        """Send a proposal that raft rejects unless this member leads *term*. It is never forwarded or repeated."""
        self._waiting[request_id] = waited
        self._raft.tell(Propose([(request_id, waited[3])], self._proposer, term))

    def flush(self) -> None:
        """Send the batch to raft. Without a leader, it waits for one."""
        if self._next and self._leadership.leader:
            batch, self._next = self._next, []
            if self.unwritten_bytes > SLOWED_FROM_BYTES:
                batch = self._slow_down(batch)
            if batch:
                self._raft.tell(make_tuple(Propose, (batch, self._proposer, None)))

    def _slow_down(self, batch: list[tuple[RequestId, bytes]]) -> list[tuple[RequestId, bytes]]:
        """Let the changes of keys in *batch* pause, and return the rest."""
        if not self._slowed:
            excess = (self.unwritten_bytes - SLOWED_FROM_BYTES) / (SLOWED_MOST_BYTES - SLOWED_FROM_BYTES)
            self._call_later(PAUSE_S_MAX * min(excess, 1.0), self._end_pause)
        self._slowed += [proposal for proposal in batch if proposal[1][0] in _KEY_CHANGES]
        return [proposal for proposal in batch if proposal[1][0] not in _KEY_CHANGES]

    def _end_pause(self) -> None:
        slowed, self._slowed = self._slowed, []
        if not self._leadership.leader:
            self._next = slowed + self._next
        elif slowed:
            self._raft.tell(make_tuple(Propose, (slowed, self._proposer, None)))

    def complete(
        self, outcomes: Sequence[tuple[RequestId, bytes | EtcdError]], now_s: float, *, were_applied: bool = True
    ) -> None:
        """Respond to calls. Ids without a pending call are ignored.

        As in etcd's metrics, a request that was applied counts as a success, even if its result is an error.
        """
        waiting, durations, slow = self._waiting, self._durations, self._slow
        slow_before_s = now_s - slow.threshold_s
        answered = []
        for request_id, outcome in outcomes:
            waited = waiting.pop(request_id, None) or self._deferred.pop(request_id, None)
            if waited is None:
                if were_applied and request_id in self._doubted:
                    self._doubted.pop(request_id)(outcome)
                continue
            call, since_s, _, proposed, owner = waited
            if isinstance(outcome, bytes):
                supervision.run(owner, call.reply, outcome)
            elif isinstance(call, InnerCall):
                supervision.run(owner, call.complete, outcome)
            else:
                supervision.run(owner, call.fail, status_of(outcome))
            if were_applied:
                answered.append(waited)
            else:
                self._doubt(request_id, waited)
                durations.failed(waited, now_s)
            if since_s < slow_before_s:
                answer_bytes = len(outcome) if isinstance(outcome, bytes) else 0
                supervision.run(owner, slow.note, call, now_s - since_s, now_s, proposed, answer_bytes)
        durations.written(answered, now_s)

    def _doubt(self, request_id: RequestId, waited: Waited) -> None:
        call, _, _, _, owner = waited
        if isinstance(call, InnerCall) and call.is_claim:
            self._doubted[request_id] = partial(supervision.run, owner, call.complete)
            if len(self._doubted) > DOUBTED_MAX:
                del self._doubted[next(iter(self._doubted))]

    def drop(self, request_ids: Sequence[RequestId], error: EtcdError, now_s: float) -> None:
        """Fail the calls whose requests raft has rejected. Those that a change of leader has lost are repeated."""
        if isinstance(error, LeaderChanged):
            self._next += [(each, self._waiting[each][3]) for each in request_ids if each in self._waiting]
            self.forget_abandoned()
            self.flush()
            return
        self._failed_count += len(request_ids)
        self.complete([(request_id, error) for request_id in request_ids], now_s, were_applied=False)

    def defer(self, request_ids: Sequence[RequestId]) -> None:
        """Let these calls wait without a timeout."""
        for request_id in request_ids:
            if request_id in self._waiting:
                self._deferred[request_id] = self._waiting.pop(request_id)
                call, _, tag, _, _ = self._deferred[request_id]
                if isinstance(call, MeteredCall) and tag != tags.ENTRY_COMPACTION:
                    call.account(0)
                    call.is_being_applied = True

    def tick(self, now_s: float, timeout_s: float, *, is_delayed: bool) -> None:
        """Fail calls that have waited for more than *timeout_s*.

        While this member *is_delayed*, their results may be among its unapplied entries, so calls with a deadline wait
        until that. Without a leader, also drop those whose clients have left.
        """
        overdue = []
        for request_id, (call, since_s, _, _, _) in self._waiting.items():
            if since_s >= now_s - timeout_s:
                break
            if not is_delayed or call.done or call.deadline_s is None:
                overdue.append(request_id)
        self._failed_count += len(overdue)
        for request_id in overdue:
            waited = self._waiting.pop(request_id)
            call, since_s, _, proposed, owner = waited
            supervision.run(owner, call.fail, status_of(self._leadership.timeout_of(since_s)))
            self._doubt(request_id, waited)
            self._durations.failed(waited, now_s)
            supervision.run(owner, self._slow.note, call, now_s - since_s, now_s, proposed, 0)
        if not self._leadership.leader:
            self.forget_abandoned()

    def forget_abandoned(self) -> None:
        """Drop proposals that wait for a leader and whose clients have left or have already received an error."""
        wanted = []
        for proposal in self._next:
            waited = self._waiting.get(proposal[0])
            if waited is None:
                continue
            if waited[0].done:
                del self._waiting[proposal[0]]
                self._failed_count += 1
            else:
                wanted.append(proposal)
        self._next = wanted
        self._held_bytes = 0 if self._leadership.leader else sum([len(data) for _, data in wanted])

    def fail_all(self, status: Status) -> None:
        for waiting in (self._waiting, self._deferred):
            for call, _, _, _, owner in waiting.values():
                supervision.run(owner, call.fail, status)
            waiting.clear()

    def calls(self) -> list[Waited]:
        """Return the calls without a response, oldest first."""
        return list(self._waiting.values())

    def samples(self) -> list[Sample]:
        return [
            Sample("etcd_server_proposals_pending", len(self._waiting)),
            Sample("etcd_server_proposals_failed_total", self._failed_count),
        ]
