"""The program of `actcd lock`: its signals, and its end."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from signal import SIGHUP, SIGINT, SIGQUIT, SIGTERM
from typing import TYPE_CHECKING, Final

from actcd.cli.client import warden
from actcd.waiting import SIGNAL_POLL_S

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.cli.client.main_thread import MainThread

_FOR_PROGRAM: Final = (SIGTERM, SIGHUP, signal.SIGUSR1, signal.SIGUSR2)
"""Signals that go to the program alone, which may pass them on in its own way."""
_OF_KEYS: Final = (SIGINT, SIGQUIT)
"""Signals that a terminal sends to all processes."""
_ENDING: Final = (SIGTERM, SIGHUP, *_OF_KEYS)


class Job:
    """A running program, whose parent is a warden (warden.py).  All methods are for the main thread."""

    def __init__(
        self,
        program: Sequence[str],
        environment: Mapping[str, str],
        main: MainThread,
        left_s: Callable[[], float] | None,
    ) -> None:
        """Start *program*, which is stopped after *left_s*, even if this process is suspended.  Raises OSError."""
        self._main = main
        self._left_s = left_s
        self._line, self._its_end = socket.socketpair()
        """Both stay open, because a line to a warden that has ended would cause SIGPIPE."""
        self._line.setblocking(False)
        for number in (*_FOR_PROGRAM, *_OF_KEYS):
            if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup, which the program inherits
                main.handle(number, self._forward)
        if main.is_interrupted:  # before the handlers were set
            self._forward(SIGTERM)
        self._renew_limit()
        self._its_end.set_inheritable(True)
        command = [sys.executable, "-I", "-S", warden.__file__, str(self._its_end.fileno()), *program]
        self._warden = subprocess.Popen(command, env=environment, close_fds=False)  # noqa: S603 - chosen by the user
        self._end = main.start(self._wait)

    @property
    def is_done(self) -> bool:
        """Whether the program has ended."""
        return self._end.is_done

    def run_until(self, condition: Callable[[], bool]) -> None:
        """Wait until the program ends, or *condition* is true."""

        def is_over() -> bool:
            self._renew_limit()
            return self.is_done or condition()

        self._main.wait_until(is_over)

    def stop(self) -> None:
        """End the program and its children: by SIGTERM, and after warden.STOP_S_MAX by SIGKILL."""
        self._tell("stop")

    def finish(self) -> int:
        """Wait for the program's end, and return its exit code.  Raises OSError if it could not be started."""
        self.run_until(lambda: False)
        self._line.close()
        self._its_end.close()
        return self._end.result()

    def _renew_limit(self) -> None:
        if self._left_s is not None:  # the next check may learn of a renewal SIGNAL_POLL_S late
            self._tell("lasts", int(1000 * (self._left_s() + SIGNAL_POLL_S)))

    def _wait(self) -> int:
        code = self._warden.wait()
        with suppress(BlockingIOError):  # it was killed
            word, _, number = self._line.recv(64).partition(b" ")
            if word == b"failed":
                raise OSError(int(number), os.strerror(int(number)))
            if word == b"exited":
                return int(number)
        return code or 1

    def _forward(self, number: int) -> None:
        if number in _ENDING:
            self._tell("ending")
        if number in _FOR_PROGRAM:
            self._tell("program", number)
        elif _is_in_foreground():  # the terminal has sent it to the whole process group
            self._tell("others", number)
        else:
            self._tell("all", number)
        if number in _ENDING:  # a suspended process would not act on it
            self._tell("all", signal.SIGCONT)

    def _tell(self, word: str, number: int = 0) -> None:
        with suppress(OSError):  # the warden has stopped reading
            self._line.send(f"{word} {number:d}\n".encode())


def _is_in_foreground() -> bool:
    """Whether the keys of a terminal send their signals to this process."""
    with suppress(OSError), open("/dev/tty", "rb", buffering=0) as terminal:  # noqa: PTH123 - a device
        return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    return False


class EtcdctlJob:
    """The program as etcdctl runs it: without input, in the command's group, and with no signal forwarded.

    Scripts for etcdctl signal all processes, and a second SIGTERM would end the program's clean-up.
    """

    def __init__(self, program: Sequence[str], environment: Mapping[str, str], main: MainThread) -> None:
        """Start *program*.  Raises OSError."""
        self._main = main
        for number in (SIGINT, SIGTERM):
            main.handle(number, lambda _: None)
        self._process = subprocess.Popen(program, env=environment, stdin=subprocess.DEVNULL, close_fds=False)  # noqa: S603 - chosen by the user
        self._end = main.start(self._process.wait)

    @property
    def is_done(self) -> bool:
        """Whether the program has ended."""
        return self._end.is_done

    def run_until(self, condition: Callable[[], bool]) -> None:
        """Wait until the program ends, or *condition* is true."""
        self._main.wait_until(lambda: self.is_done or condition())

    def stop(self) -> None:
        """Send the program SIGTERM."""
        self._process.terminate()

    def finish(self) -> int:
        """Wait for the program's end, and return its exit code."""
        self.run_until(lambda: False)
        return self._end.result()
