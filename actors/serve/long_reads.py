"""Reads that outlast their first slice. A limited number of them run, and the others wait before they begin.

A running read has a pinned view, and gathers its response. A waiting one has neither, so thousands can wait. Every read
is tried at once, and a short one never waits.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.actors.runtime.call_jobs import supervised_steps
from actcd.actors.runtime.scheduler import READING, RUNNING_PER_CLIENT_MAX
from actcd.core.errors import EtcdError, TooManyRequests
from actcd.net import supervision
from actcd.services.errors import status_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.services.server import LongCall, ReplyTarget

RUNNING_MAX: Final = 64
WAITING_MAX = 50_000


class LongReads:
    """Belongs to a listener's thread. *newest* returns its latest view."""

    def __init__(self, scheduler: Scheduler, newest: Callable[[], View]) -> None:
        self.newest = newest
        self._scheduler = scheduler
        self._running: list[str] = []
        """The client's address for each running read."""
        self._waiting: dict[str, deque[_Read]] = {}
        """By the client's address. Clients take turns."""
        self._waiting_count = 0

    def run(self, call: LongCall, read: Callable[[View], Steps[bytes]], at_once: bool) -> None:
        job = _Read(self, call, read, supervision.owner())
        if at_once or self.place(job):
            self._begin(job, at_once)

    def place(self, job: _Read) -> bool:
        """Count *job* as running. If too many are, let it wait for a new beginning, and return False."""
        peer = job.peer
        if self._has_room(peer):
            self._running.append(peer)
            job.place = peer
            return True
        if self._waiting_count < WAITING_MAX:
            self._waiting.setdefault(peer, deque()).append(_Read(self, job.call, job.read, job.owner))
            self._waiting_count += 1
        else:
            job.call.fail(status_of(TooManyRequests()))
        return False

    def release(self, place: str) -> None:
        """Give the place of a read that has ended to the next one."""
        self._running.remove(place)
        for peer in self._waiting:
            if self._has_room(peer):
                jobs = self._waiting.pop(peer)
                job = jobs.popleft()
                if jobs:
                    self._waiting[peer] = jobs
                self._waiting_count -= 1
                self._running.append(peer)
                job.place = peer
                self._begin(job, False)
                return

    def _has_room(self, peer: str) -> bool:
        return len(self._running) < RUNNING_MAX and self._running.count(peer) < RUNNING_PER_CLIENT_MAX

    def _begin(self, job: _Read, at_once: bool) -> None:
        self._scheduler.run(supervised_steps(job.owner, job.steps()), job.end, READING, job, job.pause, at_once=at_once)


class _Read:
    """One attempt at a read, and its client for the scheduler."""

    def __init__(
        self, reads: LongReads, call: LongCall, read: Callable[[View], Steps[bytes]], owner: supervision.Owner | None
    ) -> None:
        self.owner = owner
        self.call = call
        self.read = read
        self.done = False
        self.place: str | None = None
        self._reads = reads
        self._view: View

    @property
    def peer(self) -> str:
        return self.call.peer if self.place is None else self.place

    def steps(self) -> Steps[bytes]:
        view = self._view = self._reads.newest().copy()
        reader, steps = view.reader, self.read(view)
        openings_count = reader.openings_count
        while not self.call.done:
            if reader.openings_count != openings_count:  # that has ended the scans from before the view was pinned
                openings_count, steps = reader.openings_count, self.read(view)
            try:
                next(steps)
            except StopIteration as stop:
                response: bytes = stop.value
                return response
            yield
        return b""

    def pause(self) -> None:
        if self.place is not None or self._reads.place(self):
            self._view.hold()
        else:
            self.done = True

    def end(self, outcome: bytes | EtcdError) -> None:
        if self.place is not None:
            self._reads.release(self.place)
        supervision.run(self.owner, answer, self.call, outcome)


def answer(call: ReplyTarget, outcome: bytes | EtcdError) -> None:
    if isinstance(outcome, EtcdError):
        call.fail(status_of(outcome))
    elif not call.done:
        call.reply(outcome)
