"""Sockets, threads and the clock of the blocking client.

All threads of a client share a connection.  One of the waiting threads reads for all; when it has its own answer,
another one takes over.  So a program with a single thread needs no second one.

KeyboardInterrupt can be raised after any call.  Therefore locks change inside of the ``try`` that restores them, and a
connection ends if it is interrupted while bytes are between its socket and its state.
"""

from __future__ import annotations

import select
import socket
import threading
import time
from contextlib import suppress
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final, Self

from actcd.client.forks import note_fork
from actcd.client.outcome import WireError
from actcd.client.wire import Wire

if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable
    from types import TracebackType

    from actcd.client.endpoints import Endpoint
    from actcd.client.http2 import Call, Limits

READ_BYTES: Final = 262_144
LOOK_S: Final = 1.0
_CLOCK: Final = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
_INTERRUPTED: Final = "the client was interrupted while it transferred data"

Lock = threading.RLock
"""Only its owner can release it."""
Cancelled = KeyboardInterrupt


def now() -> float:
    """Return monotonic seconds that include suspensions of the machine, during which leases expire, too."""
    return time.clock_gettime(_CLOCK)


def opened(thing: Startable) -> Any:
    """Start *thing*, and return it."""
    thing.start()
    return thing


def complete(result: object) -> None:
    """Raise TypeError if a callback has returned a coroutine, which would never run."""
    if isinstance(result, CoroutineType):
        result.close()
        raise TypeError("only AsyncClient accepts an async function as a callback")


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
            return self._condition.wait_for(lambda: self._count > seen_count, timeout_s)


class Background:
    """A function on a daemon thread."""

    def __init__(self, function: Callable[[], None], name: str) -> None:
        self._thread = threading.Thread(target=function, name=name, daemon=True)
        self._thread.start()

    @property
    def is_running(self) -> bool:
        """Whether the function is running.  False in a forked child."""
        return self._thread.is_alive()

    @property
    def is_current(self) -> bool:
        """Whether the caller runs on this thread."""
        return self._thread is threading.current_thread()

    def join(self) -> None:
        """Wait until the thread has ended, unless it is the calling thread."""
        if not self.is_current:
            self._thread.join()


