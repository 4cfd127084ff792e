"""The primitives of the asyncio client: tasks, locks, connections and the clock."""

from __future__ import annotations

import asyncio
import inspect
from collections import OrderedDict
from contextlib import suppress
from contextvars import Context
from functools import wraps
from typing import TYPE_CHECKING, Any, Final, Self, cast

from actcd.client.drivers.aio_channel import Channel, check_loop_kind
from actcd.client.drivers.aio_job import Job, JobFunction
from actcd.client.drivers.aio_shield import Shield, Shielded
from actcd.client.drivers.system import now
from actcd.net import dialing

if TYPE_CHECKING:
    import socket
    from collections.abc import Awaitable, Callable, Generator
    from types import TracebackType

    from actcd.net.dialing import Address
    from actcd.net.lookups import Lookup

__all__ = [
    "Background",
    "Cancelled",
    "Channel",
    "Job",
    "JobFunction",
    "Lock",
    "Shield",
    "Shielded",
    "Signal",
    "Startable",
    "complete",
    "connect_any",
    "coroutine_function",
    "current",
    "for_caller",
    "interrupts_client",
    "now",
    "opened",
    "run_blocking",
    "wait_for_lookup",
    "wait_in_place",
]


Cancelled = asyncio.CancelledError

_tasks: Final[set[asyncio.Task[None]]] = set()
"""Unfinished background tasks.  The loop has only weak references to them."""
_callers: Final[dict[object, object]] = {}
"""The tasks that run a method of for_caller(), and the tasks that called it."""


def current() -> object:
    """Return the calling task; None outside of a loop."""
    try:
        task = asyncio.current_task()
    except RuntimeError:
        return None
    return _callers.get(task, task)


def for_caller[F: Callable[..., Awaitable[object]]](method: F) -> F:
    """Make current() within *method* the task that calls it, even if wait_for() or shield() runs it in another."""

    @wraps(method)
    async def run(caller: object, /, *arguments: object, **options: object) -> object:
        task = asyncio.current_task()
        if caller is None or caller is current():
            return await method(*arguments, **options)
        _callers[task] = caller
        try:
            return await method(*arguments, **options)
        finally:
            _callers.pop(task, None)

    @wraps(method)
    def call(*arguments: object, **options: object) -> object:
        return run(current(), *arguments, **options)

    return coroutine_function(cast("F", call))


def coroutine_function[F: Callable[..., Awaitable[object]]](function: F) -> F:
    """Mark a plain *function* that returns a coroutine, because mocks and frameworks ask for that."""
    return inspect.markcoroutinefunction(function)


def interrupts_client() -> bool:
    """Return False: signal handlers cannot await calls."""
    return False


async def run_blocking[T](function: Callable[[], T]) -> T:
    """Call *function*, which waits for the disk, on another thread."""
    return await asyncio.to_thread(function)


async def wait_for_lookup(lookup: Lookup[Any], timeout_s: float) -> None:
    """Wait until *lookup* is over, or for *timeout_s*."""
    await lookup.wait_async(timeout_s)


async def connect_any(addresses: list[Address], timeout_s: float) -> tuple[socket.socket, Address]:
    """Return a connection to the first of *addresses* that answers, and that one; raises WireError and OSError."""
    check_loop_kind()
    async with asyncio.timeout(timeout_s):
        return await dialing.connect_any_async(addresses)


def wait_in_place(signal: Signal, timeout_s: float) -> None:
    """Return at once: a function that is not awaited must not block the loop."""


def opened(thing: Startable) -> Any:
    """Return *thing*, which the program awaits or enters."""
    return thing


async def complete(result: object) -> object:
    """Return the result of a callback, and await it if it is a coroutine."""
    return await result if asyncio.iscoroutine(result) else result


