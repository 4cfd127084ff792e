"""Syncs that run while the calling thread continues, in the kernel if possible.

A sync takes as long as dozens of requests. A Python thread needs the GIL before and after the sync, while the loop is
busy with it. The kernel needs no Python thread: io_uring's workers run on any processor; native AIO's worker waits for
the processor that the caller keeps busy, but most containers permit it. Both signal the end by an event descriptor,
which the loop watches. The package caio makes the system calls. If neither is available, a thread makes the syncs
(wal/thread_backend.py).
"""

from __future__ import annotations

import asyncio
import os
import select
import time
from contextlib import suppress
from functools import cache
from importlib.machinery import ExtensionFileLoader, PathFinder
from importlib.util import find_spec, module_from_spec
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Final

from actcd.wal import thread_backend

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

BACKENDS: Final = ("linux_uring", "linux_aio")
"""The kernel's backends, the fastest first."""

THREAD: Final = "a thread"
"""The backend that is always available."""

SPIN_S: Final = 0.0003
"""How long an idle loop polls for the end of a sync before it sleeps. Waking up takes a third of the time of a short
sync."""

_NATIVE_CONTEXTS: Final = {"linux_uring": "RingContext", "linux_aio": "AioContext"}
"""Since version 1.0, caio's backends are classes of one extension module."""

PROBE_TIMEOUT_S: Final = 5.0
"""A backend that does not finish its first sync in this time is not used. If the disk happened to be blocked, this only
costs speed."""


_REFUSALS: Final = (OSError, OverflowError, RuntimeError, SystemError, ValueError)
"""The exceptions with which caio reports errors of the system."""

_SIGN: Final = 1 << 63


class BackgroundSync:
    """Makes one sync at a time, for one thread. Create it with probe_backend()."""

    def __init__(self, name: str) -> None:
        """Use the backend *name*. Raises ImportError or OSError if caio or the kernel does not support it."""
        self.name = name
        """The backend's name for display."""
        backend = thread_backend if name == THREAD else _module(name)
        try:
            self._context: Any = backend.Context(max_requests=1)
        except _REFUSALS as error:
            raise OSError(f"{name}: {error}") from error
        self._make: Callable[[int], Any] = backend.Operation.fdsync
        self._flush: Callable[[], object] | None = getattr(self._context, "flush", None)
        self._operation: Any = None
        self._over = False
        self._error_number = 0
        self._loop: asyncio.AbstractEventLoop | None = None
        self.ended: Callable[[OSError | None], None]
        """Called at the end of each sync with its error, if any."""

    @property
    def busy(self) -> bool:
        """Whether a sync is running, or *ended* has not been called for it yet."""
        return self._operation is not None

    def watch(self, ended: Callable[[OSError | None], None]) -> None:
        """Let the running loop detect the end of syncs, and call *ended* for each."""
        if self.name == "linux_uring":
            # A thread's first request starts its worker in the kernel, which inherits the thread's CPUs. This one syncs
            # nothing, and precedes `pin-actors`.
            with suppress(OSError):
                _works(self, self._context.fileno)
        self.ended = ended
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._context.fileno, self.poll)

    def begin(self, descriptor: int) -> None:
        """Start to make everything durable that has been written to *descriptor*.

        Raises OSError if the kernel accepts no more requests. In this case no sync was started, and the backend should
        not be used again.
        """
        assert self._operation is None, "one at a time"
        operation = self._operation = self._make(descriptor)
        operation.set_callback(self._note)
        self._over = False
        try:
            self._context.submit(operation)
            if self._flush is not None:
                self._flush()
        except _REFUSALS as error:
            self._operation = None
            raise OSError(f"{self.name}: {error}") from error
        if self._over and self._loop is not None:  # finished immediately, which the descriptor does not signal
            self._loop.call_soon(self.poll)

    def poll(self) -> None:
        """Call *ended* if the sync has finished."""
        try:  # noqa: SIM105 - suppress costs three calls
            self._context.poll()
        except BlockingIOError:
            pass
        self._context.process_events()
        if self._operation is not None and self._over:
            self._operation = None
            number = self._error_number
            self.ended(OSError(number, os.strerror(number)) if number else None)

    def stay_awake(self) -> None:
        """Keep the loop from sleeping until the sync ends, for at most SPIN_S. It serves its sockets meanwhile."""
        if self.name != THREAD:  # a thread could not get the GIL
            self._spin(time.monotonic() + SPIN_S)

    def _spin(self, until_s: float) -> None:
        if self._operation is not None and self._loop is not None and time.monotonic() < until_s:
            os.sched_yield()
            self._loop.call_soon(self._spin, until_s)

    def wait(self, timeout_s: float) -> bool:
        """Wait for the end of the sync, and call *ended*. Return False after *timeout_s*."""
        self.poll()
        readable: select.poll | None = None
        while self.busy:
            if readable is None:
                readable = select.poll()
                readable.register(self._context.fileno, select.POLLIN)
            if not readable.poll(timeout_s * 1000):
                return False
            self.poll()
        return True

    def close(self) -> None:
        """Stop watching."""
        if self._loop is not None:
            self._loop.remove_reader(self._context.fileno)
            self._loop = None

    def release(self) -> None:
        """Free the kernel's context, whose descriptors would stay open until the next garbage collection.

        The object cannot be used afterwards.
        """
        del self._context, self._flush

    def _note(self, result: int) -> None:
        self._error_number = error_number(result)
        self._over = True


@cache
def _module(name: str) -> Any:  # a module
    """Return caio's backend *name* without importing its package, which would take a tenth of the start time."""
    module = _extension_module(name)
    if module is not None:
        return module
    native = _extension_module("_native")
    context = getattr(native, _NATIVE_CONTEXTS.get(name, ""), None)
    if native is None or context is None:
        raise ImportError(f"caio does not support {name} here")
    return SimpleNamespace(Context=context, Operation=native.Operation)


def _extension_module(name: str) -> Any:
    package = find_spec("caio")
    spec = None if package is None else PathFinder.find_spec(f"caio.{name}", package.submodule_search_locations)
    if spec is None or not isinstance(spec.loader, ExtensionFileLoader):
        return None
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def error_number(result: int) -> int:
    """Return the error number in a backend's *result*, or 0.

    It is negative; linux_aio returns it as an unsigned number.
    """
    return max(0, -result) if result < _SIGN else 2 * _SIGN - result


def probe_backend(folder: Path) -> BackgroundSync | None:
    """Return the best backend that can sync in *folder*, or None.

    The test syncs the folder itself. The system reports some errors only once, so a test on a file in use could hide
    one.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        for name in BACKENDS:
            with suppress(ImportError, OSError):
                backend = BackgroundSync(name)
                if _works(backend, descriptor):
                    return backend
    finally:
        os.close(descriptor)
    return None


def _works(backend: BackgroundSync, descriptor: int) -> bool:
    ends: list[OSError | None] = []
    backend.ended = ends.append
    backend.begin(descriptor)
    return backend.wait(PROBE_TIMEOUT_S) and ends == [None]
