"""Connections, tasks and the clock of the asyncio client."""

from __future__ import annotations

import asyncio
import socket
import time
from typing import TYPE_CHECKING, Any, Final, Self

from actcd.client.forks import note_fork
from actcd.client.outcome import WireError
from actcd.client.wire import Wire

if TYPE_CHECKING:
    import ssl
    from collections.abc import Awaitable, Callable, Generator
    from contextvars import Context
    from types import TracebackType

    from actcd.client.endpoints import Endpoint
    from actcd.client.http2 import Call, Limits

READ_BYTES: Final = 262_144
_CLOCK: Final = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

Cancelled = asyncio.CancelledError

_tasks: Final[set[asyncio.Task[None]]] = set()
"""Unfinished background tasks.  The loop has only weak references to them."""


def now() -> float:
    """Return monotonic seconds that include suspensions of the machine, during which leases expire, too."""
    return time.clock_gettime(_CLOCK)


def opened(thing: Startable) -> Any:
    """Return *thing*, which the program awaits or enters."""
    return thing


async def complete(result: object) -> None:
    """Await the result of a callback if it is a coroutine."""
    if asyncio.iscoroutine(result):
        await result


class Startable:
    """A resource that starts when it is awaited or entered, and ends with its ``async with`` block or by close()."""

    async def start(self) -> None:
        """Start, unless already started."""
        raise NotImplementedError

    async def close(self) -> None:
        """Release the resource."""
        raise NotImplementedError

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
            if not each.done():
                each.set_result(None)
        self._waiting.clear()

    async def wait(self, seen_count: int, timeout_s: float | None = None) -> bool:
        """Wait until it is set more often than *seen_count*; return False if it was not in time."""
        while self.count <= seen_count:
            turn = asyncio.get_running_loop().create_future()
            self._waiting.add(turn)
            try:
                async with asyncio.timeout(timeout_s):
                    await turn
            except TimeoutError:
                return False
            finally:
                self._waiting.discard(turn)
        return True


class Lock:
    """A lock with the methods of threading's.  Unlike asyncio's, it can be used in one loop after another."""

    def __init__(self) -> None:
        self._owner: asyncio.Task[Any] | None = None
        self._released = Signal()

    async def acquire(self, timeout: float | None = None) -> bool:  # noqa: ASYNC109 - as threading.Lock has it
        """Return False if the lock was not free within *timeout* seconds."""
        deadline_s = None if timeout is None else now() + timeout
        while self._owner is not None:
            if not await self._released.wait(self._released.count, None if deadline_s is None else deadline_s - now()):
                return False
        self._owner = asyncio.current_task()
        return True

    def release(self) -> None:
        """Release the lock; raises RuntimeError if the current task does not hold it."""
        if self._owner is None or self._owner is not asyncio.current_task():
            raise RuntimeError("the lock is not held by this task")
        self._owner = None
        self._released.set()

    async def __aenter__(self) -> None:
        await self.acquire()

    async def __aexit__(self, *error: object) -> None:
        self.release()


class Background:
    """A coroutine function that runs as a task."""

    def __init__(self, function: Callable[[], Awaitable[None]], name: str) -> None:
        self._task = asyncio.ensure_future(function())
        self._task.set_name(name)
        _tasks.add(self._task)
        self._task.add_done_callback(_tasks.discard)

    @property
    def is_running(self) -> bool:
        """Whether it has not returned yet, and belongs to the running loop."""
        return not self._task.done() and self._task.get_loop() is asyncio.get_running_loop()

    @property
    def is_current(self) -> bool:
        """Whether the caller runs in this task."""
        return self._task is asyncio.current_task()

    async def join(self) -> None:
        """Wait until the task has ended, unless it is the calling task."""
        if self.is_running and not self.is_current:
            await asyncio.wait([self._task])


