"""Work of the asyncio client that continues when the call that wanted it is cancelled."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

from actcd.client.errors import Closed, EtcdError, OutcomeUnknown
from actcd.client.log import logger

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


_tasks: Final[set[asyncio.Task[None]]] = set()
"""The loop has only weak references to its tasks."""


class _FinishingTask(asyncio.Task[None]):
    """Ignores cancel(), so that a program which cancels all tasks at its end, as asyncio.run() does, waits for it."""

    def cancel(self, msg: object = None) -> bool:  # noqa: ARG002 - asyncio's interface
        return False


class _Result[T]:
    """The result of work that has succeeded, which may itself be None."""

    def __init__(self, value: T) -> None:
        self.value = value


class Shielded[T]:
    """Work in a task of its own.  Its result goes either to a caller of result(), or to *undo*."""

    def __init__(
        self, work: Callable[[], Awaitable[T]], undo: Callable[[T], Awaitable[object]] | None, must_finish: bool
    ) -> None:
        self.undo = undo
        self.must_finish = must_finish
        self._outcome: _Result[T] | Exception | None = None
        self._is_taken = False
        self._ended, self._unawaited = asyncio.Event(), asyncio.Event()
        self.task = (_FinishingTask if must_finish else asyncio.create_task)(self._run(work), name="etcd shielded call")
        _tasks.add(self.task)
        self.task.add_done_callback(self._end)

    @property
    def is_abandoned(self) -> bool:
        """Whether its caller was cancelled, and another one can still get the result."""
        return self._unawaited.is_set() and not self._is_taken and self.task.get_loop() is asyncio.get_running_loop()

    async def result(self) -> T:
        """Return the result of the work, or raise its error."""
        self._unawaited.clear()
        try:
            await self._ended.wait()
        finally:
            if not self.task.get_loop().is_closed():
                self._unawaited.set()
        self._is_taken = True
        if isinstance(self._outcome, _Result):
            return self._outcome.value
        raise self._outcome or Closed("the client is closed, or its tasks were cancelled")

    async def _run(self, work: Callable[[], Awaitable[T]]) -> None:
        try:
            self._outcome = _Result(await work())
        except Exception as error:  # noqa: BLE001 - result() raises it
            self._outcome = error
        self._ended.set()
        if self.undo is None:
            return
        while not self._unawaited.is_set():
            await self._unawaited.wait()
        if self._is_taken:
            return
        try:
            await self.undo(await self.result())
        except EtcdError as error:
            if isinstance(self._outcome, _Result | OutcomeUnknown):  # after other errors, the work has had no effect
                logger().warning("a cancelled call may have had an effect that was not undone: %s", error)

    def _end(self, task: asyncio.Task[None]) -> None:
        _tasks.discard(task)
        self._ended.set()


class Shield:
    """The shielded work on one connection, which belongs to one event loop at a time."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._running: dict[asyncio.Task[None], Shielded[Any]] = {}

    def check_loop(self) -> None:
        """Adopt the running loop; raises RuntimeError if the former one is running, too."""
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            if self._loop is not None and self._loop.is_running():
                raise RuntimeError(
                    "this AsyncClient is in use by another event loop that is still running: "
                    "give each loop a client of its own, or share a blocking Client among threads"
                )
            self._loop, self._running = loop, {}

    def start[T](
        self,
        work: Callable[[], Awaitable[T]],
        undo: Callable[[T], Awaitable[object]] | None = None,
        *,
        must_finish: bool = False,
    ) -> Shielded[T]:
        """Start *work*, whose result() has to be awaited next.  Work that *must_finish* needs a time limit."""
        self.check_loop()
        shielded = Shielded(work, undo, must_finish)
        self._running[shielded.task] = shielded
        shielded.task.add_done_callback(self._running.pop)
        return shielded

    async def settle(self, timeout_s: float) -> None:
        """Wait for the work that must finish, and at most *timeout_s* for other work that may have to be undone."""
        if tasks := [each.task for each in self._others() if each.undo is not None]:
            await asyncio.wait(tasks, timeout=timeout_s)
        if tasks := [each.task for each in self._others() if each.must_finish]:
            await asyncio.wait(tasks)

    async def close(self) -> None:
        """Cancel all work, and wait for its end."""
        if tasks := [each.task for each in self._others()]:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    def _others(self) -> list[Shielded[Any]]:
        if self._loop is not asyncio.get_running_loop():
            return []
        return [each for each in self._running.values() if each.task is not asyncio.current_task()]
