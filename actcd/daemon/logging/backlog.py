"""Writes the log to outputs whose reader can stall: pipes, sockets, terminals and the journal.

A thread writes the lines, so that logging never waits for the reader.  It runs only while there are lines.
"""

from __future__ import annotations

import atexit
import os
import time
from collections import deque
from contextlib import suppress
from threading import Lock, Thread
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.daemon.logging.logger import LogStream

BACKLOG_BYTES_MAX: Final = 16 << 20
"""Unwritten lines of one output.  Beyond this the oldest are dropped, because the last ones explain a crash."""
STALL_S: Final = 3.0
"""The end of the process waits for an output until it has taken no line for this time."""
_POLL_S: Final = 0.002

_busy: Final[set[Backlog]] = set()
"""The backlogs that have a thread."""


class Backlog:
    """A LogStream that never blocks, in front of one that may.  Can be used from any thread."""

    def __init__(self, stream: LogStream, notice: Callable[[int], bytes], bytes_max: int = BACKLOG_BYTES_MAX) -> None:
        """*notice* returns the line that stands for a number of dropped ones."""
        self._stream = stream
        self._notice = notice
        self._bytes_max = bytes_max
        self._pid = os.getpid()
        self._lock = Lock()
        self._lines: deque[bytes] = deque()
        self._size_bytes = 0
        self._dropped_count = 0
        """Lines that were dropped since the last written one."""
        self._given_count = 0
        self._done_count = 0
        """Lines that are written, or counted in a notice."""

    def write(self, line: bytes, /) -> None:
        if os.getpid() != self._pid:  # a fork, such as a job of multiprocessing, may end without waiting for a thread
            self._stream.write(line)
            self._stream.flush()
            return
        with self._lock:
            while self._lines and self._size_bytes + len(line) > self._bytes_max:
                self._size_bytes -= len(self._lines.popleft())
                self._dropped_count += 1
            self._lines.append(line)
            self._given_count += 1
            self._size_bytes += len(line)
            if self in _busy:
                return
            _busy.add(self)
        try:
            Thread(target=self._write_all, name="log-writer", daemon=True).start()
        except RuntimeError:  # the interpreter is ending, or the process has no threads left
            self._write_all()

    def flush(self) -> None:
        """Do nothing: the thread writes each line as soon as it can."""

    def isatty(self) -> bool:
        return self._stream.isatty()

    def finish(self) -> None:
        """Wait for the present lines while the output takes any.  Other threads may add lines without end."""
        wanted_count, seen_count, deadline_s = self._given_count, -1, 0.0
        while (done_count := self._done_count) < wanted_count:
            if done_count != seen_count:
                seen_count, deadline_s = done_count, time.monotonic() + STALL_S
            elif time.monotonic() > deadline_s:
                return
            time.sleep(_POLL_S)

    def _write_all(self) -> None:
        while True:
            with self._lock:
                if not self._lines:
                    _busy.remove(self)
                    return
                line = self._lines.popleft()
                self._size_bytes -= len(line)
                dropped_count, self._dropped_count = self._dropped_count, 0
            with suppress(OSError, ValueError):  # a closed pipe ends the log, but not the member
                if dropped_count:
                    self._stream.write(self._notice(dropped_count))
                self._stream.write(line)
                self._stream.flush()
            self._done_count += dropped_count + 1


@atexit.register
def finish_logs() -> None:
    """Wait until all lines are written, except to stalled outputs.  Call it before ending the process abruptly."""
    for backlog in _busy.copy():
        backlog.finish()


if hasattr(os, "register_at_fork"):  # Windows has no fork
    os.register_at_fork(after_in_child=_busy.clear)  # the parent has kept the threads that write the present lines
