"""The reads of one listener's clients. Those that take long are jobs of the scheduler."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.actors.read_index import ROUND_RETRY_S, ReadIndexQueue
from actcd.actors.runtime.call_jobs import run_for_call
from actcd.actors.runtime.scheduler import BEGINNING, SLICE_S
from actcd.actors.serve.long_reads import LongReads, answer
from actcd.core.errors import EtcdError, MemberBehind, RequestTimeout, TooManyRequests
from actcd.core.metrics import Sample
from actcd.core.raft.lag import LagLevel
from actcd.net import supervision
from actcd.services.errors import status_of
from actcd.services.http.health import CheckRead
from actcd.services.interceptors.request_duration import RequestDurations

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from google.protobuf.message import Message

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import ReadIndexResult
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.actors.serve.options import Workers
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Client, Steps
    from actcd.net.rpc import Call, Status
    from actcd.services.interceptors.metering import LoadMeter
    from actcd.services.interceptors.slow_requests import SlowRequests
    from actcd.services.server import LongCall, ReadWaiter, ReplyTarget

    Read = tuple[ReadWaiter, Callable[[View], None], float, supervision.Owner | None]
    """A pending read: its client, the function that answers it, the time at which it started, and its owner."""

WAITING_READS_MAX: Final = 50_000
"""While this many reads wait for a ReadIndex round or for a slice, each connection may add only as many again."""

JOBS_WAITING_MAX: Final = 1000
LARGE_JOB_BYTES: Final = 1 << 20
"""At most JOBS_WAITING_MAX jobs of LARGE_JOB_BYTES or more may wait for a worker. Smaller ones count by their size."""


class ServerReads:
    """Implements services.server.Reads. Belongs to the listener's thread. All times are monotonic seconds."""

    def __init__(
        self,
        raft: Address[RaftMessage],
        listener: Address[ReadIndexResult],
        scheduler: Scheduler,
        workers: Workers,
        replies: PendingReplies,
        slow: SlowRequests,
        meter: LoadMeter,
        now_s: Callable[[], float],
        schedule_flush: Callable[[], float],
    ) -> None:
        """*schedule_flush* calls `begin_round` at the end of this turn of the loop, and returns the turn's time."""
        self.view: View
        """The latest view. It is set before the first client connects."""
        self.times = RequestDurations(now_s, self._note_read)
        self._queue: ReadIndexQueue[Read] = ReadIndexQueue(raft, listener)
        self._long = LongReads(scheduler, lambda: self.view)
        self.congested = self._long.congested
        self._deferred: deque[Read] = deque()
        """Reads that could be answered, but found no time in their turn. A job runs while there are any."""
        self._has_job = False
        self._excess: dict[str, int] = {}
        """The number of reads that each connection has added since WAITING_READS_MAX are waiting."""
        self._scheduler = scheduler
        self._now_s = now_s
        self._workers = workers
        self._replies = replies
        self._slow = slow
        self._meter = meter
        self._schedule_flush = schedule_flush
        self._slow_rounds = self._failed_rounds = 0
        self._jobs_bytes = 0
        self.lag_level = LagLevel.CURRENT

    # -- for services ------------------------------------------------------------------------------------------------

    def read(self, asker: ReadWaiter, then: Callable[[View], None]) -> None:
        is_far_behind = self.lag_level is LagLevel.FAR_BEHIND
        if is_far_behind or not self._admit(asker):
            asker.fail(status_of(MemberBehind() if is_far_behind else TooManyRequests()))
            return
        since_s = self._schedule_flush()
        self._queue.next.append((asker, then, since_s, supervision.owner()))

    def run(self, call: LongCall, read: Callable[[View], Steps[bytes]], *, at_once: bool = True) -> None:
        if at_once and (self._deferred or self._scheduler.is_exhausted):
            self._long.try_later(call, read)  # it may be long, and the deferred reads may be other clients' gets
        else:
            self._long.run(call, read, at_once)

    def run_steps(self, client: Client, steps: Steps[None], then: Callable[[], None]) -> None:
        run_for_call(self._scheduler, client, steps, then)

    def run_in_worker(self, call: ReplyTarget, job: Callable[[], bytes], size_bytes: int = LARGE_JOB_BYTES) -> None:
        if self._jobs_bytes >= JOBS_WAITING_MAX * LARGE_JOB_BYTES:
            call.fail(status_of(TooManyRequests()))
            return
        counted_bytes = min(size_bytes, LARGE_JOB_BYTES)
        self._jobs_bytes += counted_bytes
        payer = self._meter.replying
        spent_s: list[float] = []

        def release() -> None:
            self._jobs_bytes -= counted_bytes
            if payer is not None:
                payer.charge(sum(spent_s))

        def end(outcome: bytes | EtcdError | None) -> None:
            if outcome is not None:
                answer(call, outcome)

        self._replies.run_for_call(
            self._workers.formatter, lambda: None if call.done else self._meter.timed_job(job, spent_s), end, release
        )

    # -- for the listener --------------------------------------------------------------------------------------------

    def set_congested(self, peer: str, is_congested: bool) -> None:
        self._long.set_congested(peer, is_congested)

    def publish(self, view: View) -> None:
        """Replace the view, and answer the reads for which its entries are sufficient."""
        self.view = view
        self._answer()

    def confirm(self, result: ReadIndexResult, now_s: float) -> None:
        """End a ReadIndex round."""
        self._queue.confirm(result, now_s)
        self._answer()

    def begin_round(self, now_s: float) -> None:
        self._queue.begin_round(now_s)

    def repeat_round(self, now_s: float) -> None:
        self._queue.repeat_round(now_s)

    def fail_round(self, error: EtcdError, now_s: float) -> None:
        """Fail the reads of the current round, and begin the next."""
        reads = self._queue.take_round()
        self._failed_rounds += bool(reads)
        for asker, _, _, owner in reads:
            supervision.run(owner, asker.fail, status_of(error))
        self._queue.begin_round(now_s)

    def fail_all(self, status: Status) -> None:
        for asker, _, _, owner in [*self._queue.take_all(), *self._deferred]:
            if not asker.done:
                supervision.run(owner, asker.fail, status)

    def tick(self, now_s: float, timeout_s: float) -> None:
        """Remove the reads of clients that have disconnected, and fail a round that lasts longer than *timeout_s*."""
        self._queue.keep(_is_waited_for)
        if self.lag_level is not LagLevel.CURRENT:
            self._answer_checks()
        if self._queue.round_age_s(now_s) > timeout_s:
            self._slow_rounds += 1
            self.fail_round(RequestTimeout(), now_s)
        if self._queue.is_overdue(now_s):
            self._slow.note_read_index(self._queue.round_age_s(now_s), ROUND_RETRY_S)
        self._queue.tick(now_s)

    def waiting(self) -> list[Read]:
        return [*self._queue.waiting(), *self._deferred]

    def samples(self) -> list[Sample]:
        return [
            *self.times.samples(),
            Sample("etcd_server_slow_read_indexes_total", self._slow_rounds),
            Sample("etcd_server_read_indexes_failed_total", self._failed_rounds),
        ]

    # -- steps -------------------------------------------------------------------------------------------------------

    def _admit(self, asker: ReadWaiter) -> bool:
        """Count a new read, or return False if too many of its connection are waiting."""
        if len(self._queue.next) + len(self._deferred) < WAITING_READS_MAX:
            if self._excess:
                self._excess.clear()
            return True
        peer = asker.peer
        self._excess[peer] = self._excess.get(peer, 0) + 1
        return self._excess[peer] <= WAITING_READS_MAX

    def _answer_checks(self) -> None:
        """Answer the waiting health checks by this member's lag level."""
        if self.lag_level is LagLevel.DELAYED_WITH_ALL:
            for asker, then, _, owner in self._queue.unapplied():
                if isinstance(asker, CheckRead) and asker.accepts_shared_delay:
                    supervision.run(owner, then, self.view)
        elif self.lag_level >= LagLevel.BEHIND:
            for asker, _, _, owner in self._queue.waiting():
                if isinstance(asker, CheckRead):
                    supervision.run(owner, asker.fail, status_of(MemberBehind()))

    def _answer(self) -> None:
        reads = self._queue.take_applied(self.view.applied_index)
        if reads:
            left = deque(reads)
            self._answer_for_a_slice(left)
            if left:
                self._defer(left)

    def _defer(self, reads: Iterable[Read]) -> None:
        self._deferred.extend(reads)
        if not self._has_job:
            self._has_job = True
            self._scheduler.run(self._answer_deferred(), lambda _: None, BEGINNING, at_once=False)

    def _answer_deferred(self) -> Steps[None]:
        self._answer_for_a_slice(self._deferred)
        while self._deferred:
            yield
            self._answer_for_a_slice(self._deferred)
        self._has_job = False

    def _answer_for_a_slice(self, reads: deque[Read]) -> None:
        view, times, group_s = self.view, self.times, None
        boundary, until_s = supervision.boundary(), self._now_s() + SLICE_S
        while reads:
            asker, then, since_s, owner = reads.popleft()
            if since_s != group_s:
                group_s = since_s
                times.answering(since_s)
            if not asker.done:
                boundary.owner = owner
                try:
                    then(view)
                except Exception as error:  # noqa: BLE001 - the boundary
                    supervision.contain(owner, error)
                if self._now_s() >= until_s:
                    break
        boundary.owner = None
        times.answering(None)

    def _note_read(self, call: Call, took_s: float, now_s: float, request: Message, answer_bytes: int) -> None:
        if took_s > self._slow.threshold_s:
            self._slow.note(call, took_s, now_s, request, answer_bytes)


def _is_waited_for(read: Read) -> bool:
    return not read[0].done
