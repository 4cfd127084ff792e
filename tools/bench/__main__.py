"""Measure actcd and a real etcd in turn on this machine and print the figures.

Every round gives each program a fresh server; which comes first alternates.  Loopback only, and every load ends after
a set time.
"""

import argparse
import os
import re
import subprocess
import tempfile
from collections import defaultdict
from pathlib import Path

from actcd.daemon.process.compiled import ROOT, library_path
from tests.e2e import releases
from tests.e2e.harness import Program, Server, actcd, on_threads, real_etcd, running
from tools.bench import (
    archive,
    floods,
    gateway,
    go_client,
    h2load,
    history,
    old_revisions,
    random_load,
    report,
    scale,
    upkeep,
)
from tools.bench.clients import python_clients
from tools.bench.members import three_members
from tools.bench.rows import Bench, Row, restart_with_a_million_keys, rows
from tools.bench.steal_time import noting_steal_time


def plain() -> Program:
    """Return actcd as plain Python, even if it was compiled."""
    return Program("plain", ("env", "ACTCD_PURE=1", *actcd().command))


def threads() -> Program:
    """Return actcd with a thread for each actor."""
    return on_threads()._replace(name="threads")


def etcd() -> Program:
    """Return the newest etcd that `make reference` has built, else that of the development environment."""
    program = real_etcd() if releases.missing(releases.NEWEST) else releases.etcd()
    return Program("etcd", program.command)  # without the settings for tests


PROGRAMS = {"actcd": actcd, "plain": plain, "threads": threads, "etcd": etcd}


def measure_round(
    program: Program, chosen: list[Row], seconds: float, figures: dict[str, list[float]], directory: Path
) -> None:
    """Run the *chosen* rows on one fresh server and add their results to *figures*."""
    with running(Server(program, directory / "server")) as server:
        bench = Bench(server, seconds, directory)
        for row in chosen:
            with noting_steal_time():
                for name, value in row.measure(bench).items():
                    figures[name].append(value)
                    print(f"  {program.name}: {name}: {value:,.2f} {row.units[name]}", flush=True)


def version_of(program: Program) -> str:
    """Return the version that *program* prints in its first line, as ``etcd Version: 3.7.4``."""
    done = subprocess.run([*program.command, "--version"], capture_output=True, text=True, timeout=60, check=True)
    return done.stdout.splitlines()[0].rpartition(" ")[2]


def main() -> None:
    """Parse the command line, measure, print the table, write the file."""
    parser = argparse.ArgumentParser(prog="python -m tools.bench", description=__doc__)
    parser.add_argument("--rounds", type=int, default=2, help="rounds per program (default 2)")
    parser.add_argument("--seconds", type=float, default=0.5, help="length of each load (default 0.5)")
    parser.add_argument("--rows", default="", help="only rows whose name matches this regular expression")
    parser.add_argument("--programs", default="actcd,etcd", help="which programs, comma separated")
    parser.add_argument("--etcd", metavar="PATH", help="another etcd to compare with")
    parser.add_argument("--keys", type=int, default=random_load.KEYS_COUNT, help="keys of the loads in random order")
    parser.add_argument("--all", action="store_true", help="every row: about an hour")
    parser.add_argument("--page", type=Path, metavar="FILE", help="write the page of the documentation, too")
    options = parser.parse_args()
    h2load.require()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # where it is set, each start would parse all sources again
    unknown = set(options.programs.split(",")) - PROGRAMS.keys()
    if unknown:
        parser.error(f"unknown program: {', '.join(sorted(unknown))}")
    programs = [PROGRAMS[name]() for name in options.programs.split(",")]
    if options.etcd:
        programs = [Program("etcd", (options.etcd,)) if each.name == "etcd" else each for each in programs]
    short = list(rows())
    known = [
        *short,
        restart_with_a_million_keys(),
        *scale.rows(),
        three_members(),
        *random_load.rows(options.keys),
        history.row(),
        old_revisions.row(),
        *go_client.rows(),
        gateway.row(),
        upkeep.row(),
        python_clients(),
        *floods.rows(),
        archive.archive(),
    ]
    chosen = [row for row in known if re.search(options.rows, row.name)] if options.rows or options.all else short
    if not chosen:
        parser.error("no row matches; there are: " + "; ".join(row.name for row in known))
    report.RESULTS_DIRECTORY.mkdir(exist_ok=True)
    figures: dict[str, dict[str, list[float]]] = {program.name: defaultdict(list) for program in programs}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds}", flush=True)
        for program in programs if number % 2 == 0 else reversed(programs):
            with tempfile.TemporaryDirectory(dir=report.RESULTS_DIRECTORY) as directory:
                measure_round(program, chosen, options.seconds, figures[program.name], Path(directory).resolve())
    units = {name: unit for row in chosen for name, unit in row.units.items()}
    print(report.table(units, figures))
    is_plain = os.environ.get("ACTCD_PURE") or not library_path(ROOT).exists()
    print(f"actcd ran {'as plain Python' if is_plain else 'compiled'}")
    print("median (smallest-largest); better by: of the medians, above 1 actcd is better")
    if options.page:
        command = f"python -m tools.bench --rounds {options.rounds} --seconds {options.seconds}"
        versions = {program.name: version_of(program) for program in programs}
        _, mark, sections = (options.page.read_text() if options.page.exists() else "").partition("\n## ")
        options.page.write_text(report.page(units, figures, versions, command) + mark + sections)
    print(report.write(units, figures, options.rounds, options.seconds))


if __name__ == "__main__":
    main()
