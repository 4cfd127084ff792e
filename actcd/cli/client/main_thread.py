"""Lets the main thread of `lock` and `elect` wait for other threads and for signals together.

Only those threads call the members, so a signal never interrupts a call.
"""

from __future__ import annotations

import signal
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import CommandError
from actcd.cli.signals import end_on
from actcd.waiting import SIGNAL_POLL_S

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.blocking.workers import Workers


_INTERRUPTS: Final = (signal.SIGINT, signal.SIGTERM)


class Interrupted(CommandError):
    """A signal has ended the wait."""


class Task[T]:
    """A function that runs on another thread."""

    def __init__(self) -> None:
        self.outcome: tuple[T] | Exception | None = None

    @property
    def is_done(self) -> bool:
        """Whether the function has returned, or raised an exception."""
        return self.outcome is not None

    def result(self) -> T:
        """Return the result of the ended function, or raise its exception."""
        assert self.outcome is not None
        if isinstance(self.outcome, Exception):
            raise self.outcome
        return self.outcome[0]


class MainThread:
    """Handles SIGINT and SIGTERM from its creation on."""

    def __init__(self, workers: Workers) -> None:
        self.is_interrupted = False
        self._workers = workers
        self._wakes: SimpleQueue[None] = SimpleQueue()  # unlike an Event, it is safe in a signal handler
        for number in _INTERRUPTS:
            self.handle(number, end_on)  # a second signal ends the process immediately

    def handle(self, number: int, handler: Callable[[int], object]) -> None:
        """Call *handler* at the signal *number*, in place of any former one."""

        def on_signal(_number: int, _frame: object) -> None:
            self.is_interrupted = self.is_interrupted or number in _INTERRUPTS
            handler(number)
            self.wake()

        signal.signal(number, on_signal)

    def start[T](self, function: Callable[[], T]) -> Task[T]:
        """Run *function* on another thread."""
        task: Task[T] = Task()

        def run() -> None:
            try:
                task.outcome = (function(),)
            except Exception as error:  # noqa: BLE001 - passed to the main thread
                task.outcome = error
            self.wake()

        self._workers.start(run, "command")
        return task

    def do[T](self, function: Callable[[], T]) -> T:
        """Return the result of *function*.  Raises its exceptions, or Interrupted."""
        task = self.start(function)
        self.wait_until(lambda: task.is_done or self.is_interrupted)
        if self.is_interrupted:
            raise Interrupted("context canceled")
        return task.result()

    def wait_until(self, condition: Callable[[], bool]) -> None:
        """Check *condition* after each signal, ended task and wake(), and at least every SIGNAL_POLL_S."""
        while not condition():
            with suppress(Empty):
                self._wakes.get(timeout=SIGNAL_POLL_S)

    def wake(self) -> None:
        """Let wait_until() check its condition now.  For any thread."""
        self._wakes.put(None)