class _Turn:
    """A future that resumes its task in the callback that completes it, not in the loop's next round.

    asyncio accepts such objects as futures (`asyncio.isfuture`).
    """

    __slots__ = ("_asyncio_future_blocking", "_callback", "_context", "_error", "_is_done", "_loop")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._asyncio_future_blocking = False
        self._callback: Callable[[_Turn], object] | None = None
        self._context: Context | None = None
        self._error: BaseException | None = None
        self._is_done = False

    def __await__(self) -> Generator[_Turn, None, None]:
        if not self._is_done:
            self._asyncio_future_blocking = True
            yield self
        self.result()

    def end(self, error: BaseException | None = None, *, at_once: bool = False) -> bool:
        """Resume the task; *at_once* only from a callback of the loop.  Return False if it was already resumed."""
        if self._is_done:
            return False
        self._is_done, self._error = True, error
        callback, self._callback = self._callback, None
        if callback is not None and self._context is not None:
            if at_once:
                self._context.run(callback, self)
            else:
                self._loop.call_soon(callback, self, context=self._context)
        return True

    # -- called by asyncio's tasks -------------------------------------------------------------------------------------

    def get_loop(self) -> asyncio.AbstractEventLoop:
        return self._loop

    def add_done_callback(self, callback: Callable[[_Turn], object], *, context: Context) -> None:
        self._callback, self._context = callback, context

    def result(self) -> None:
        if self._error is not None:
            raise self._error

    def cancel(self, msg: object = None) -> bool:
        return self.end(asyncio.CancelledError() if msg is None else asyncio.CancelledError(msg))


