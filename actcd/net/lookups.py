"""Lookups in DNS that have a time limit, and fall back on their last answer while the name server fails.

A last answer serves only while no fresh one can be had.  A connection that relies on it is *tied* to the name: the name
server is asked until it answers, and the connection ends if that answer contradicts it.

The system's resolver has no timeout and cannot be cancelled.  So it runs on daemon threads: a shared pool could be
full, and Python would wait for it at the exit.  This module takes no shared lock, because signal handlers call it, too.
"""

from __future__ import annotations

import math
import os
import socket
import threading
import time
import weakref
from contextlib import suppress
from copy import copy
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Hashable


PATIENCE_S: Final = 5.0
"""The longest wait for the name server, in seconds, after which the last answer is used."""
CONNECT_S: Final = 1.0
"""Seconds of a timeout that are left for connecting to a last address, but at most half of it."""
SILENT_PATIENCE_S: Final = 0.5
SILENCE_S: Final = 10.0
"""The wait is only SILENT_PATIENCE_S if the last answer was needed within SILENCE_S, and none has come since."""
CONFIRM_S: Final = 2.0
"""Seconds between questions while connections are tied to a name."""
REPEAT_S: Final = 1.0
"""Seconds for which later lookups of a name share a thread.  The resolver would repeat a lost question only after 5."""
THREADS_MAX: Final = 5
"""Threads that may hang on one name.  A limit for all names would let dead ones block the others."""
NAMES_MAX: Final = 1024
"""Names whose last answers are kept."""
SILENT: Final = "the name server does not answer"
_NONEXISTENT: Final = frozenset(getattr(socket, name, socket.EAI_NONAME) for name in ("EAI_NONAME", "EAI_NODATA"))


class _Answer[T]:
    """One answer of the resolver.  Its identity distinguishes it from a later answer with the same value."""

    def __init__(self, value: T) -> None:
        self.value = value


class _Permits:
    """A semaphore that never waits.  Each step is one operation on a list, so it needs no lock."""

    def __init__(self, count: int) -> None:
        self._free = [object() for _ in range(count)]

    @property
    def are_left(self) -> bool:
        return bool(self._free)

    def take(self) -> bool:
        """Return whether there was a permit."""
        try:
            self._free.pop()
        except IndexError:
            return False
        return True

    def give_back(self) -> None:
        self._free.append(object())


class Lookup[T]:
    """One wait for the result of ``ask(last, name, *arguments)``.  A context manager.

    *last* is the last answer, or None.  It is kept if *ask* raises an OSError that does not report an unknown name.
    """

    def __init__(self, ask: Callable[..., T], name: str, *arguments: Hashable, is_local: bool = False) -> None:
        """Begin the lookup.  One that *is_local* needs no name server, and so no thread."""
        self._name = name
        self._outcome: _Answer[T] | Exception | None = None
        self._borrowed: _Answer[T] | None = None
        """The last answer, if result() has returned it."""
        self._ended = threading.Lock()
        self._ended.acquire()
        self._on_end: Callable[[], object] = lambda: None
        self._question = (_Question if is_local else _shared_question)(ask, name, *arguments)
        self._question.add(self)
        if is_local:
            self._question.ask()
        else:
            self._question.ask_in_background()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self._question.waiting.discard(self)

    @property
    def is_over(self) -> bool:
        """Whether the resolver has returned."""
        return self._outcome is not None

    @property
    def failure(self) -> str:
        """Why there is no new answer; empty if there is one."""
        if isinstance(self._outcome, _Answer):
            return ""
        return f"lookup {self._name}: {getattr(self._outcome, 'strerror', None) or self._outcome or SILENT}"

    def wait_limit_s(self, timeout_s: float) -> float:
        """Return the part of *timeout_s* that is worth waiting.  A last answer needs time for its connection."""
        if self._question.last is None:
            return timeout_s
        is_silent = time.monotonic() < self._question.missed_s + SILENCE_S
        return min(SILENT_PATIENCE_S if is_silent else PATIENCE_S, max(timeout_s - CONNECT_S, timeout_s / 2))

    def wait(self, timeout_s: float) -> None:
        """Wait until the lookup is over, or for *timeout_s*."""
        if not self.is_over:
            self._ended.acquire(timeout=max(timeout_s, 0.0))

    async def wait_async(self, timeout_s: float) -> None:
        """Like wait(), in an event loop."""
        import asyncio  # the blocking client starts faster without it

        if not self.is_over:
            await asyncio.wait([self.future()], timeout=None if timeout_s == math.inf else timeout_s)

    def future(self) -> asyncio.Future[None]:
        """Return a future that is done when the lookup is over.  It replaces an earlier one."""
        import asyncio

        loop = asyncio.get_running_loop()
        ended: asyncio.Future[None] = loop.create_future()

        def complete() -> None:
            if not ended.done():
                ended.set_result(None)

        def on_end() -> None:
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(complete)

        self._on_end = on_end
        if self.is_over:  # checked afterwards, because the thread takes no lock
            on_end()
        return ended

    def result(self) -> T:
        """Return the new answer, or else the last one.  Raises the error of *ask*, or TimeoutError."""
        outcome, last = self._outcome, self._question.last
        if isinstance(outcome, _Answer):
            return outcome.value
        if last is not None and (outcome is None or _is_transient(outcome)):
            self._borrowed, self._question.missed_s = last, time.monotonic()
            return last.value  # type: ignore[no-any-return]
        if outcome is None:
            raise TimeoutError(f"lookup {self._name}: {SILENT}")
        raise type(outcome)(outcome.errno, self.failure) if isinstance(outcome, OSError) else copy(outcome)

    def tie(self, connection: socket.socket, is_confirmed: Callable[[T], bool]) -> None:
        """If result() was the last answer, end *connection* at the next fresh one, unless that *is_confirmed*."""
        if self._borrowed is not None:
            self._question.tie(_Tie(weakref.ref(connection), self._borrowed, is_confirmed))

    def end(self, outcome: _Answer[T] | Exception) -> None:
        """Record the resolver's *outcome*, and end the wait."""
        self._outcome = outcome
        self._ended.release()
        self._on_end()


