"""The program of `actcd lock`: its signals, its share of the terminal, and its end.

The program has a process group of its own, so that its children can be stopped with it.  A shell knows only the
command's group, so the command passes on signals, suspensions and the terminal between the two.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections import deque
from functools import partial
from signal import SIGCONT, SIGINT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU
from typing import TYPE_CHECKING, Final

from actcd.cli.client.process_group import ProcessGroup
from actcd.cli.client.terminal import Terminal
from actcd.client.drivers.blocking import now

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.cli.client.main_thread import MainThread

STOP_S_MAX: Final = 5.0
"""Seconds between SIGTERM and SIGKILL.  Docker kills a container after 10 s."""
POLL_S: Final = 0.02
"""Seconds between checks for events that wake no thread, such as the end of a child of the program."""

_FOR_PROGRAM: Final = (SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)
"""Signals that go to the program alone, which may pass them on in its own way."""
_FOR_GROUP: Final = (SIGINT, signal.SIGQUIT, signal.SIGWINCH)
"""Signals that a terminal sends to all processes."""
_NEEDS_TERMINAL: Final = (SIGTTIN, SIGTTOU)
"""Signals for a group in the background of which a process uses the terminal."""
_SUSPENDING: Final = (SIGTSTP, *_NEEDS_TERMINAL)
_ENDING: Final = (SIGTERM, signal.SIGHUP, SIGINT, signal.SIGQUIT)


class Job:
    """A running program.  All methods are for the main thread."""

    def __init__(self, program: Sequence[str], environment: Mapping[str, str], main: MainThread) -> None:
        """Start *program*.  Raises OSError."""
        self._main = main
        self._events: deque[Callable[[], None]] = deque()
        """Work that signal handlers and other threads leave to the main thread."""
        self._is_asked_to_end = self._is_asked_to_suspend = self._has_stopped_all = self._must_resume = False
        self._terminal = Terminal()
        self._has_terminal = self._terminal.is_ours_alone
        """Whether the program's group is the foreground.  In a script or a pipeline, it is only once it needs to be."""
        self._handle_signals()
        try:
            self._group = ProcessGroup(program, environment, self._prepare_child)
        except OSError:
            self._close()
            raise
        self._end = main.start(partial(self._group.wait, partial(self._post, self._on_suspended)))
        if main.is_interrupted and not self._events:  # before the handlers were set
            self._on_signal(SIGTERM)

    @property
    def is_done(self) -> bool:
        """Whether the program has ended."""
        return self._end.is_done

    def run_until(self, condition: Callable[[], bool]) -> None:
        """Serve the program until it ends, or *condition* is true.  In that case, a suspended program stays so."""

        def is_over() -> bool:
            while not (self.is_done or condition()):
                if self._must_resume:
                    self._resume()
                elif self._events:
                    self._events.popleft()()
                else:
                    return False
            return True

        self._main.wait_until(is_over)

    def stop(self) -> None:
        """End the program and its children: by SIGTERM, and after STOP_S_MAX by SIGKILL."""
        self._group.signal_all(SIGTERM)
        self._kill_after_grace()

    def finish(self) -> int:
        """Wait for the program's end, and return its exit code.

        If a signal has ended it, its children are ended, too.  Otherwise it may have started them to outlive it.
        """
        self.run_until(lambda: False)
        code = self._end.result()
        was_interrupted_alone = code == -SIGINT and self._has_terminal and not self._is_asked_to_end
        if not self._has_stopped_all:
            if code == -SIGINT:  # the children have got it, too, and SIGTERM would cut their clean-up short
                self._kill_after_grace()
            elif code < 0 or self._is_asked_to_end:
                self.stop()
        self._group.disown()
        self._close()
        if was_interrupted_alone:  # Ctrl-C was meant for the calling script, too
            os.killpg(os.getpgrp(), SIGINT)
        return code

    def _kill_after_grace(self) -> None:
        self._has_stopped_all = True
        self._group.signal_all(SIGCONT)
        deadline_s = now() + STOP_S_MAX
        while not self._group.has_ended:
            if now() >= deadline_s:
                self._group.kill()
                return
            time.sleep(POLL_S)

    def _close(self) -> None:
        self._take_terminal()
        self._terminal.close()
        for number in _SUSPENDING:
            signal.signal(number, signal.SIG_DFL)

    # -- signals -------------------------------------------------------------------------------------------------------

    def _handle_signals(self) -> None:
        for number in (*_FOR_PROGRAM, *_FOR_GROUP, *_SUSPENDING, SIGCONT):
            if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup, which the program inherits
                self._main.handle(number, partial(self._post, self._on_signal))

    def _post(self, handler: Callable[[int], None], number: int) -> None:
        self._is_asked_to_end = self._is_asked_to_end or number in _ENDING
        self._events.append(partial(handler, number))
        self._main.wake()

    def _on_signal(self, number: int) -> None:
        if number in _ENDING:  # a suspended process would not act on it
            self._must_resume = True
        if number in _FOR_PROGRAM:
            self._group.signal_program(number)
        elif number in _FOR_GROUP:
            self._group.signal_all(number)
        elif number == SIGCONT:
            self._must_resume = True
        elif number in _NEEDS_TERMINAL and self._is_in_foreground:  # as a pager at the end of the pipeline does
            self._take_terminal()
            os.killpg(os.getpgrp(), SIGCONT)
        else:
            self._is_asked_to_suspend = True
            self._group.signal_all(SIGTSTP)

    # -- the terminal --------------------------------------------------------------------------------------------------

    @property
    def _is_in_foreground(self) -> bool:
        return self._terminal.foreground in {os.getpgrp(), self._group.id}

    def _prepare_child(self) -> None:
        if self._has_terminal:
            self._terminal.give_to(os.getpid())

    def _take_terminal(self) -> None:
        if self._has_terminal:
            self._has_terminal = False
            self._terminal.give_to(os.getpgrp())

    def _on_suspended(self, number: int) -> None:
        """Give the program the terminal that it needs, or else follow it, so that the shell sees its job suspended."""
        # Some programs catch these signals, and then send themselves SIGSTOP.
        may_have_caught = number == signal.SIGSTOP and not (self._has_terminal or self._is_asked_to_suspend)
        if (number in _NEEDS_TERMINAL or may_have_caught) and self._is_in_foreground:
            self._terminal.give_to(self._group.id)
            self._must_resume = True
        elif self._is_asked_to_suspend:
            self._suspend(os.getpid(), SIGTSTP)
        elif number in _NEEDS_TERMINAL:
            self._suspend(-os.getpgrp(), number)
            time.sleep(POLL_S)  # a group without a shell is never suspended, and would spin
        elif self._has_terminal:
            self._suspend(-os.getpgrp(), SIGTSTP)

    def _suspend(self, target: int, number: int) -> None:
        """Suspend this process or its group, and return when it continues.  The lock may be lost by then."""
        self._take_terminal()
        handler = signal.signal(number, signal.SIG_DFL)
        os.kill(target, number)
        signal.signal(number, handler)
        self._must_resume = True

    def _resume(self) -> None:
        self._must_resume = self._is_asked_to_suspend = False
        if self._terminal.is_ours_alone:
            self._terminal.give_to(self._group.id)
        self._has_terminal = self._terminal.foreground == self._group.id
        self._group.signal_all(SIGCONT)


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
