"""Runs a command in a process group that ends with the check, even if the check is killed."""

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import CancelledError
from contextlib import suppress
from pathlib import Path
from threading import Event
from typing import Final

NOT_INHERITED: Final = (
    *("MAKE", "MFLAGS", "GNUMAKEFLAGS", "PYTEST_", "PYTHONOPTIMIZE", "PYTHONPATH"),
    *("ONLY", "SEED", "PROGRAMS", "PYTHONS", "DOCKER_IMAGE", "INTEROP_", "ACTCD_"),
)
"""Prefixes of the variables with which a part would test less, or another program."""
GUARD: Final = ("sh", "-c", "trap '' INT HUP; read line; kill -INT 0; sleep 15; kill -KILL 0")
"""Ends its process group when its input closes. SIGINT comes first, so that tests stop servers and unmount disks."""
POLL_S: Final = 0.2


def execute(command: Sequence[str], root: Path, log: Path, timeout_s: float, cancelled: Event) -> bool:
    """Return whether *command* has succeeded. End it and raise TimeoutError or CancelledError if it may not go on."""
    environment = {
        name: value
        for name, value in os.environ.items()
        if name == "ACTCD_REFERENCE" or not name.startswith(NOT_INHERITED)
    }
    deadline_s = time.monotonic() + timeout_s
    with (
        log.open("ab") as out,
        subprocess.Popen(GUARD, stdin=subprocess.PIPE, stdout=out, stderr=out, process_group=0) as guard,
    ):
        assert guard.stdin is not None
        process = subprocess.Popen(
            command,
            cwd=root,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=out,
            process_group=guard.pid,
        )
        try:
            while not cancelled.is_set() and time.monotonic() < deadline_s:
                with suppress(subprocess.TimeoutExpired):
                    return process.wait(POLL_S) == 0
            raise CancelledError if cancelled.is_set() else TimeoutError
        finally:
            guard.stdin.close()
            process.wait()
            with suppress(ProcessLookupError, PermissionError):  # the group has ended already
                os.killpg(guard.pid, signal.SIGKILL)
