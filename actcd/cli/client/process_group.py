"""A program and its children, as a process group that cannot outlive this process."""

from __future__ import annotations

import os
import signal
import subprocess
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

_WATCHDOG: Final = 'trap "" HUP INT QUIT TERM; read group || exit; read nothing; kill -s KILL -- "-$group"'
"""Reads a group's id, and kills that group at the end of its input, which comes however this process ends."""


class ProcessGroup:
    """The program leads the group, so it stays there even if it asks for a group of its own, as `timeout` does."""

    def __init__(self, program: Sequence[str], environment: Mapping[str, str], prepare: Callable[[], object]) -> None:
        """Start *program*, in whose process *prepare* is called first.  Raises OSError."""
        self._watchdog = subprocess.Popen(  # noqa: S603 - a constant
            ["/bin/sh", "-c", _WATCHDOG],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,  # a signal to this command's group must not reach it
        )
        assert self._watchdog.stdin is not None
        pipe = self._watchdog.stdin.fileno()

        def before_exec() -> None:
            os.write(pipe, b"%d\n" % os.getpid())  # by the child, so that it never runs unwatched
            prepare()

        try:
            self._leader = subprocess.Popen(  # noqa: S603 - chosen by the user
                program,
                env=environment,
                close_fds=False,
                process_group=0,
                preexec_fn=before_exec,  # noqa: PLW1509 - it makes only system calls
            )
        except OSError:
            self.disown()
            raise
        self.id = self._leader.pid

    def wait(self, on_stop: Callable[[int], object]) -> int:
        """Return the program's exit code, as subprocess does.  *on_stop* gets each signal that suspends it."""
        while os.WIFSTOPPED(status := os.waitpid(self.id, os.WUNTRACED)[1]):
            on_stop(os.WSTOPSIG(status))
        self._leader.returncode = code = os.waitstatus_to_exitcode(status)
        return code

    def signal_program(self, number: int) -> None:
        """Send a signal to the program alone, if it runs."""
        if self._leader.returncode is None:
            with suppress(ProcessLookupError, PermissionError):
                os.kill(self.id, number)

    def signal_all(self, number: int) -> bool:
        """Send a signal to all processes of the group; return whether it has reached any."""
        try:
            os.killpg(self.id, number)
        except (ProcessLookupError, PermissionError):
            return False
        return True

    @property
    def has_ended(self) -> bool:
        """Whether the program and all its children have ended."""
        if self._leader.returncode is None:
            return False
        with suppress(ChildProcessError):  # process 1 of a container inherits the orphans, and has to reap them
            while os.waitpid(-self.id, os.WNOHANG)[0]:
                pass
        return not self.signal_all(0)

    def kill(self) -> None:
        """Kill all processes of the group."""
        self.signal_all(signal.SIGKILL)

    def disown(self) -> None:
        """Let the processes that remain outlive this one."""
        self._watchdog.kill()
        self._watchdog.communicate()
