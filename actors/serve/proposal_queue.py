"""The writes of one listener, from their admission (core/apply/write_admission.py) until their calls are answered."""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft import Propose
from actcd.actors.serve.queued_writes import QueuedWrites
from actcd.core.apply.overload import Hold
from actcd.core.apply.write_admission import Decision, WriteAdmission
from actcd.core.errors import LeaderChanged, TooManyRequests
from actcd.core.metrics import Sample
from actcd.core.tuples import make_tuple
from actcd.core.wire import tags
from actcd.net import supervision
from actcd.services.concurrency.inner import InnerCall
from actcd.services.errors import status_of
from actcd.services.interceptors.metering import MeteredCall
from actcd.services.pending_write import PendingWrite, WriteState

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.errors import EtcdError
    from actcd.core.types import RequestId, Term
    from actcd.net.rpc import Call, Context, Status
    from actcd.services.interceptors.request_duration import RequestDurations
    from actcd.services.interceptors.slow_requests import SlowRequests
    from actcd.services.proposal_timeouts import Leadership

WAITING_CALLS_MAX = 50_000
"""Maximum number of this listener's writes without a result, queued or proposed."""

QUEUED_BYTES_MAX = 1 << 30
"""Maximum total size of the queued writes."""

FAILED_BIDS_MAX: Final = 10_000
"""Maximum number of failed bids for locks that are remembered. Most are never committed, and get no result."""


