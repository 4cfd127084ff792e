"""The controlling terminal of a command whose program has a process group of its own."""

from __future__ import annotations

import os
import signal
from contextlib import suppress


class Terminal:
    """Only a terminal's foreground group can read it, and gets the signals of its keys.

    Without a terminal, or after its hangup, there is no such group.
    """

    def __init__(self) -> None:
        self._descriptor = -1
        with suppress(OSError):
            self._descriptor = os.open("/dev/tty", os.O_RDWR | os.O_NONBLOCK)

    @property
    def foreground(self) -> int | None:
        """The id of the foreground group."""
        try:
            return os.tcgetpgrp(self._descriptor)
        except OSError:
            return None

    @property
    def is_ours_alone(self) -> bool:
        """Whether this command is a shell's foreground job by itself, and no part of a script or a pipeline."""
        return self.foreground == os.getpid() and os.isatty(1)

    def give_to(self, group_id: int) -> None:
        """Make a group the foreground.  The caller may be in the background, where SIGTTOU would stop it."""
        before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTTOU})
        with suppress(OSError):
            os.tcsetpgrp(self._descriptor, group_id)
        signal.pthread_sigmask(signal.SIG_SETMASK, before)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
