"""The scheduler of long work on a thread that also handles messages, and perhaps sockets.

A job is a generator (core/steps.py). It runs at once for a slice, in which most jobs end. The rest is queued, and runs
between the turns of the sockets: applying first, then reads that have not begun, then long reads in equal shares for
each client, then upkeep. Each of the four gets a slice in every turn, so none starves. Steps run on the thread of the
job's actor, between its messages.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any, Final

from actcd.core.errors import EtcdError, without_traceback

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.steps import Client, Steps

APPLYING: Final = 0
BEGINNING: Final = 1
READING: Final = 2
UPKEEP: Final = 3

SLICE_S: Final = 0.002
"""Seconds for which a new job runs before it is queued. The slices in each turn are derived from this value."""

NEW_SLICES_MAX: Final = 10
"""Maximum number of slices for all new jobs between two turns, because thousands may become ready at once."""

REST_TURNS: Final = 16
"""Number of turns without reads after a read has waited for a cold disk. The pause lasts at most as long as that wait.
A request needs several turns, and would otherwise wait for the disk in each."""

RUNNING_PER_CLIENT_MAX: Final = 4
"""Maximum number of a client's jobs that share its time. Others wait, because each may build a large response."""


class Share:
    """Stands in for a client, so that several of the member's own jobs get one share of the time together."""

    def __init__(self, name: str) -> None:
        self.peer = name
        self.done = False


class _Job:
    __slots__ = ("client", "paused", "steps", "then")

    def __init__(
        self, steps: Steps[Any], then: Callable[[Any], None], client: Client | None, paused: Callable[[], None] | None
    ) -> None:
        self.steps = steps
        self.then = then
        self.client = client
        self.paused = paused

    @property
    def is_cancelled(self) -> bool:
        return self.client is not None and self.client.done


class Scheduler:
    """Runs jobs in slices. Belongs to one dispatcher, and is used on its thread."""

    def __init__(self, now_s: Callable[[], float], wake: Callable[[], None], slice_s: float = SLICE_S) -> None:
        """*wake* schedules a call of turn() after the sockets' next turn."""
        self._now_s = now_s
        self._wake = wake
        self._slice_s = slice_s
        self._queues: list[dict[str, deque[_Job]]] = [{}, {}, {}, {}]
        """For each priority, the jobs by their client's address. The first client is the next to run."""
        self.counts = [0, 0, 0, 0]
        """The number of queued jobs of each priority."""
        self._woken_s = 0.0
        self._is_woken = False
        self._is_behind = False
        """Whether a new job was queued or the scheduler is exhausted. Further ones in this turn get a single step."""
        self._new_s = 0.0
        self._rest_turns = 0
        self._rest_until_s = 0.0

    @property
    def is_exhausted(self) -> bool:
        """Whether new jobs have used up their time since the last turn."""
        return self._new_s > NEW_SLICES_MAX * self._slice_s

    def run(
        self,
        steps: Steps[Any],
        then: Callable[[Any], None],
        priority: int,
        client: Client | None = None,
        paused: Callable[[], None] | None = None,
        *,
        at_once: bool = True,
        first_slices: float = 1.0,
    ) -> None:
        """Run *steps*, and call *then* with their result or EtcdError, which may happen before this method returns.

        *paused* is called after each slice in which the job has not ended, before anything else runs on this thread.
        A job that follows another one must not start *at_once*, because the chain would keep the thread.
        *first_slices* is the time for which it runs at once.
        """
        job = _Job(steps, then, client, paused)
        if not at_once:
            self._add(job, priority)
            return
        began_s = self._now_s()
        has_ended = self._advance(job, 0.0 if self._is_behind else began_s + first_slices * self._slice_s)
        if not has_ended and not job.is_cancelled:
            self._add(job, priority)
        if priority != APPLYING:  # applying has only one job at a time
            self._new_s += self._now_s() - began_s
        if not has_ended or self.is_exhausted:
            self._is_behind = True
            self._wake_once()

    def turn(self) -> None:
        """Give each priority its slice."""
        self._is_woken = self._is_behind = False
        self._new_s = 0.0
        others_s = self._now_s() - self._woken_s
        for priority in (APPLYING, BEGINNING, READING, UPKEEP):
            if priority == READING and self._rest_turns and self._now_s() < self._rest_until_s:
                self._rest_turns -= 1
                continue
            until_s = self._now_s() + self._slice_of(priority, others_s)
            while self.counts[priority]:
                self._continue_next(priority, until_s)
                if self._now_s() >= until_s:
                    break
            if priority == READING and (overrun_s := self._now_s() - until_s) > 2 * self._slice_s:
                self._rest_turns, self._rest_until_s = REST_TURNS, until_s + 2 * overrun_s
        self._woken_s = self._now_s()
        if any(self.counts):
            self._wake_once()

    def cancel_all(self) -> None:
        """Drop the queued jobs, without calling their functions."""
        self._queues, self.counts = [{}, {}, {}, {}], [0, 0, 0, 0]

    def _slice_of(self, priority: int, others_s: float) -> float:
        """Return the slice of *priority*. It grows with *others_s*, the time of other work since the last turn.

        So a light client waits only briefly, and under a heavy load the jobs still get their share.
        """
        slice_s = self._slice_s
        if priority == APPLYING:  # a write takes longer to apply than to receive, and all clients wait for a backlog
            return max(slice_s, 4 * min(others_s, slice_s))
        if priority == BEGINNING:
            return slice_s
        if priority == READING:
            return max(min(others_s, slice_s / 2), slice_s * min(self.counts[READING] / 16, 1.0))
        return max(slice_s / 4, min(others_s / 2, slice_s))

    def _continue_next(self, priority: int, until_s: float) -> None:
        queue = self._queues[priority]
        address = next(iter(queue))
        jobs = queue.pop(address)
        job = jobs.popleft()
        if jobs:
            queue[address] = jobs
        self.counts[priority] -= 1
        if not job.is_cancelled and not self._advance(job, until_s) and not job.is_cancelled:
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
            self._is_woken, self._woken_s = True, self._now_s()
            self._wake()


def unsliced() -> Scheduler:
    """Return a scheduler for a thread that may block. It runs each job to its end at once."""
    scheduler: Scheduler = Scheduler(lambda: 0.0, lambda: scheduler.turn(), 1.0)  # noqa: PLW0108 - not defined yet
    return scheduler
