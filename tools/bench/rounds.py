"""The programs of the benchmark, and the rounds in which they take turns."""

import os
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from actcd.compiled import ROOT, library_path
from tests.e2e import releases
from tests.e2e.harness import Program, Server, actcd, on_threads, real_etcd, running
from tools.bench import h2load, report
from tools.bench.rows import Bench, Row
from tools.bench.steal_time import noting_steal_time


def plain() -> Program:
    """Return actcd as plain Python, even if it was compiled."""
    return Program("plain", ("env", "ACTCD_PURE=1", *actcd().command))


def threads() -> Program:
    """Return actcd with a thread for each actor."""
    return on_threads()._replace(name="threads")


def pinned() -> Program:
    """Return actcd with a thread for each actor, all on one CPU."""
    return Program("pinned", threads().command, (*threads().settings, ("pin-actors", True)))


def grpcio() -> Program:
    """Return actcd with the settings of config/threads-grpcio.yaml."""
    return Program("grpcio", pinned().command, (*pinned().settings, ("engine", "grpcio")))


def etcd() -> Program:
    """Return the newest etcd that `make reference` has built, else that of the development environment."""
    program = real_etcd() if releases.missing(releases.NEWEST) else releases.etcd()
    return Program("etcd", program.command)  # without the settings for tests


PROGRAMS = {"actcd": actcd, "plain": plain, "threads": threads, "pinned": pinned, "grpcio": grpcio, "etcd": etcd}


def measure(plan: Mapping[Program, Sequence[Row]], rounds: int, seconds: float) -> report.Figures:
    """Run each program's rows in each round. The order of the programs alternates."""
    h2load.require()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # where it is set, each start would parse all sources again
    report.RESULTS_DIRECTORY.mkdir(exist_ok=True)
    figures: dict[str, dict[str, list[float]]] = {program.name: defaultdict(list) for program in plan}
    for number in range(rounds):
        print(f"round {number + 1} of {rounds}", flush=True)
        for program, row, measured in _round(dict(list(plan.items())[:: -1 if number % 2 else 1]), seconds):
            for name, value in measured.items():
                figures[program.name][name].append(value)
                print(f"  {program.name}: {name}: {value:,.2f} {row.units[name]}", flush=True)
    return figures


def _round(plan: Mapping[Program, Sequence[Row]], seconds: float) -> Iterator[tuple[Program, Row, Mapping[str, float]]]:
    """Measure on fresh servers. They take turns at each row, so that a slow minute of the machine hits them alike."""
    with ExitStack() as stack:
        benches = {}
        for program in plan:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=report.RESULTS_DIRECTORY))).resolve()
            server = stack.enter_context(running(Server(program, directory / "server")))
            benches[program] = Bench(server, seconds, directory)
        for row in max(plan.values(), key=len):
            for program, bench in benches.items():
                if row in plan[program]:
                    with noting_steal_time():
                        yield program, row, row.measure(bench)


def version_of(program: Program) -> str:
    """Return the version that *program* prints in its first line, as ``etcd Version: 3.7.4``."""
    done = subprocess.run([*program.command, "--version"], capture_output=True, text=True, timeout=60, check=True)
    return done.stdout.splitlines()[0].rpartition(" ")[2]


def is_compiled() -> bool:
    return not os.environ.get("ACTCD_PURE") and library_path(ROOT).exists()
