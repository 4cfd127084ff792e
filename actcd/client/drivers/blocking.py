"""The primitives of the blocking client: threads, locks, connections and the clock."""

from __future__ import annotations

import sys
import threading
from contextvars import Context
from os import getpid
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Self

from actcd.client.drivers.blocking_channel import WAIT_S_MAX, Channel, unless_forked
from actcd.client.drivers.blocking_job import Job, JobFunction
from actcd.client.drivers.blocking_shield import Shield, Shielded
from actcd.client.drivers.system import now
from actcd.client.drivers.uwsgi_master import prepare_for_fork
from actcd.net import dialing

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable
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


Lock = threading.RLock
"""Only its owner can release it."""
Cancelled = BaseException
"""Interrupts a call: KeyboardInterrupt, SystemExit from a signal handler, or a timeout of gevent or eventlet."""


def current() -> object:
    """Return the calling thread."""
    return threading.current_thread()


def for_caller[T](method: T) -> T:
    """Return *method*, which always runs on the thread that calls it."""
    return method


def coroutine_function[T](function: T) -> T:
    """Return *function*, which needs no mark here."""
    return function


def interrupts_client() -> bool:
    """Whether the program's code that has called the client runs within another call, as a signal handler may.

    The interrupted call may hold locks, so this thread must not wait for threads that need them.
    """
    frame, changes_count, was_ours = sys._getframe().f_back, 0, True  # noqa: SLF001 - inspect is slow to import
    while frame is not None:
        is_ours = frame.f_globals.get("__name__", "").startswith("actcd.client.")
        changes_count += is_ours != was_ours
        frame, was_ours = frame.f_back, is_ours
    return changes_count > 1


def run_blocking[T](function: Callable[[], T]) -> T:
    """Call *function*, which waits for the disk."""
    return function()


def wait_for_lookup(lookup: Lookup[Any], timeout_s: float) -> None:
    """Wait until *lookup* is over, or for *timeout_s*."""
    lookup.wait(timeout_s)


def connect_any(addresses: list[Address], timeout_s: float) -> tuple[socket.socket, Address]:
    """Return a connection to the first of *addresses* that answers, and that one; raises OSError."""
    process_id = getpid()
    plug, address = dialing.connect_any(addresses, min(timeout_s, WAIT_S_MAX))
    return unless_forked(plug, process_id), address


def wait_in_place(signal: Signal, timeout_s: float) -> None:
    """Wait until *signal* has been set, within a function that the asyncio client does not await."""
    signal.wait(0, timeout_s)


def opened(thing: Startable) -> Any:
    """Start *thing*, and return it."""
    thing.start()
    return thing


def complete(result: object) -> object:
    """Return the result of a callback; raises TypeError if it is a coroutine, which would never run."""
    if isinstance(result, CoroutineType):
        result.close()
        raise TypeError("only AsyncClient accepts an async function as a callback")
    return result


class Startable:
    """A resource that starts when it is created, and ends with its ``with`` block or by close()."""

    def start(self) -> None:
        """Start, unless already started."""
        raise NotImplementedError

    def close(self) -> None:
        """Release the resource."""
        raise NotImplementedError

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class Signal:
    """Wakes threads that wait for something to change."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._count = 0

    @property
    def count(self) -> int:
        """The number of calls of set(), for wait()."""
        return self._count

    def set(self) -> None:
        """Wake all waiting threads."""
        with self._condition:
            self._count += 1
            self._condition.notify_all()

    def wait(self, seen_count: int, timeout_s: float | None = None) -> bool:
        """Wait until it is set more often than *seen_count*; return False if it was not in time."""
        with self._condition:
            limit_s = None if timeout_s is None else min(timeout_s, WAIT_S_MAX)
            return self._condition.wait_for(lambda: self._count > seen_count, limit_s)


class Background:
    """A function on a daemon thread.  It outlives its caller, so it inherits no context variables."""

    def __init__(self, function: Callable[[], None], name: str) -> None:
        self._thread = threading.Thread(target=Context().run, args=(function,), name=name, daemon=True)
        self._thread.start()
        prepare_for_fork(self._thread)

    @property
    def is_running(self) -> bool:
        """Whether the function is running."""
        return self._thread.is_alive()

    @property
    def is_aborted(self) -> bool:
        """False: threads are never cancelled."""
        return False

    @property
    def is_current(self) -> bool:
        """Whether the caller runs on this thread."""
        return self._thread is threading.current_thread()

    def join(self) -> None:
        """Wait until the thread has ended, unless it is the calling thread."""
        if not self.is_current:
            self._thread.join()
