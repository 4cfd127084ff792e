"""The proposals of one listener: those to be sent to raft next, and the calls that wait for their results."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.actors.messages.raft import Propose
from actcd.actors.serve.queued_writes import QueuedWrites
from actcd.core.apply.backlog import Backlog
from actcd.core.errors import LeaderChanged, TooManyRequests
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
    from actcd.net.rpc import Call, Status
    from actcd.services.interceptors.request_duration import RequestDurations, Waited
    from actcd.services.interceptors.slow_requests import SlowRequests
    from actcd.services.proposal_timeouts import Leadership

WAITING_CALLS_MAX = 50_000
"""Maximum number of this listener's proposals that wait for their result."""

PROPOSED_BYTES_MAX = 32 << 20
"""Changes of keys are queued while the proposals without a result have this size. A follower would lose what its
connection to the leader cannot buffer (net/rafthttp/streams.py)."""

QUEUED_BYTES_MAX = 1 << 30
"""Maximum total size of the writes that wait for a shorter backlog."""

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
KEY_CHANGES = frozenset(tags.ENTRY_PUT + tags.ENTRY_DELETE_RANGE + tags.ENTRY_TXN)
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
        self._waiting_bytes = 0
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
        self._backlog = Backlog()
        self._queued = QueuedWrites()
        self._dequeued_s: dict[RequestId, float] = {}
        """When the waiting calls that were queued have been proposed. Their timeout begins then."""
        self.shed_count = 0

    def has_room(self, size_bytes: int) -> bool:
        """Return whether another proposal of this size can wait."""
        return (
            len(self._waiting) + self._queued.count < WAITING_CALLS_MAX
            and self._queued.size_bytes < QUEUED_BYTES_MAX
            and (self._leadership.leader != 0 or self._held_bytes + size_bytes <= HELD_BYTES_MAX)
        )

    def add(self, request_id: RequestId, waited: Waited) -> None:
        """Add a proposal to the next batch, or queue it while the backlog is long."""
        data, backlog = waited[3], self._backlog
        needs_credit = (self.has_queue or backlog.is_long) and not backlog.is_light(len(self._waiting), len(data))
        if (needs_credit or self._is_full()) and data[0] in KEY_CHANGES:
            self._queued.add(request_id, waited)
        else:
            self._add_to_batch(request_id, waited)

    def _is_full(self) -> bool:
        return self._waiting_bytes >= PROPOSED_BYTES_MAX and self._leadership.leader != 0

    def _remove(self, request_id: RequestId) -> Waited:
        waited = self._waiting.pop(request_id)
        self._waiting_bytes -= len(waited[3])
        return waited

    @property
    def has_queue(self) -> bool:
        return self._queued.count > 0

    def would_drop(self, call: Call, now_s: float) -> bool:
        """Whether a new write would be dropped from the queue. By Little's law, those in flight give its pace."""
        backlog, deadline_s = self._backlog, call.deadline_s
        wait_s = self._queued.count_before(call.peer) * backlog.latency_s / max(len(self._waiting), 1)
        return deadline_s is not None and backlog.is_too_long(wait_s, deadline_s - now_s, now_s)

    def set_backlog(self, applied_index: int, commit_index: int, now_s: float) -> None:
        self._backlog.publish(applied_index, commit_index, now_s)

    def set_majority_backlog(self, age_s: float) -> None:
        self._backlog.majority_age_s = age_s

    def _dequeue(self, now_s: float) -> None:
        """Propose as many queued writes as the backlog allows, and drop those that are too late."""
        queued, backlog = self._queued, self._backlog
        while queued.count and (backlog.has_credit or backlog.is_light(len(self._waiting), queued.next_bytes)):
            if self._is_full():
                backlog.forfeit()
                break
            request_id, waited = queued.take()
            if self._is_too_late(waited, now_s):
                self._shed(waited, TooManyRequests(), now_s)
            else:
                backlog.spend(len(waited[3]))
                self._dequeued_s[request_id] = now_s
                self._add_to_batch(request_id, waited)
        if not queued.count:
            backlog.reset()
        self.flush()

    def _is_too_late(self, waited: Waited, now_s: float) -> bool:
        call, deadline_s = waited[0], waited[0].deadline_s
        return (deadline_s is not None and self._backlog.drops(waited[1], deadline_s, now_s)) or call.done

    def _shed(self, waited: Waited, error: EtcdError, now_s: float) -> None:
        self.shed_count += 1
        self._durations.failed(waited, now_s)
        supervision.run(waited[4], waited[0].fail, status_of(error))

    def _add_to_batch(self, request_id: RequestId, waited: Waited) -> None:
        data = waited[3]
        if not self._leadership.leader:
            self._held_bytes += len(data)
        self._waiting[request_id] = waited
        self._waiting_bytes += len(data)
        self._next.append((request_id, data))

    def propose_as_leader(self, request_id: RequestId, waited: Waited, term: Term) -> None:
        """Send a proposal that raft rejects unless this member leads *term*. It is never forwarded or repeated."""
        self._waiting[request_id] = waited
        self._waiting_bytes += len(waited[3])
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
        self._slowed += [proposal for proposal in batch if proposal[1][0] in KEY_CHANGES]
        return [proposal for proposal in batch if proposal[1][0] not in KEY_CHANGES]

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
            waited = self._remove(request_id) if request_id in waiting else self._deferred.pop(request_id, None)
            if waited is None:
                if were_applied and request_id in self._doubted:
                    self._doubted.pop(request_id)(outcome)
                continue
            call, since_s, _, proposed, owner = waited
            proposed_s = self._dequeued_s.pop(request_id, since_s) if self._dequeued_s else since_s
            if self._queued.count:
                self._backlog.earn(len(proposed))
            if isinstance(outcome, bytes):
                supervision.run(owner, call.reply, outcome)
            elif isinstance(call, InnerCall):
                supervision.run(owner, call.complete, outcome)
            else:
                supervision.run(owner, call.fail, status_of(outcome))
            if were_applied:
                answered.append(waited)
                self._backlog.note_applied(proposed_s, now_s)
            else:
                self._doubt(request_id, waited)
                durations.failed(waited, now_s)
            if since_s < slow_before_s:
                answer_bytes = len(outcome) if isinstance(outcome, bytes) else 0
                supervision.run(owner, slow.note, call, now_s - since_s, now_s, proposed, answer_bytes)
        durations.written(answered, now_s)
        if self._queued.count:
            self._dequeue(now_s)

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
                self._deferred[request_id] = self._remove(request_id)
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
            if self._dequeued_s.get(request_id, since_s) >= now_s - timeout_s:
                break
            if not is_delayed or call.done or call.deadline_s is None:
                overdue.append(request_id)
        self._failed_count += len(overdue)
        for request_id in overdue:
            waited = self._remove(request_id)
            self._dequeued_s.pop(request_id, None)
            call, since_s, _, proposed, owner = waited
            supervision.run(owner, call.fail, status_of(self._leadership.timeout_of(since_s)))
            self._doubt(request_id, waited)
            self._durations.failed(waited, now_s)
            supervision.run(owner, self._slow.note, call, now_s - since_s, now_s, proposed, 0)
        if not self._leadership.leader:
            self.forget_abandoned()
        if self._queued.count:
            self._expire_queued(now_s, timeout_s, is_delayed)

    def _expire_queued(self, now_s: float, timeout_s: float, is_delayed: bool) -> None:
        """Drop the queued writes that are too late. The others time out only if nothing is applied any more."""

        def is_overdue(waited: Waited) -> bool:
            is_patient = is_delayed and waited[0].deadline_s is not None
            return max(waited[1], self._backlog.progress_s) < now_s - timeout_s and not is_patient

        for late in self._queued.take_while(lambda each: self._is_too_late(each, now_s)):
            self._shed(late, TooManyRequests(), now_s)
        for overdue in self._queued.take_while(is_overdue):
            self._shed(overdue, self._leadership.timeout_of(overdue[1]), now_s)
        self._backlog.tick()
        self._dequeue(now_s)

    def forget_abandoned(self) -> None:
        """Drop proposals that wait for a leader and whose clients have left or have already received an error."""
        wanted = []
        for proposal in self._next:
            waited = self._waiting.get(proposal[0])
            if waited is None:
                continue
            if waited[0].done:
                self._remove(proposal[0])
                self._dequeued_s.pop(proposal[0], None)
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
        self._waiting_bytes = 0
        for call, _, _, _, owner in self._queued.take_while(lambda _: True):
            supervision.run(owner, call.fail, status)

    def calls(self) -> list[Waited]:
        """Return the calls without a response, oldest first."""
        return [*self._waiting.values(), *self._queued.all()]

    def samples(self) -> list[Sample]:
        return [
            Sample("etcd_server_proposals_pending", len(self._waiting)),
            Sample("etcd_server_proposals_failed_total", self._failed_count),
            Sample("actcd_writes_dropped_total", self.shed_count),
            Sample("actcd_writes_queued", self._queued.count),
        ]
