"""Measure actcd and a real etcd in turn on this machine and print the figures.

Every round gives each program a fresh server; they take turns at each row.  Every load ends after a set time.
"""

import argparse
import re

from tests.e2e.harness import Program
from tools.bench import (
    archive,
    cloud,
    connections,
    floods,
    go_client,
    guards,
    idle,
    key_lists,
    old_revisions,
    overload,
    random_load,
    report,
    restores,
    scale,
    upkeep,
)
from tools.bench.clients import python_clients
from tools.bench.members import three_members
from tools.bench.rounds import PROGRAMS, is_compiled, measure
from tools.bench.rows import restart_with_a_million_keys, rows, watch_through_proxy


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
    options = parser.parse_args()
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
        cloud.row(),
        *random_load.rows(options.keys),
        old_revisions.row(),
        *go_client.rows(),
        *overload.rows(),
        connections.row(),
        restores.row(),
        key_lists.row(),
        watch_through_proxy(),
        upkeep.row(),
        idle.row(),
        python_clients(),
        *floods.rows(),
        archive.archive(),
        *guards.rows(),
    ]
    chosen = [row for row in known if re.search(options.rows, row.name)] if options.rows or options.all else short
    if not chosen:
        parser.error("no row matches; there are: " + "; ".join(row.name for row in known))
    figures = measure(dict.fromkeys(programs, chosen), options.rounds, options.seconds)
    units = {name: unit for row in chosen for name, unit in row.units.items()}
    print(report.table(units, figures))
    print(f"actcd ran {'compiled' if is_compiled() else 'as plain Python'}")
    print("median (smallest-largest); better by: of the medians, above 1 actcd is better")
    print(report.write(units, figures, options.rounds, options.seconds))


if __name__ == "__main__":
    main()
