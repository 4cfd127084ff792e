"""Members forked from a process that has already loaded actcd, because loading takes nine tenths of a start.

A fork is an ordinary process with its own id, signals, files and exit code.
"""

from __future__ import annotations

import multiprocessing
import os
import subprocess
import sys
from contextlib import suppress
from multiprocessing.connection import wait
from pathlib import Path
from signal import SIGKILL
from tempfile import TemporaryDirectory
from threading import Lock
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

SERVER: Final = multiprocessing.get_context("forkserver")
"""One fork server for each test process. It has no threads, and ends with the test process."""
SERVER.set_forkserver_preload(
    [
        "actcd.daemon.process.run",
        "actcd.cli.serve.main",
        "actcd.cli.serve.grpc_proxy",
        "actcd.cli.tools.programs",
        "actcd.config.file",
        __name__,
    ]
)


def loading(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that decide how a program is loaded."""
    return {name: value for name, value in environment.items() if name.startswith(("PYTHON", "ACTCD", "LD_"))}


USUAL: Final = loading(os.environ)


def may_fork(environment: Mapping[str, str]) -> bool:
    """Whether a program with *environment* would be loaded exactly like the forked process.

    Always False outside of tests, because benchmarks measure the start and the memory, too.
    """
    return "tests.conftest" in sys.modules and loading(environment) == USUAL


class ForkedProcess:
    """The part of subprocess.Popen that tests need, for a process that runs `python -m actcd`."""

    def __init__(
        self,
        arguments: Sequence[str],
        environment: Mapping[str, str],
        log: Path,
        errors: Path | None = None,
        target=None,
    ) -> None:
        """Start the process. Its output is appended to *log*, its standard error to *errors* if that is given.

        *target* replaces run().
        """
        log.touch()
        self._process = SERVER.Process(
            target=target or run, args=(arguments, dict(environment), log, errors or log), daemon=True
        )
        self._process.start()
        self._lock = Lock()
        assert self._process.pid is not None, "it was started"
        self.pid = self._process.pid

    @property
    def returncode(self) -> int | None:
        """See Popen."""
        return self.poll()

    def poll(self) -> int | None:
        """See Popen."""
        with self._lock:  # the exit code can be read once
            return self._process.exitcode

    def wait(self, timeout: float | None = None) -> int:
        """See Popen."""
        wait([self._process.sentinel], timeout)
        code = self.poll()
        if code is None:
            raise subprocess.TimeoutExpired("actcd", timeout or 0.0)
        return code

    def send_signal(self, number: int) -> None:
        """See Popen."""
        if self.poll() is None:
            with suppress(ProcessLookupError):  # it has just ended
                os.kill(self.pid, number)

    def kill(self) -> None:
        """See Popen."""
        self.send_signal(SIGKILL)


def run_command(
    arguments: Sequence[str], environment: Mapping[str, str], timeout_s: float = 60.0
) -> subprocess.CompletedProcess[str]:
    """Run a command of actcd in a fork, and return its exit code and output."""
    with TemporaryDirectory() as folder:
        output, errors = Path(folder, "output"), Path(folder, "errors")
        process = ForkedProcess(arguments, environment, output, errors)
        try:
            return subprocess.CompletedProcess(
                arguments, process.wait(timeout_s), output.read_text(), errors.read_text()
            )
        finally:
            process.kill()


def run(arguments: Sequence[str], environment: Mapping[str, str], log: Path, errors: Path) -> None:
    """Run the program actcd in the forked process."""
    from actcd.cli.__main__ import main  # load actcd in the forked process only

    os.environ.clear()
    os.environ.update(environment)
    for path, stream in ((log, sys.stdout), (errors, sys.stderr)):
        with path.open("ab") as output:
            os.dup2(output.fileno(), stream.fileno())
    sys.argv = ["actcd", *arguments]
    main()
