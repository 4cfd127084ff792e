"""The command: `python -m tests.sim.service SEED` shows one run, and `... FIRST LAST` runs many."""

from __future__ import annotations

import sys

from tests.sim.schedule import Trace
from tests.sim.service.run import illnesses_of, run


def main(first, last=None):
    failed_count = 0
    for seed in range(first, (last or first) + 1):
        trace = Trace(0 if last else None)
        failure, served_count = run(seed, trace)
        summary = f"seed {seed}: {failure or 'ok'} ({', '.join(illnesses_of(seed))}; {served_count} requests)"
        print(*trace.lines, summary, sep="\n", flush=True)
        failed_count += bool(failure)
    return 1 if failed_count else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
