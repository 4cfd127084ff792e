"""Run seeds: python -m tests.sim.seats FIRST [LAST]. A single seed prints all its events."""

import sys

from tests.sim.seats.nemesis import run

first, last = int(sys.argv[1]), int(sys.argv[-1])
failed = 0
for seed in range(first, last + 1):
    world, failure = run(seed, None if len(sys.argv) == 2 else 1)
    if len(sys.argv) == 2:
        print("\n".join(world.trace.lines))
    counts = f"{len(world.places)} ids, {len(world.acknowledged)} writes, {world.schedule.now_s:.0f} virtual seconds"
    print(f"seed {seed}: {failure or 'ok'} ({counts}, {'complete' if world.is_complete() else 'waiting'})", flush=True)
    failed += bool(failure)
sys.exit(bool(failed))
