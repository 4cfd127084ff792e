"""Pending requests of an actor to others, with the functions that continue when the replies arrive."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.actors.messages.apply import LocalQuery
from actcd.actors.messages.raft import QueryRaft
from actcd.actors.messages.worker import Work
from actcd.actors.runtime.call_jobs import WorkerJob
from actcd.net import supervision

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.common import Question, Reply
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.raft.node import RaftNode


class PendingReplies:
    """The pending requests of one actor, each with a token. Belongs to its thread."""

    def __init__(self, requester: Address[Reply], apply: Address[LocalQuery]) -> None:
        self._requester = requester
        self._apply = apply
        self._last_token = 0
        self._waiting: dict[int, Callable[[Any], None]] = {}

    def expect[T](self, then: Callable[[T], None]) -> int:
        """Return a token for a request. *then* will be called with the reply, for the client's call that asks."""
        self._last_token += 1
        self._waiting[self._last_token] = then if supervision.owner() is None else supervision.bound(then)
        return self._last_token

    def take(self, token: int, outcome: object) -> None:
        """Call the function that waits for *token*."""
        self._waiting.pop(token)(outcome)

    def query[T](self, question: Question[Applier, T], then: Callable[[T], None]) -> None:
        """Send *question* to ApplyActor, and call *then* with the answer."""
        self._apply.tell(LocalQuery(self.expect(then), question, self._requester))

    def query_raft[T](
        self, raft: Address[QueryRaft], question: Question[RaftNode, T], then: Callable[[T], None]
    ) -> None:
        """Send *question* to RaftActor, and call *then* with the answer."""
        raft.tell(QueryRaft(self.expect(then), question, self._requester))

    def run_in_worker[T](self, worker: Address[Work], job: Callable[[], T], then: Callable[[T], None]) -> None:
        """Run *job* on the thread of *worker*, and call *then* with its result.

        If *job* can raise an EtcdError, *then* has to accept it.
        """
        worker.tell(Work(self.expect(then), job, self._requester))

    def run_for_call[T](
        self,
        worker: Address[Work],
        job: Callable[[], T],
        then: Callable[[T], None],
        release: Callable[[], None] | None = None,
    ) -> None:
        """Like run_in_worker, but an exception in *job* fails only the running call. *release* is always called."""
        supervised = WorkerJob(job, then)

        def end(outcome: object) -> None:
            if release is not None:
                release()
            supervised.end(outcome)

        self.run_in_worker(worker, supervised.work, end)
