"""Install requirements in the versions of constraints.txt, with progress: python -m tools.install REQUIREMENT...

uv needs seconds of processor time where pip needs half a minute, so pip installs uv first.  If that fails, or if pip is
configured for a private index, which uv does not read, pip installs everything.  One line shows the current step; the
installer's output is shown only if it fails.  Uses only the standard library.
"""

from __future__ import annotations

import re
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final, TextIO

from tools import leveldb_binding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

CONSTRAINTS: Final = ("--constraint", str(Path(__file__).resolve().parents[1] / "constraints.txt"))
PIP: Final = (sys.executable, "-m", "pip", "--disable-pip-version-check", "--no-color")
PIP_INSTALL: Final = (*PIP, "install", "--progress-bar=off", *CONSTRAINTS)
UV_INSTALL: Final = (
    str(Path(sys.executable).with_name("uv")),
    "pip",
    "install",
    "--python",
    sys.executable,
    *CONSTRAINTS,
)
_FETCHING = re.compile(r"(?:Collecting|Downloading) ([A-Za-z0-9._-]+)")


def step_of(line: str) -> str:
    """Return the step that a *line* of pip's or uv's output begins; empty if it begins none."""
    if fetching := _FETCHING.match(line):
        return f"fetching {fetching[1]}"
    if "Installing build dependencies: started" in line or line.startswith("   Building "):
        return "preparing the build"
    return "unpacking" if line.startswith(("Installing collected packages:", "Prepared ")) else ""


def follow(lines: Iterable[str], screen: TextIO, clock_s: Callable[[], float] = time.monotonic) -> list[str]:
    """Show the steps in an installer's output on *screen*; return all *lines*.

    On a terminal a single line is updated; other outputs, such as the log of a build, get a line per step.
    """
    began_s, output = clock_s(), []
    for line in lines:
        output.append(line)
        if step := step_of(line):
            shown = f"{clock_s() - began_s:4.0f} s  {step}"
            screen.write(f"\r\x1b[K{shown}" if screen.isatty() else f"{shown}\n")
            screen.flush()
    if screen.isatty():
        screen.write("\r\x1b[K")
    return output


def run(command: Sequence[str]) -> tuple[int, list[str]]:
    """Run an installer and show its steps; return its exit code and output."""
    try:
        installer = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    except OSError as error:
        return 127, [f"{error}\n"]
    with installer:
        assert installer.stdout is not None, command
        output = follow(installer.stdout, sys.stderr)
    return installer.returncode, output


def has_own_index() -> bool:
    """Whether pip is configured for another index than the public one."""
    settings = subprocess.run([*PIP, "config", "list"], capture_output=True, text=True, check=False).stdout
    return "index" in settings


def main(requirements: Sequence[str]) -> int:
    """Install the *requirements* into the environment of this interpreter; return the installer's exit code."""
    if advice := leveldb_binding.advice():
        print(advice, file=sys.stderr)
        return 1
    if not has_own_index() and run([*PIP_INSTALL, "uv"])[0] == 0 and run([*UV_INSTALL, *requirements])[0] == 0:
        return 0
    exit_code, output = run([*PIP_INSTALL, *requirements])
    if exit_code:
        sys.stderr.writelines(output)
    return exit_code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