class _Tie(NamedTuple):
    """A connection that relies on a last answer."""

    connection: weakref.ref[socket.socket]
    borrowed: _Answer[Any]
    is_confirmed: Callable[[Any], bool]

    @property
    def is_open(self) -> bool:
        return (connection := self.connection()) is not None and connection.fileno() >= 0

    def end(self) -> None:
        """End the connection from any thread.  Its owner finds it lost, and closes it."""
        if (connection := self.connection()) is not None:
            with suppress(OSError):
                socket.socket.shutdown(connection, socket.SHUT_RDWR)  # SSLSocket's own method would first drop its TLS


class _Question:
    """The state that all lookups of one name share.  The first thread that returns ends all of them."""

    def __init__(self, ask: Callable[..., object], *arguments: Hashable) -> None:
        self._ask, self._arguments = ask, arguments
        self.last: _Answer[Any] | None = None
        self.missed_s = -math.inf
        """When a lookup has last gone without a fresh answer, unless one has come since."""
        self._reset()

    def _reset(self) -> None:
        self._process_id = os.getpid()
        self.waiting: set[Lookup[Any]] = set()
        self._asked_s = -math.inf
        self._permits = _Permits(THREADS_MAX)
        """One for each further thread that may ask."""
        self._ties: dict[int, _Tie] = {}
        """By id(), because an answer may have no hash."""
        self._confirming = threading.Lock()
        """Held by the thread that asks for them.  Nothing waits for it."""

    def _notice_fork(self) -> None:
        if self._process_id != os.getpid():  # the threads and the connections have stayed in the parent process
            self._reset()

    def add(self, lookup: Lookup[Any]) -> None:
        self._notice_fork()
        self.waiting.add(lookup)

    def tie(self, tie: _Tie) -> None:
        self._ties[id(tie)] = tie
        self._settle()  # the answer may have come while the connection was made
        if self._ties and not self._confirming.locked():
            with suppress(RuntimeError):  # without threads, the next lookup settles it
                threading.Thread(target=self._confirm, name="DNS confirmation", daemon=True).start()

    def _confirm(self) -> None:
        """Ask again while connections are tied, because a question can fail without an answer."""
        confirming = self._confirming
        while self._ties and confirming.acquire(blocking=False):
            try:
                time.sleep(CONFIRM_S)
                self._settle()
                if self._ties:
                    self.ask_in_background()
            finally:
                confirming.release()

    def _settle(self) -> None:
        """Drop the ties that are closed, or older than the last answer; end the connections that it contradicts."""
        self._notice_fork()  # green threads also run in a child
        for key, tie in self._ties.copy().items():
            last = self.last
            if last is tie.borrowed and tie.is_open:
                continue
            if self._ties.pop(key, None) and tie.is_open and not (last and tie.is_confirmed(last.value)):
                tie.end()

    def ask_in_background(self) -> None:
        if self._permits.are_left and time.monotonic() >= self._asked_s + REPEAT_S:
            try:
                threading.Thread(target=self.ask, name="DNS lookup", daemon=True).start()
            except RuntimeError:  # the program has too many threads, or is ending
                if self.last is None or threading.main_thread().is_alive():
                    self.ask()

    def ask(self) -> None:
        if not self._permits.take():
            return
        self._asked_s = time.monotonic()
        outcome: _Answer[object] | Exception
        last = self.last
        try:
            outcome = self.last = _Answer(self._ask(last.value if last else None, *self._arguments))
            self.missed_s = -math.inf
        except Exception as error:  # noqa: BLE001 - result() raises it
            outcome = copy(error)  # without the traceback, which refers to this frame
            if not _is_transient(error):  # the addresses may belong to another owner by now
                self.last = None
        self._permits.give_back()
        self._asked_s = -math.inf
        self._settle()
        for lookup in self.waiting.copy():
            with suppress(KeyError):  # another thread has ended it
                self.waiting.remove(lookup)
                lookup.end(outcome)


_shared_question: Final = lru_cache(NAMES_MAX)(_Question)


def _is_transient(error: Exception) -> bool:
    """Whether *error* says nothing about the name itself."""
    return isinstance(error, OSError) and error.errno not in _NONEXISTENT