class Startable:
    """A resource that starts when it is awaited or entered, and ends with its ``async with`` block or by close()."""

    async def start(self) -> None:
        """Start, unless already started."""
        raise NotImplementedError

    async def close(self) -> None:
        """Release the resource."""
        raise NotImplementedError

    async def aclose(self) -> None:
        """Release the resource, for contextlib.aclosing()."""
        await self.close()

    def __await__(self) -> Generator[Any, None, Self]:
        yield from self.start().__await__()
        return self

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()


class Signal:
    """Wakes tasks that wait for something to change."""

    def __init__(self) -> None:
        self.count = 0
        """The number of calls of set(), for wait()."""
        self._waiting: set[asyncio.Future[None]] = set()

    def set(self) -> None:
        """Wake all waiting tasks."""
        self.count += 1
        for each in self._waiting:
            _wake(each)
        self._waiting.clear()

    async def wait(self, seen_count: int, timeout_s: float | None = None) -> bool:
        """Wait until it is set more often than *seen_count*; return False if it was not in time.

        It does not use asyncio.timeout(), which works by a cancellation that shielded work may ignore.
        """
        if self.count <= seen_count:
            loop = asyncio.get_running_loop()
            waiter = loop.create_future()
            self._waiting.add(waiter)
            timer = None if timeout_s is None else loop.call_later(timeout_s, _wake, waiter)
            try:
                await waiter
            finally:
                self._waiting.discard(waiter)
                if timer is not None:
                    timer.cancel()
        return self.count > seen_count


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done() and not waiter.get_loop().is_closed():
        waiter.set_result(None)


class Lock:
    """A fair lock with the methods of threading's.  Unlike asyncio's, it can be used in one loop after another."""

    def __init__(self) -> None:
        self._owner: asyncio.Task[Any] | None = None
        self._waiting: OrderedDict[asyncio.Task[Any] | None, Signal] = OrderedDict()

    async def acquire(self, timeout: float | None = None) -> bool:  # noqa: ASYNC109 - as threading.Lock has it
        """Return False if the lock was not free within *timeout* seconds."""
        task = asyncio.current_task()
        if self._owner is None or not self._owner.get_loop().is_running():
            self._owner = task
            self._waiting.clear()  # the tasks of a former loop
            return True
        waiter = self._waiting[task] = Signal()
        try:
            await waiter.wait(0, timeout)
        except asyncio.CancelledError:
            if self._owner is task:
                self.release()
            raise
        finally:
            self._waiting.pop(task, None)
        return self._owner is task

    def release(self) -> None:
        """Pass the lock on to the next task; raises RuntimeError if the current task does not hold it."""
        if self._owner is None or self._owner is not asyncio.current_task():
            raise RuntimeError("the lock is not held by this task")
        self._owner = None
        if self._waiting:
            self._owner, waiter = self._waiting.popitem(last=False)
            waiter.set()

    async def __aenter__(self) -> None:
        await self.acquire()

    async def __aexit__(self, *error: object) -> None:
        with suppress(RuntimeError):  # the coroutine is destroyed after the end of its loop
            self.release()


class Background:
    """A coroutine function that runs as a task.  It outlives its caller, so it inherits no context variables."""

    def __init__(self, function: Callable[[], Awaitable[None]], name: str) -> None:
        self._task = Context().run(asyncio.ensure_future, function())
        self._task.set_name(name)
        _tasks.add(self._task)
        self._task.add_done_callback(_tasks.discard)

    @property
    def is_running(self) -> bool:
        """Whether it has not returned yet, and belongs to the running loop."""
        return not self._task.done() and self._task.get_loop() is asyncio.get_running_loop()

    @property
    def is_aborted(self) -> bool:
        """Whether its loop has ended before it could return."""
        return self._task.cancelled() or (not self._task.done() and self._task.get_loop().is_closed())

    @property
    def is_current(self) -> bool:
        """Whether the caller runs in this task."""
        return self._task is asyncio.current_task()

    async def join(self) -> None:
        """Wait until the task has ended, unless it is the calling task."""
        if self.is_running and not self.is_current:
            await asyncio.wait([self._task])
