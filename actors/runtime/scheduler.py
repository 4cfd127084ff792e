"""The scheduler of long work on a thread that also handles messages, and perhaps sockets.

A job is a generator (core/steps.py). It runs at once for a slice, in which most jobs end. The rest is queued, and runs
between the turns of the sockets: applying first, then reads in equal shares for each client, then upkeep. Each of the
three gets a slice in every turn, so none starves. Steps run on the thread of the job's actor, between its messages.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any, Final, Protocol

from actcd.core.errors import EtcdError, without_traceback

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.steps import Steps

APPLYING: Final = 0
READING: Final = 1
UPKEEP: Final = 2

SLICE_S: Final = 0.002
"""Time of a job at its start, and of applying in each turn. Reads get at most half of it, and upkeep a quarter."""

RUNNING_PER_CLIENT_MAX: Final = 4
"""This many jobs of a client take turns. Later ones wait for them, because each may gather a large response."""


class Client(Protocol):
    """The call that waits for a job."""

    @property
    def peer(self) -> str:
        """The client's address."""

    @property
    def done(self) -> bool:
        """Whether the result is no longer needed, which cancels the job."""


class _Job:
    __slots__ = ("client", "paused", "steps", "then")

    def __init__(
        self, steps: Steps[Any], then: Callable[[Any], None], client: Client | None, paused: Callable[[], None] | None
    ) -> None:
        self.steps = steps
        self.then = then
        self.client = client
        self.paused = paused


class Scheduler:
    """Belongs to one dispatcher, and is used on its thread."""

    def __init__(self, now_s: Callable[[], float], wake: Callable[[], None], slice_s: float = SLICE_S) -> None:
        """*wake* schedules a call of turn() after the sockets' next turn."""
        self._now_s = now_s
        self._wake = wake
        self._slice_s = slice_s
        self._queues: list[dict[str, deque[_Job]]] = [{}, {}, {}]
        """For each priority, the jobs by their client's address. The first client is the next to run."""
        self.counts = [0, 0, 0]
        """The number of queued jobs of each priority."""
        self._turn_ended_s = 0.0
        self._is_woken = False
        self._is_behind = False
        """Whether a new job has used up its slice since the last turn. Later ones then get a single step."""

    def run(
        self,
        steps: Steps[Any],
        then: Callable[[Any], None],
        priority: int,
        client: Client | None = None,
        paused: Callable[[], None] | None = None,
        *,
        at_once: bool = True,
    ) -> None:
        """Run *steps*, and call *then* with their result or EtcdError, which may happen before this method returns.

        *paused* is called after each slice in which the job has not ended, before anything else runs on this thread.
        A job that follows another one must not start *at_once*, because the chain would keep the thread.
        """
        job = _Job(steps, then, client, paused)
        if not at_once:
            self._add(job, priority)
        elif not self._advance(job, 0.0 if self._is_behind else self._now_s() + self._slice_s):
            self._is_behind = True
            self._add(job, priority)

    def turn(self) -> None:
        """Give each priority its slice.

        Long reads get no more time than the thread's other work has taken since the last turn. So a light client waits
        for one step, and under a heavy load they still get their share.
        """
        self._is_woken = self._is_behind = False
        others_s = self._now_s() - self._turn_ended_s
        for priority in (APPLYING, READING, UPKEEP):
            slice_s = self._slice_s / (1 << priority)
            if priority == READING:
                slice_s = min(slice_s, max(others_s, slice_s / 8))
            until_s = self._now_s() + slice_s
            while self.counts[priority]:
                self._continue_next(priority, until_s)
                if self._now_s() >= until_s:
                    break
        self._turn_ended_s = self._now_s()
        if any(self.counts):
            self._wake_once()

    def cancel_all(self) -> None:
        """Drop the queued jobs, without calling their functions."""
        self._queues, self.counts = [{}, {}, {}], [0, 0, 0]

    def _continue_next(self, priority: int, until_s: float) -> None:
        queue = self._queues[priority]
        address = next(iter(queue))
        jobs = queue.pop(address)
        job = jobs.popleft()
        if jobs:
            queue[address] = jobs
        self.counts[priority] -= 1
        if not (job.client is not None and job.client.done) and not self._advance(job, until_s):
            self._add(job, priority, RUNNING_PER_CLIENT_MAX - 1)

    def _advance(self, job: _Job, until_s: float) -> bool:
        """Run at least one step, and more until *until_s*. Return whether the job has ended."""
        outcome: object = None
        try:
            next(job.steps)
            while self._now_s() < until_s:
                next(job.steps)
        except StopIteration as stop:
            outcome = stop.value
        except EtcdError as error:
            outcome = without_traceback(error)
        else:
            if job.paused is not None:
                job.paused()
            return False
        job.then(outcome)
        return True

    def _add(self, job: _Job, priority: int, place: int = -1) -> None:
        jobs = self._queues[priority].setdefault("" if job.client is None else job.client.peer, deque())
        jobs.insert(len(jobs) if place < 0 else place, job)
        self.counts[priority] += 1
        self._wake_once()

    def _wake_once(self) -> None:
        if not self._is_woken:
            self._is_woken = True
            self._wake()


def unsliced() -> Scheduler:
    """Return a scheduler for a thread that may block. It runs each job to its end at once."""
    scheduler: Scheduler = Scheduler(lambda: 0.0, lambda: scheduler.turn(), 1.0)  # noqa: PLW0108 - not defined yet
    return scheduler