class Channel:
    """One connection to a member."""

    def __init__(self, endpoint: Endpoint, plug: socket.socket, wire: Wire) -> None:
        self.endpoint = endpoint
        self._socket = plug
        self._socket_number = plug.fileno()
        self._wire = wire
        self._http2 = wire.http2
        self._lock = threading.Lock()
        """Guards the connection's state.  Released while a thread waits."""
        self._buffer = memoryview(bytearray(READ_BYTES))
        """Reused for each read: allocating this size takes longer than the rest of the call."""
        self._look_s = LOOK_S
        """Seconds without input until the next check whether the server is still there."""
        self._fault: WireError | None = None
        self._unsent = b""
        self._is_reading = False
        """Whether a thread waits for input.  Other threads wait in *_waiting* for their answers, or to take over."""
        self._waiting: dict[Call, threading.Lock] = {}
        self._waker, self._woken = socket.socketpair()
        self._waker.setblocking(False)
        self._woken.setblocking(False)
        self._input, self._input_now = select.poll(), select.poll()
        self._input.register(plug, select.POLLIN)
        self._input.register(self._woken, select.POLLIN)
        self._input_now.register(plug, select.POLLIN)
        note_fork(self)

    @classmethod
    def connect(cls, endpoint: Endpoint, context: ssl.SSLContext | None, limits: Limits, timeout_s: float) -> Channel:
        """Connect, and wait for the server's SETTINGS; raises WireError and OSError."""
        deadline_s = now() + timeout_s
        plug = _connect(endpoint, timeout_s)
        try:
            plug.setblocking(False)
            channel = cls(endpoint, plug, Wire(endpoint, context, limits))
        except BaseException:
            plug.close()
            raise
        try:
            channel._greet(deadline_s)
        except BaseException:
            channel.close()
            raise
        return channel

    @property
    def is_usable(self) -> bool:
        """Whether new calls may begin.  Does not read the socket."""
        return self._http2.is_open

    @property
    def is_idle(self) -> bool:
        """Whether no call is unfinished."""
        return not self._http2.calls

    def start(self, block: bytes, message: bytes, *, last: bool = True) -> Call:
        """Begin a call with its first message; raises WireError if the connection is closed, and nothing was sent."""
        with self._lock:
            if not self._is_reading and self._input_now.poll(0):
                self._read()  # the server may have closed the idle connection
            call = self._http2.start(block, message, last=last)
            if not self._flush() and call.outcome is not None:
                raise WireError(call.outcome.message)
        return call

    def send(self, call: Call, message: bytes) -> None:
        """Send a further message."""
        with self._lock:
            if call.outcome is None:
                self._http2.send(call, message)
                self._flush()

    def receive(self, call: Call, deadline_s: float | None) -> bytes | None:
        """Return the next message of *call*, or None when it is over; raises TimeoutError."""
        with self._lock:
            try:
                is_late = False
                while not call.messages and call.outcome is None:
                    left_s = None if deadline_s is None else deadline_s - now()
                    if left_s is not None and left_s <= 0:
                        if is_late or self._is_reading:
                            raise TimeoutError
                        is_late = True  # even a timeout of 0 returns a message that has arrived, and sends PINGs
                        self._wait_for_input(0.0)
                    elif self._is_reading:
                        self._wait_for_turn(call, left_s)
                    else:
                        self._wait_for_input(left_s)
            finally:
                if self._waiting and not self._is_reading:
                    self._pass_on()
            message = call.take()
            if self._http2.output:
                self._flush()
            return message

    def cancel(self, call: Call) -> None:
        """Cancel *call* from any thread, and wake the thread that waits for it."""
        with self._lock:
            if call.outcome is None:
                self._http2.cancel(call)
                self._notify()
                self._flush()
                self._wake()

    def close(self) -> None:
        """End the connection and all its calls."""
        with self._lock:
            self._end("the connection was closed by the client")

    def _greet(self, deadline_s: float) -> None:
        with self._lock:
            self._flush()
            while not self._http2.is_ready and not self._http2.closed:
                left_s = deadline_s - now()
                if left_s <= 0:
                    raise TimeoutError("the server accepts the connection, but does not answer")
                self._wait_for_input(left_s)
            if self._http2.closed:
                raise self._fault or WireError(self._http2.closed)

    def _wait_for_turn(self, call: Call, timeout_s: float | None) -> None:
        """Wait, without the lock, until *call* has progressed or the reading thread has stopped reading."""
        turn = self._waiting[call] = threading.Lock()
        turn.acquire()
        try:
            self._lock.release()
            turn.acquire(timeout=-1 if timeout_s is None else timeout_s)
        finally:
            self._lock.acquire()
            self._waiting.pop(call, None)

    def _wait_for_input(self, timeout_s: float | None) -> None:
        """Wait once, without the lock, for input to any call, and process it."""
        wait_s = self._look_s if timeout_s is None else min(self._look_s, timeout_s)
        try:
            self._is_reading = True
            self._lock.release()
            ready = self._input.poll(1000 * wait_s)
        finally:
            try:
                self._lock.acquire()
            finally:
                self._is_reading = False
        if self._http2.closed:
            self._release()
        elif not ready:
            self._keep_alive()
        else:
            if len(ready) > 1 or ready[0][0] != self._socket_number:
                with suppress(BlockingIOError):
                    self._woken.recv(4096)
            self._read()

    def _keep_alive(self) -> None:
        """Check whether the silent server is still there."""
        try:
            self._look_s = self._http2.keep_alive(now())
        except WireError as error:
            self._end(str(error))
            return
        if self._http2.output:
            self._flush()

    def _read(self) -> None:
        """Process received bytes, without blocking."""
        try:
            self._receive_bytes()
        except BaseException:
            self._end(_INTERRUPTED)
            raise

    def _receive_bytes(self) -> None:
        try:
            received_count = self._socket.recv_into(self._buffer)
        except (BlockingIOError, InterruptedError):
            if self._unsent:
                self._flush()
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
            self._fault = error
            self._flush()  # sends the TLS alert with the reason
            self._end(str(error))
            return
        self._look_s = LOOK_S
        if self._waiting:
            self._notify()
        else:
            self._http2.progressed.clear()
        if self._http2.output or self._unsent or not self._http2.is_ready:
            self._flush()

    def _flush(self) -> bool:
        """Send pending output; return False if the connection broke before it took any of it.

        Output that does not fit into the socket's buffer is sent by the reading thread.
        """
        try:
            return self._send_bytes()
        except BaseException:
            self._end(_INTERRUPTED)
            raise

    def _send_bytes(self) -> bool:
        output = self._unsent + self._wire.take_output()
        if not output or self._http2.closed:
            return not self._http2.closed
        is_full = bool(self._unsent)
        try:
            self._unsent = output[self._socket.send(output) :]
        except (BlockingIOError, InterruptedError):
            self._unsent = output
        except OSError as error:
            self._unsent = b""
            with suppress(OSError, WireError):  # the server's last frames may have the reason
                while received_count := self._socket.recv_into(self._buffer):
                    self._wire.receive(bytes(self._buffer[:received_count]))
            self._end(self._wire.describe_end(error))
            return False
        if is_full != bool(self._unsent):
            self._input.modify(self._socket, select.POLLIN | (select.POLLOUT if self._unsent else 0))
            self._wake()
        return True

    def _end(self, reason: str) -> None:
        if not self._http2.closed:
            self._http2.close(reason)
            self._notify()
            if self._is_reading:
                self._wake()
            else:
                self._release()

    def _release(self) -> None:
        self._socket.close()
        self._waker.close()
        self._woken.close()

    def _notify(self) -> None:
        """Wake the threads whose calls have progressed."""
        if self._waiting:
            for call in self._http2.progressed:
                turn = self._waiting.pop(call, None)
                if turn is not None:
                    turn.release()
        self._http2.progressed.clear()

    def _pass_on(self) -> None:
        """Let another thread read."""
        _, turn = self._waiting.popitem()
        turn.release()

    def _wake(self) -> None:
        """Interrupt the reading thread."""
        if self._is_reading:
            with suppress(OSError):
                self._waker.send(b"\0")

    def after_fork(self) -> None:
        """In the child: the connection stays the parent's."""
        self._lock = threading.Lock()
        self._is_reading = False
        self._waiting = {}
        self._end("the process has forked")


def _connect(endpoint: Endpoint, timeout_s: float) -> socket.socket:
    if endpoint.port is not None:
        plug = socket.create_connection((endpoint.host, endpoint.port), timeout_s)
        plug.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return plug
    plug = socket.socket(socket.AF_UNIX)
    try:
        plug.settimeout(timeout_s)
        plug.connect(endpoint.host)
    except BaseException:
        plug.close()
        raise
    return plug
