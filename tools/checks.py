"""Make several targets, and end with one line of totals: python -m tools.checks SUITE... -- CHECK...

The suites run in order and show their progress.  The checks run beside them at a lower priority, which fills the time
in which tests wait.  A check's output is shown only if it fails.  A failure stops nothing, so that one run shows all.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final, NamedTuple

from tools.release_check.results import summary_of

if TYPE_CHECKING:
    from collections.abc import Sequence

MAKE: Final = (os.environ.get("MAKE", "make"), "--no-print-directory", "--silent")
INTERRUPTED: Final = 130


class Result(NamedTuple):
    target: str
    has_passed: bool
    output: str


def make(target: str, *, is_suite: bool = False) -> Result:
    """Make *target*.  A suite's output is also printed as it arrives."""
    output = b""
    command = [*MAKE, target] if is_suite else ["nice", *MAKE, target]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0) as process:
        assert process.stdout is not None, target
        while piece := process.stdout.read(1 << 16):
            output += piece
            if is_suite:
                sys.stdout.buffer.write(piece)
                sys.stdout.buffer.flush()
    return Result(target, process.returncode == 0, output.decode(errors="replace"))


def totals(suites: Sequence[Result], checks: Sequence[Result], took_s: float) -> str:
    """Return a line such as "7 passed, 1 skipped in 3s; ok: lint, fast; FAILED: types"."""
    counts: Counter[str] = Counter()
    for suite in suites:
        for count, outcome in re.findall(r"(\d+) (\w+)", summary_of(suite.output)):
            counts[outcome] += int(count)
    tests = ", ".join(f"{count} {outcome}" for outcome, count in counts.items()) or "no tests ran"
    line = f"{tests} in {took_s:.0f}s"
    for verdict, has_passed in (("ok", True), ("FAILED", False)):
        if targets := [each.target for each in (*checks, *suites) if each.has_passed == has_passed]:
            line += f"; {verdict}: {', '.join(targets)}"
    return line


def main(arguments: Sequence[str]) -> int:
    """Make all targets; return 1 if one has failed."""
    began_s, end = time.monotonic(), arguments.index("--")
    with ThreadPoolExecutor() as pool:
        print(f"make {' '.join(arguments[end + 1 :])}, in the background", flush=True)
        running = pool.map(make, arguments[end + 1 :])
        suites = []
        for target in arguments[:end]:
            print(f"\nmake {target}", flush=True)
            suites.append(make(target, is_suite=True))
        checks = list(running)
    for check in checks:
        if not check.has_passed:
            print(f"\nmake {check.target}\n{check.output}", end="")
    print(f"\n{totals(suites, checks, time.monotonic() - began_s)}")
    return int(not all(each.has_passed for each in (*suites, *checks)))


if __name__ == "__main__":
    if "--" not in sys.argv:
        sys.exit(__doc__)
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(INTERRUPTED)
