"""Runs `actcd check-config` in a new process, which imports the modules as they are on the disk now."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

ERROR: Final = "error: "
"""Begins the line of each fault. A format, because the new process may be that of a later release."""
_LOOK_S: Final = 0.01


class Launch(NamedTuple):
    """How the member was started."""

    arguments: Sequence[str]
    environ: Mapping[str, str]
    working_dir: str

    @classmethod
    def of_this_process(cls, arguments: Sequence[str], path: str, working_dir: str) -> Launch:
        """Call it before extensions can change the environment. *path* is the configuration file, if there is one."""
        environ = dict(os.environ)
        # `python -m actcd` finds modules in the working directory, and the script `actcd` does not.
        if not sys.flags.safe_path:
            environ["PYTHONPATH"] = os.pathsep.join(filter(None, (sys.path[0], environ.get("PYTHONPATH"))))
        if path:
            # With a name, check-config knows that it runs on the member's machine. Of two flags, the later one counts.
            name = environ.get("ETCD_NAME") or socket.gethostname()
            arguments = (f"--name={name}", *arguments, f"--config-file={path}")
        return cls(arguments, environ, working_dir)


class FreshCheck:
    """One run of the checker. Raises OSError if it cannot be started."""

    def __init__(self, launch: Launch) -> None:
        self._process = subprocess.Popen(  # noqa: S603 - this program, with its own arguments
            [sys.executable, "-P", "-m", "actcd", "check-config", *launch.arguments],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            # hides errors: the process could not enter that folder either
            cwd=launch.working_dir if os.path.isdir(launch.working_dir) else None,  # noqa: PTH112
            env=launch.environ,
            encoding="utf-8",
            errors="replace",
            start_new_session=True,  # Ctrl-C is for the member
        )

    def result(self) -> str | None:
        """Return why a start would fail; empty if it would not, and None while the check runs."""
        try:
            output, errors = self._process.communicate(timeout=_LOOK_S)
        except subprocess.TimeoutExpired:
            return None
        if not (code := self._process.returncode):
            return ""
        faults = [line.removeprefix(ERROR) for line in output.splitlines() if line.startswith(ERROR)]
        last_line = errors.strip().rpartition("\n")[2]
        return "; ".join(faults) or f"check-config has ended with the code {code}: {last_line}"

    def cancel(self) -> None:
        with suppress(OSError), self._process:
            self._process.kill()