class ProposalQueue:
    """The queued and the proposed writes. Belongs to the listener's thread. All times are monotonic seconds."""

    def __init__(
        self,
        raft: Address[RaftMessage],
        proposer: Address[ServeMessage],
        leadership: Leadership,
        durations: RequestDurations,
        slow: SlowRequests,
        note_refusal: Callable[[Context, EtcdError], None],
        now_s: Callable[[], float],
        call_later: Callable[[float, Callable[[], None]], object],
    ) -> None:
        """*leadership* determines the error of writes that time out. *durations* and *slow* measure all writes."""
        self._raft = raft
        self._proposer = proposer
        self._leadership = leadership
        self._durations = durations
        self._slow = slow
        self._note_refusal = note_refusal
        self._now_s = now_s
        self._call_later = call_later
        self.admission = WriteAdmission()
        self._queued = QueuedWrites()
        self._proposed: dict[RequestId, PendingWrite] = {}
        """The writes in flight, in the order of their proposals. In etcd, this registry is `wait.Wait`."""
        self._batch: list[tuple[RequestId, bytes]] = []
        """The proposals of this turn, which are sent to raft together."""
        self._failed_bids: dict[RequestId, Callable[[bytes | EtcdError], None]] = {}
        """Bids for locks that have failed, oldest first. One that is applied after all has to be undone."""
        self._applied_s = 0.0
        """When a write of this listener was last applied."""
        self._is_pausing = False
        self._failed_count = self._dropped_count = 0

    # -- admission ---------------------------------------------------------------------------------------------------

    @property
    def pending_bytes(self) -> int:
        """The size of the writes that are queued or have no result yet."""
        return self._queued.size_bytes + self.admission.in_flight_bytes

    def has_room(self, *, has_priority: bool) -> bool:
        """Return whether another write can wait. For one that *has_priority*, the limit of calls is doubled."""
        count_max = 2 * WAITING_CALLS_MAX if has_priority else WAITING_CALLS_MAX
        return len(self._proposed) + self._queued.count < count_max and self._queued.size_bytes < QUEUED_BYTES_MAX

    def add(self, write: PendingWrite) -> None:
        """Add a new write to the batch of this turn, or queue it."""
        if self._decide(write, write.since_s) is Decision.PROPOSE:
            self._propose(write, write.since_s)
        else:
            self._queued.add(write, self._hold_of(write, write.since_s))

    def propose_as_leader(self, write: PendingWrite, term: Term) -> None:
        """Send a proposal that raft rejects unless this member leads *term*. It is never forwarded or repeated."""
        self._register(write, write.since_s)
        self._raft.tell(Propose([(write.request_id, write.data)], self._proposer, term))

    def follow_leader(self) -> None:
        """Handle a change of leader. A new leader gets the queued writes before later ones."""
        self.admission.has_leader = self._leadership.leader != 0
        self.flush()

    def follow_backlog(self, backlog_s: float) -> None:
        self.admission.overload.backlog_s = backlog_s
        self._review(self._now_s(), lambda _write: False)

    def flush(self) -> None:
        """Send the batch to raft, with all queued writes that are admitted now."""
        if self._queued.count:
            self._dequeue(self._now_s())
        if self._batch:
            batch, self._batch = self._batch, []
            self._raft.tell(make_tuple(Propose, (batch, self._proposer, None, ())))

    def _dequeue(self, now_s: float) -> None:
        queued = self._queued
        while write := queued.take_next(lambda each: self._decide_again(each, now_s) is not Decision.WAIT):
            if self._decide_again(write, now_s) is Decision.PROPOSE:
                self._propose(write, now_s)
            else:
                self._reject(write, now_s)
        if queued.count and self.admission.pause_s and not self._is_pausing:
            self._is_pausing = True
            self._call_later(self.admission.pause_s, self._end_pause)

    def _end_pause(self) -> None:
        self._is_pausing, self.admission.pause_ended_s = False, self._now_s()
        self.flush()

    def _decide(self, write: PendingWrite, now_s: float) -> Decision:
        return self.admission.decide(write.changes_keys, write.since_s, write.timeout_s, now_s)

    def _decide_again(self, write: PendingWrite, now_s: float) -> Decision:
        return Decision.REJECT if write.call.done else self._decide(write, now_s)

    def _hold_of(self, write: PendingWrite, now_s: float) -> Hold:
        if not write.changes_keys:
            return Hold.NONE
        return self.admission.overload.hold_of(write.timeout_s, now_s - write.since_s)

    def _review(self, now_s: float, has_stalled: Callable[[PendingWrite], bool]) -> None:
        """Fail the queued writes that cannot succeed any more, and queue the others by their present holds."""
        writes = self._queued.take_all()
        self.admission.overload.follow_held(
            [write.timeout_s for write in writes if self._hold_of(write, now_s) is not Hold.NONE]
        )
        for write in writes:
            if self._decide_again(write, now_s) is Decision.REJECT:
                self._reject(write, now_s)
            elif has_stalled(write):
                self._time_out(write, now_s)
            else:
                self._queued.add(write, self._hold_of(write, now_s))
        self.flush()

    def _propose(self, write: PendingWrite, now_s: float) -> None:
        if self._hold_of(write, now_s) is Hold.PACED:
            self.admission.overload.credit -= 1.0
        self._register(write, now_s)
        self._batch.append((write.request_id, write.data))

    def _register(self, write: PendingWrite, now_s: float) -> None:
        write.state, write.proposed_s = WriteState.PROPOSED, now_s
        self._proposed[write.request_id] = write
        self.admission.in_flight_bytes += len(write.data)

    def _take(self, request_id: RequestId) -> PendingWrite | None:
        """Remove a write from those in flight."""
        write = self._proposed.pop(request_id, None)
        if write is not None and write.state is not WriteState.APPLYING:
            self.admission.in_flight_bytes -= len(write.data)
        return write

    # -- results -----------------------------------------------------------------------------------------------------

    def complete(self, outcomes: Sequence[tuple[RequestId, bytes | EtcdError]], now_s: float) -> None:
        """Respond to the calls of applied writes. As in etcd's metrics, even an error counts as a success."""
        slow_before_s = now_s - self._slow.threshold_s
        answered: list[PendingWrite] = []
        for request_id, outcome in outcomes:
            write = self._take(request_id)
            if write is None:
                if request_id in self._failed_bids:
                    self._failed_bids.pop(request_id)(outcome)
                continue
            call = write.call
            if isinstance(outcome, bytes):
                supervision.run(write.owner, call.reply, outcome)
            else:
                supervision.run(write.owner, self._complete_with_error, call, outcome)
            if write.state is not WriteState.FAILED:
                answered.append(write)
                if write.since_s < slow_before_s:
                    self._note_slow(write, now_s, len(outcome) if isinstance(outcome, bytes) else 0)
        self.admission.overload.earn(len(outcomes))
        self._applied_s = now_s
        self._durations.written(answered, now_s)
        if self._queued.count:
            self.flush()

    def _complete_with_error(self, call: Call, error: EtcdError) -> None:
        self._note_refusal(call, error)
        if isinstance(call, InnerCall):
            call.complete(error)
        else:
            call.fail(status_of(error))

    def drop(self, request_ids: Sequence[RequestId], error: EtcdError, now_s: float) -> None:
        """Fail the writes that raft has rejected. Those that a change of leader has lost are queued again."""
        for request_id in request_ids:
            write = self._take(request_id)
            if write is None:
                continue
            if isinstance(error, LeaderChanged) and write.state is WriteState.PROPOSED:
                write.state = WriteState.QUEUED
                self._queued.add(write, self._hold_of(write, now_s))
            else:
                self._fail(write, error, now_s)
                self._remember_bid(write)
        self.flush()

    def defer(self, request_ids: Sequence[RequestId]) -> None:
        """Let these calls wait without a timeout."""
        for request_id in request_ids:
            write = self._proposed.get(request_id)
            if write is not None and write.state is WriteState.PROPOSED:
                write.state, call = WriteState.APPLYING, write.call
                self.admission.in_flight_bytes -= len(write.data)
                if isinstance(call, MeteredCall) and write.tag != tags.ENTRY_COMPACTION:
                    call.account(0)
                    call.is_being_applied = True

    # -- failures ----------------------------------------------------------------------------------------------------

    def tick(self, now_s: float, timeout_s: float, *, is_delayed: bool) -> None:
        """Fail the writes that were proposed more than *timeout_s* ago, and drop the queued ones that are too late.

        While this member *is_delayed*, results may be among its unapplied entries. Writes then stay in flight, and
        calls wait until their deadlines, or without one as long as any write is applied.
        """
        before_s = now_s - timeout_s
        overdue: list[PendingWrite] = []
        for write in self._proposed.values():
            if write.proposed_s >= before_s:
                break
            if write.state is not WriteState.APPLYING:
                overdue.append(write)
        for write in overdue:
            if not is_delayed or self._has_stalled(write, before_s, is_delayed):
                self._time_out(write, now_s)
            if not is_delayed:
                self._take(write.request_id)
                self._remember_bid(write)
        self._review(now_s, lambda each: self._has_stalled(each, before_s, is_delayed))

    def _has_stalled(self, write: PendingWrite, before_s: float, is_delayed: bool) -> bool:
        """Whether *write* has waited since *before_s* without any progress, and has no deadline to wait for."""
        return max(write.since_s, self._applied_s) < before_s and (not is_delayed or write.timeout_s == inf)

    def _reject(self, write: PendingWrite, now_s: float) -> None:
        """Drop a queued write that is too late, or whose client has left."""
        if self._hold_of(write, now_s) is not Hold.NONE:
            self._dropped_count += 1
        self._fail(write, TooManyRequests(), now_s)

    def _fail(self, write: PendingWrite, error: EtcdError, now_s: float) -> None:
        if write.state is not WriteState.FAILED:
            write.state = WriteState.FAILED
            self._failed_count += 1
            supervision.run(write.owner, write.call.fail, status_of(error))
            self._durations.failed(write, now_s)

    def _time_out(self, write: PendingWrite, now_s: float) -> None:
        if write.state is not WriteState.FAILED:
            self._fail(write, self._leadership.timeout_of(write.since_s), now_s)
            self._note_slow(write, now_s, 0)

    def _remember_bid(self, write: PendingWrite) -> None:
        call = write.call
        if isinstance(call, InnerCall) and call.is_bid:
            self._failed_bids[write.request_id] = partial(supervision.run, write.owner, call.complete)
            if len(self._failed_bids) > FAILED_BIDS_MAX:
                del self._failed_bids[next(iter(self._failed_bids))]

    def _note_slow(self, write: PendingWrite, now_s: float, answer_bytes: int) -> None:
        took_s = now_s - write.since_s
        supervision.run(write.owner, self._slow.note, write.call, took_s, now_s, write.data, answer_bytes)

    def fail_all(self, status: Status) -> None:
        writes = self.calls()
        self._proposed, self._queued, self.admission.in_flight_bytes = {}, QueuedWrites(), 0
        for write in writes:
            supervision.run(write.owner, write.call.fail, status)

    def calls(self) -> list[PendingWrite]:
        """Return the writes without a result: the proposed ones, then the queued ones."""
        return [*self._proposed.values(), *self._queued.all()]

    def samples(self) -> list[Sample]:
        return [
            Sample("etcd_server_proposals_pending", len(self._proposed) + self._queued.count),
            Sample("etcd_server_proposals_failed_total", self._failed_count),
            Sample("actcd_writes_dropped_total", self._dropped_count),
            Sample("actcd_writes_queued", self._queued.count),
        ]
