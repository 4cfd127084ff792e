"""Runs the points of one scenario in this process, which must have calls.c. See __main__.py."""

import re
import time
import traceback
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.disks import commands, damage, operations
from tests.disks.lab import Lab

SCENARIOS = {
    re.sub(r"\B([A-Z])", r"-\1", each.__name__).lower(): each for each in (*damage.ALL, *operations.ALL, *commands.ALL)
}
GROUPS = {
    "members": [name for name, each in SCENARIOS.items() if each not in commands.ALL],
    "commands": [name for name, each in SCENARIOS.items() if each in commands.ALL],
}


def sweep(name, given):
    """Print each violation, and a summary. Return whether there was none."""
    began_s, reached_count, failed_count = time.monotonic(), 0, 0
    with TemporaryDirectory(prefix="sweep-") as folder:
        lab = Lab(Path(folder).resolve())
        try:
            scenario = SCENARIOS[name](lab)
            points = list(map(scenario.parse, given.point)) or list(scenario.points())
            points = [each for each in points if re.search(given.only, str(each))][:: given.every]
            for point in points:
                try:
                    scenario.run(point)
                    assert lab.disk.has_failed or not given.point, "this point was not reached"
                except Exception as error:  # noqa: BLE001 - the other points still run
                    failed_count += 1
                    print(f"{name} --point '{point}': {error!r}".replace(folder, "")[:1000], flush=True)
                    if given.point:
                        traceback.print_exc()
                        print(*[getattr(each, "output", "")[-4000:] for each in lab.processes], sep="\n---\n")
                reached_count += lab.disk.has_failed
        finally:
            lab.kill_all()
    took_s = time.monotonic() - began_s
    print(
        f"{name}: {len(points)} points, {reached_count} reached, {failed_count} violations, {took_s:.0f} s", flush=True
    )
    return not failed_count
