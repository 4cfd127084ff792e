"""Runs the program of `actcd dev`, and lets it receive each stop signal exactly once.

A terminal sends Ctrl-C to all processes of a group, and so do systemd and `timeout` with SIGTERM. A forwarded copy
would interrupt the program's clean-up. Other senders address only this process. Python cannot tell the two cases apart,
so a *witness*, an idle shell in the same group, shows the difference by its end.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

SAME_SIGNAL_S: Final = 0.25
"""Signals within this time count as one, because wrappers such as `make` and `timeout` repeat the one that they get."""
_POLL_S: Final = 0.05
_WITNESS: Final = ("/bin/sh", "-c", "read -r line")


def run_to_its_end(program: Sequence[str], environ: Mapping[str, str]) -> int:
    """Wait for *program*, and return the exit code that a shell would report. A second signal kills it."""
    with (
        _recording_signals() as signals,
        subprocess.Popen(_WITNESS, stdin=subprocess.PIPE) as witness,  # noqa: S603 - a constant
        subprocess.Popen(program, env=environ) as process,  # noqa: S603 - its user's own
    ):
        try:
            _wait(process, signals, 1)
            if signals and process.poll() is None:
                time.sleep(SAME_SIGNAL_S)
                del signals[1:]
                with suppress(ProcessLookupError):
                    if witness.poll() is None or os.getpgid(process.pid) != os.getpgrp():
                        process.send_signal(signals[0])
                _wait(process, signals, 2)
        finally:
            process.kill()
    if signals:
        return 128 + signals[0]
    return process.returncode if process.returncode >= 0 else 128 - process.returncode


def _wait(process: subprocess.Popen[bytes], signals: Sequence[int], count: int) -> None:
    """Wait until *process* has ended, or *count* signals have arrived."""
    while process.returncode is None and len(signals) < count:
        with suppress(subprocess.TimeoutExpired):
            process.wait(_POLL_S)


@contextmanager
def _recording_signals() -> Iterator[list[int]]:
    """Provide the list of SIGINT and SIGTERM. A signal that is ignored stays so, also for the program."""
    signals: list[int] = []
    numbers = [each for each in (signal.SIGINT, signal.SIGTERM) if signal.getsignal(each) != signal.SIG_IGN]
    before = {each: signal.signal(each, lambda number, _frame: signals.append(number)) for each in numbers}
    try:
        yield signals
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