class Channel:
    """One connection to a member.

    It reads the socket itself: asyncio's transports would double the processor time for an event.
    """

    def __init__(self, endpoint: Endpoint, plug: socket.socket, wire: Wire) -> None:
        self.endpoint = endpoint
        self._socket = plug
        self._wire = wire
        self._http2 = wire.http2
        self._loop = asyncio.get_running_loop()
        self._buffer = memoryview(bytearray(READ_BYTES))
        self._unsent = b""
        self._waiting: dict[Call, _Turn] = {}
        self._greeted: asyncio.Future[None] = self._loop.create_future()
        self._leaving: asyncio.Future[None] = self._loop.create_future()
        self._look: asyncio.TimerHandle | None = None
        self._drain_end: asyncio.TimerHandle | None = None
        note_fork(self)

    @classmethod
    async def connect(
        cls, endpoint: Endpoint, context: ssl.SSLContext | None, limits: Limits, timeout_s: float
    ) -> Channel:
        """Connect, and wait for the server's SETTINGS; raises WireError and OSError."""
        channel = None
        try:
            async with asyncio.timeout(timeout_s):
                plug = await _connect(endpoint)
                channel = cls(endpoint, plug, Wire(endpoint, context, limits))
                channel._loop.add_reader(plug, channel._read)
                channel._flush()
                channel._keep_alive()
                await channel._greeted
        except BaseException as error:
            if channel is not None:
                await channel.close()
                if isinstance(error, TimeoutError):
                    raise TimeoutError("the server accepts the connection, but does not answer") from None
            raise
        return channel

    @property
    def is_usable(self) -> bool:
        """Whether new calls may begin, in the loop that runs now."""
        return self._http2.is_open and self._loop is asyncio.get_running_loop()

    @property
    def is_idle(self) -> bool:
        """Whether no call is unfinished."""
        return not self._http2.calls

    async def wait_until_unusable(self) -> None:
        """Wait until no new calls may begin."""
        await asyncio.shield(self._leaving)

    async def start(self, block: bytes, message: bytes | None, *, last: bool = True) -> Call:
        """Begin a call with its first message, if any.

        Raises WireError if the connection is closed; then nothing was sent.
        """
        call = self._http2.start(block, message, last=last)
        self._flush()
        return call

    async def send(self, call: Call, message: bytes) -> None:
        """Send a further message."""
        self.write(call, message)

    def write(self, call: Call, message: bytes) -> None:
        """Send a further message."""
        if call.outcome is None:
            self._http2.send(call, message)
            self._flush()

    def finish(self, call: Call) -> None:
        """End the requests of *call*; responses may still arrive."""
        if call.outcome is None:
            self._http2.finish(call)
            self._flush()

    async def receive(self, call: Call, deadline_s: float | None) -> bytes | None:
        """Return the next message of *call*, or None when it is over; raises TimeoutError."""
        while not call.messages and call.outcome is None:
            turn = self._waiting[call] = _Turn(self._loop)
            timer = None
            if deadline_s is not None:
                timer = self._loop.call_later(deadline_s - now(), turn.end, TimeoutError())
            try:
                await turn
            finally:
                self._waiting.pop(call, None)
                if timer is not None:
                    timer.cancel()
        message = call.take()
        if self._http2.output:
            self._flush()
        return message

    async def cancel(self, call: Call) -> None:
        """Cancel *call*, and wake the task that waits for it."""
        if call.outcome is None:
            self._http2.cancel(call)
            self._notify()
            self._flush()

    def drain(self, timeout_s: float) -> None:
        """Close the connection when its last call has ended, or after *timeout_s*."""
        if not self._http2.closed:
            self._drain_end = self._loop.call_later(timeout_s, self._end, "the connection was closed by the client")
            self._notify()

    async def close(self) -> None:
        """End the connection and all its calls."""
        self._end("the connection was closed by the client")

    def after_fork(self) -> None:
        """Close the child's copy of the socket.  The loop is not touched: both processes share its selector."""
        self._http2.close("the process has forked")
        self._socket.close()

    def _read(self) -> None:
        """Process received bytes; called by the loop."""
        try:
            received_count = self._socket.recv_into(self._buffer)
        except (BlockingIOError, InterruptedError):
            return
        except OSError as error:
            self._end(self._wire.describe_end(error))
            return
        if not received_count:
            self._end(self._wire.describe_end())
            return
        try:
            self._wire.receive(self._buffer[:received_count].tobytes())
        except WireError as error:
            self._flush()  # sends the TLS alert with the reason
            self._end(str(error), error)
            return
        if self._http2.output or not self._http2.is_ready:
            self._flush()
        if not self._greeted.done() and self._http2.is_ready:
            self._greeted.set_result(None)
        if not self._http2.is_open:
            self._leave()
        if self._http2.progressed:
            self._notify(at_once=True)

    def _keep_alive(self) -> None:
        if self._http2.closed:
            return
        try:
            wait_s = self._http2.keep_alive(now())
        except WireError as error:
            self._end(str(error))
            return
        if self._http2.output:
            self._flush()
        self._look = self._loop.call_later(wait_s, self._keep_alive)

    def _flush(self) -> None:
        """Send pending output.  The loop calls it again when the socket's buffer has room for the rest."""
        output = self._unsent + self._wire.take_output()
        if not output or self._http2.closed:
            return
        was_full = bool(self._unsent)
        try:
            self._unsent = output[self._socket.send(output) :]
        except (BlockingIOError, InterruptedError):
            self._unsent = output
        except OSError:
            self._unsent = b""  # _read() finds the reason, perhaps after the server's last frames
        if was_full != bool(self._unsent):
            if self._unsent:
                self._loop.add_writer(self._socket, self._flush)
            else:
                self._loop.remove_writer(self._socket)

    def _end(self, reason: str, fault: WireError | None = None) -> None:
        if self._http2.closed:
            return
        self._http2.close(reason)
        if self._loop.is_closed():
            self._socket.close()
            return
        self._leave()
        self._notify()
        for timer in (self._look, self._drain_end):
            if timer is not None:
                timer.cancel()
        if not self._greeted.done():
            self._greeted.set_exception(fault or WireError(reason))
            self._greeted.exception()  # marks it as retrieved: connect() may have been cancelled
        self._loop.remove_reader(self._socket)
        self._loop.remove_writer(self._socket)
        self._socket.close()

    def _leave(self) -> None:
        if not self._leaving.done():
            self._leaving.set_result(None)

    def _notify(self, *, at_once: bool = False) -> None:
        """Wake the tasks whose calls have progressed."""
        progressed, self._http2.progressed = self._http2.progressed, []
        if self._waiting:
            for call in progressed:
                turn = self._waiting.get(call)
                if turn is not None:
                    turn.end(at_once=at_once)
        if self._drain_end is not None and not self._http2.calls:
            self._end("the connection was closed by the client")


async def _connect(endpoint: Endpoint) -> socket.socket:
    loop = asyncio.get_running_loop()
    if endpoint.port is None:
        return await _connected(socket.AF_UNIX, endpoint.host)
    try:  # an address needs no thread that asks DNS
        found = socket.getaddrinfo(
            endpoint.host, endpoint.port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        )
    except socket.gaierror:
        found = await loop.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    failure: OSError | None = None
    for family, _, _, _, address in found:
        try:
            plug = await _connected(family, address)
        except OSError as error:
            failure = failure or error
        else:
            plug.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return plug
    raise failure or OSError(f"{endpoint.host} has no address")


async def _connected(family: int, address: Any) -> socket.socket:  # as the family has it
    plug = socket.socket(family, socket.SOCK_STREAM)
    try:
        plug.setblocking(False)
        await asyncio.get_running_loop().sock_connect(plug, address)
    except BaseException:
        plug.close()
        raise
    return plug
