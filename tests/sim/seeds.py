"""Run the seeds of a simulation. The exit code is 1 if any of them fails.

python -m tests.sim.seeds cluster                         a hundred fresh seeds
python -m tests.sim.seeds seats --minutes 10 --jobs 2     fresh seeds for ten minutes, in two processes
python -m tests.sim.seeds archive --from 1 --seeds 200    the seeds 1 to 200
python -m tests.sim.seeds service --seed 7                one seed, with all its events
"""

from __future__ import annotations

import argparse
import random
import sys
import time
import traceback
from concurrent.futures import FIRST_COMPLETED, ProcessPoolExecutor, wait
from functools import partial
from itertools import count, islice
from typing import NamedTuple

from tests.sim import catch_up, cluster, mutants
from tests.sim.archive import costs
from tests.sim.archive.rules import SimulationWithRules
from tests.sim.archive.simulation import Simulation
from tests.sim.overload import run as overload
from tests.sim.proxy import run as proxy
from tests.sim.schedule import Trace
from tests.sim.seats import nemesis
from tests.sim.service import plants
from tests.sim.service import run as service

SEEDS_COUNT = 100
LAST_LINES_COUNT = 60
"""Number of events that are shown before a failure, unless the seed runs alone."""


class Outcome(NamedTuple):
    failure: str
    """The broken guarantee; empty if there is none."""
    figures: str
    lines: list[str]


def run_cluster(seed, lines_max, plant):
    result = cluster.run(seed, lines_max=lines_max, plant=plant)
    figures = (
        f"{result.settings.members} members, {result.virtual_s:.1f} virtual seconds, {result.deliveries} messages, "
        f"{result.answers} answers, {result.events} events, revision {result.revision}, {result.terms} leaders, "
        f"trace {result.trace.hexdigest()}"
    )
    return Outcome(result.failure, figures, [str(result.settings), *result.trace.lines])


def run_service(seed, lines_max, plant):
    trace = Trace(lines_max)
    failure, served_count = service.run(seed, trace, plant)
    return Outcome(failure, f"{', '.join(service.illnesses_of(seed, plant))}; {served_count} requests", [*trace.lines])


def run_seats(seed, lines_max, _plant):
    world, failure = nemesis.run(seed, lines_max)
    figures = f"{len(world.places)} ids, {len(world.acknowledged)} writes, {world.schedule.now_s:.0f} virtual seconds"
    return Outcome(failure, f"{figures}, {'complete' if world.is_complete() else 'waiting'}", [*world.trace.lines])


def run_overload(seed, _lines_max, _plant):
    failure, mix, innocents_count = overload.run(seed)
    return Outcome(failure, f"{innocents_count} innocent clients", [str(mix)])


def run_catch_up(seed, _lines_max, _plant):
    return Outcome(catch_up.run(seed), str(catch_up.story_of(seed)), [])


def run_archive(seed, lines_max, _plant):
    """This simulation prints its events itself, and fails by assertions."""
    simulations = [kind(seed, is_verbose=lines_max is None) for kind in (Simulation, SimulationWithRules)]
    for simulation in simulations:
        simulation.run()
    costs.run(seed)
    return Outcome("", f"{sum(each.now_s for each in simulations):.0f} virtual seconds", [])


def run_proxy(seed, lines_max, _plant):
    """This simulation prints its events itself, and fails by assertions."""
    return Outcome("", f"{proxy.run(seed) if lines_max else proxy.run(seed, print)} events", [])


SIMULATIONS = {
    "cluster": run_cluster,
    "service": run_service,
    "seats": run_seats,
    "overload": run_overload,
    "catch-up": run_catch_up,
    "archive": run_archive,
    "proxy": run_proxy,
}
PLANTS = {"cluster": mutants.PLANTS, "service": plants.PLANTS}


def run_seed(arguments, seed):
    """Return *seed* and its outcome. An exception fails only this seed."""
    lines_max = LAST_LINES_COUNT if arguments.seed is None else None
    try:
        return seed, SIMULATIONS[arguments.simulation](seed, lines_max, arguments.plant)
    except Exception as error:  # noqa: BLE001 - reported
        return seed, Outcome(str(error) or repr(error), type(error).__name__, traceback.format_exc().splitlines())


def seeds_from(first, seeds_count, minutes):
    """Yield at least one seed, and more until either limit is reached. None is no limit."""
    began_s = time.monotonic()
    for seed in islice(count(first), seeds_count):
        yield seed
        if minutes and time.monotonic() - began_s >= 60 * minutes:
            return


def in_processes(run, seeds, jobs_count):
    """Like map(), in the order of completion. A seed is taken only when a process is free."""
    with ProcessPoolExecutor(jobs_count) as pool:
        running = set()
        while running := running | {pool.submit(run, seed) for seed in islice(seeds, jobs_count - len(running))}:
            ended, running = wait(running, return_when=FIRST_COMPLETED)
            yield from (each.result() for each in ended)


def parse(words):
    parser = argparse.ArgumentParser(
        "python -m tests.sim.seeds", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("simulation", choices=SIMULATIONS)
    start = parser.add_mutually_exclusive_group()
    start.add_argument("--seed", type=int, help="run only this seed, and show all its events")
    start.add_argument("--from", dest="first", type=int, default=random.randrange(10**9), help="default: a fresh seed")
    parser.add_argument("--seeds", type=int, help=f"number of seeds; default: {SEEDS_COUNT}, or any with --minutes")
    parser.add_argument("--minutes", type=float, help="begin no seed after this time")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes")
    parser.add_argument("--plant", default="", help="add this deliberate bug")
    arguments = parser.parse_args(words)
    if any(limit is not None and limit <= 0 for limit in (arguments.seeds, arguments.minutes, arguments.jobs)):
        parser.error("--seeds, --minutes and --jobs must be positive")
    if arguments.plant and arguments.plant not in (known := PLANTS.get(arguments.simulation, ())):
        parser.error(f"the bugs that --plant can add to this simulation: {', '.join(known) or 'none'}")
    if arguments.seed is not None:
        arguments.first, arguments.seeds = arguments.seed, 1
    elif arguments.seeds is None and arguments.minutes is None:
        arguments.seeds = SEEDS_COUNT
    return arguments


def main(words):
    arguments = parse(words)
    name, first, plant = arguments.simulation, arguments.first, arguments.plant and f" --plant {arguments.plant}"
    print(f"{name}: the first seed is {first}", flush=True)
    run, seeds = partial(run_seed, arguments), seeds_from(first, arguments.seeds, arguments.minutes)
    passed, failed = [], []
    for seed, outcome in map(run, seeds) if arguments.jobs == 1 else in_processes(run, seeds, arguments.jobs):
        (failed if outcome.failure else passed).append(seed)
        lines = outcome.lines if outcome.failure or arguments.seed is not None else []
        print(*lines, f"seed {seed}: {outcome.failure or 'ok'} ({outcome.figures})", sep="\n", flush=True)
        if outcome.failure:
            print(f"replay: python -m tests.sim.seeds {name} --seed {seed}{plant}", flush=True)
    summary = f"{name}: seeds {first} to {max(passed + failed)}, {len(passed)} passed, {len(failed)} failed"
    print(f"{summary}: {' '.join(map(str, sorted(failed)))}" if failed else summary)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
