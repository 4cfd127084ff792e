"""Reads that outlast their first slice. A limited number of them run, and the others wait before they begin.

A running read has a pinned view, and gathers its response. A waiting one has neither, so thousands can wait. Every read
is tried first, so a short one waits for no place. Scans (reads of many steps) and pages (reads of few steps) have
separate limits, so a page does not wait for scans. In a crowd, that try is shorter, and goes round-robin by client.

A connection is congested while it has many unsent responses. Its reads then wait, unless their responses are small.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.actors.runtime.call_jobs import supervised_steps
from actcd.actors.runtime.scheduler import BEGINNING, READING, RUNNING_PER_CLIENT_MAX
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
"""Maximum number of running reads of a listener: half of them scans, and half pages."""
WAITING_MAX = 50_000
"""One connection's limit for each of untried reads, waiting scans and waiting pages. Further ones are rejected."""

PAGE_STEPS_MAX: Final = 32
"""A read becomes a scan after this many steps. If too many scans run then, it waits, and later starts over."""

CROWDED_SLICES: Final = 0.5
"""The length of a try in a crowd. A page of 500 keys ends in it, and after a longer read, there is time for others."""

SMALL_RESPONSE_BYTES_MAX: Final = 16 << 10


class LongReads:
    """Runs the long reads of a listener, and belongs to its thread. *newest* returns the latest view."""

    def __init__(self, scheduler: Scheduler, newest: Callable[[], View]) -> None:
        self.newest = newest
        self.congested: set[str] = set()
        """The addresses of the clients whose connections are congested."""
        self.pages = _Places(self, "")
        self.scans = _Places(self, " scans")
        self._scheduler = scheduler
        self._untried = _Waiting()
        self._is_trying = False

    def run(self, call: LongCall, read: Callable[[View], Steps[bytes]], at_once: bool) -> None:
        job = _Read(self, call, read, supervision.owner())
        if at_once or self.pages.take(job):
            self.begin(job, at_once)

    def try_later(self, call: LongCall, read: Callable[[View], Steps[bytes]]) -> None:
        """Try *read* after at most one try of each other client."""
        self._untried.add(_Read(self, call, read, supervision.owner()))
        if not self._is_trying:
            self._is_trying = True
            self._scheduler.run(self._try_all(), lambda _: None, BEGINNING, at_once=False)

    def _try_all(self) -> Steps[None]:
        untried = self._untried
        while untried.by_peer:
            self.begin(untried.pop(next(iter(untried.by_peer))), True, CROWDED_SLICES)
            yield
        self._is_trying = False

    def set_congested(self, peer: str, is_congested: bool) -> None:
        if is_congested:
            self.congested.add(peer)
        else:
            self.congested.discard(peer)
            self.pages.fill()
            self.scans.fill()

    def begin(self, job: _Read, at_once: bool, first_slices: float = 1.0) -> None:
        steps = supervised_steps(job.owner, job.steps())
        self._scheduler.run(steps, job.end, READING, job, job.pause, at_once=at_once, first_slices=first_slices)


class _Waiting:
    """Reads that have not begun. Their clients are served round-robin."""

    def __init__(self) -> None:
        self.by_peer: dict[str, deque[_Read]] = {}

    def add(self, job: _Read) -> None:
        jobs = self.by_peer.setdefault(job.call.peer, deque())
        if len(jobs) < WAITING_MAX:
            jobs.append(job)
        else:
            supervision.run(job.owner, job.call.fail, status_of(TooManyRequests()))

    def pop(self, peer: str) -> _Read:
        """Return the oldest read of *peer*, which becomes the last client."""
        jobs = self.by_peer.pop(peer)
        job = jobs.popleft()
        if jobs:
            self.by_peer[peer] = jobs
        return job


class _Places:
    """The running and waiting reads of one kind: scans or pages.

    *suffix* is appended to a client's address, so that each kind has its own share in the scheduler.
    """

    def __init__(self, reads: LongReads, suffix: str) -> None:
        self.suffix = suffix
        self.running: list[str] = []
        """The client's address for each running read."""
        self._reads = reads
        self._waiting = _Waiting()

    def take(self, job: _Read) -> bool:
        """Count *job* as running. If too many run, queue it to start over later, and return False."""
        peer = job.call.peer
        if self._has_room(peer):
            self._place(job, peer)
            return True
        self._waiting.add(_Read(self._reads, job.call, job.read, job.owner))
        return False

    def fill(self) -> None:
        """Give the free places to waiting reads."""
        while (
            len(self.running) < RUNNING_MAX // 2
            and (peer := next(filter(self._has_room, self._waiting.by_peer), None)) is not None
        ):
            job = self._waiting.pop(peer)
            self._place(job, peer)
            self._reads.begin(job, False)

    def _has_room(self, peer: str) -> bool:
        running = self.running
        return (
            len(running) < RUNNING_MAX // 2
            and running.count(peer) < RUNNING_PER_CLIENT_MAX
            and peer not in self._reads.congested
        )

    def _place(self, job: _Read, peer: str) -> None:
        self.running.append(peer)
        job.places, job.address = self, peer


class _Read:
    """One attempt at a read, and its client for the scheduler."""

    def __init__(
        self, reads: LongReads, call: LongCall, read: Callable[[View], Steps[bytes]], owner: supervision.Owner | None
    ) -> None:
        self.owner = owner
        self.call = call
        self.read = read
        self.done = False
        self.places: _Places | None = None
        """The kind of reads among which it counts as running, under the client's `address`; None before that."""
        self.address = ""
        self._steps_count = 0
        self._reads = reads
        self._view: View

    @property
    def peer(self) -> str:
        return self.call.peer if self.places is None else self.address + self.places.suffix

    def steps(self) -> Steps[bytes]:
        view = self._view = self._reads.newest().copy()
        steps = self.read(view)
        while not self.call.done:
            try:
                next(steps)
            except StopIteration as stop:
                response: bytes = stop.value
                return response
            self._steps_count += 1
            yield
        return b""

    def pause(self) -> None:
        reads = self._reads
        wanted = reads.scans if self._steps_count > PAGE_STEPS_MAX else self.places or reads.pages
        if wanted is not self.places:
            self._leave()
            self.done = not wanted.take(self)
        if not self.done:
            self._view.hold()

    def end(self, outcome: bytes | EtcdError) -> None:
        reads = self._reads
        is_large = isinstance(outcome, bytes) and len(outcome) > SMALL_RESPONSE_BYTES_MAX
        if is_large and self.places is None and reads.congested and self.call.peer in reads.congested:
            reads.pages.take(self)  # drop the response, and repeat the read when the congestion ends
            return
        supervision.run(self.owner, answer, self.call, outcome)
        self._leave()

    def _leave(self) -> None:
        places, self.places = self.places, None
        if places is not None:
            places.running.remove(self.address)
            places.fill()


def answer(call: ReplyTarget, outcome: bytes | EtcdError) -> None:
    if isinstance(outcome, EtcdError):
        call.fail(status_of(outcome))
    elif not call.done:
        call.reply(outcome)
