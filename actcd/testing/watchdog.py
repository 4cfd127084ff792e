"""Kills servers when the test's process ends, even by SIGKILL.

Linux's signal at a parent's death would not do: macOS lacks it, and it comes when the starting thread ends.
"""

from __future__ import annotations

import subprocess
from typing import Final

from actcd.client.forks import note_fork

_SCRIPT: Final = "trap '' HUP INT TERM; read -r line; kill -s KILL -- -$$"
"""The kernel sends SIGHUP to an orphaned group with a paused server."""


class Watchdog:
    """A shell that leads a new process group, and kills that group when its pipe from this process is closed."""

    def __init__(self) -> None:
        self._shell = subprocess.Popen(  # noqa: S603 - a constant
            ["/bin/sh", "-c", _SCRIPT],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            process_group=0,
        )
        self.process_group: Final = self._shell.pid
        note_fork(self)

    def after_fork(self) -> None:
        """Close the child's copy of the pipe, which would keep the servers alive."""
        self._close_pipe()

    def close(self) -> None:
        """End the shell, after the servers have ended."""
        self._shell.kill()
        self._close_pipe()
        self._shell.wait()

    def _close_pipe(self) -> None:
        assert self._shell.stdin is not None
        self._shell.stdin.close()
