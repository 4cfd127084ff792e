"""Measure rows of docs/benchmark.md, and rewrite the documents that show them. Each row is saved when it is done."""

import argparse
import os
import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from tests.e2e import releases
from tests.e2e.harness import Program, actcd
from tools.bench import (
    cloud,
    connections,
    go_client,
    idle,
    key_lists,
    old_revisions,
    overload,
    page,
    page_data,
    restores,
    rounds,
)
from tools.bench.page_data import Figure
from tools.bench.rows import SECONDS_MIN, Row, rows


class PageRow(NamedTuple):
    load: Row
    shown: str = ""
    """A regular expression for the figures of the load that the page shows."""
    program: Callable[[], Program] = actcd
    prefix: str = ""
    """Begins the names of the figures on the page."""


_GRPCIO: Final = "dispatcher: threads, pin-actors, engine: grpcio, "
_LOADS: Final = {row.name: row for row in (*rows(), *overload.rows())}
ROWS: Final[Mapping[str, PageRow]] = {
    "cluster": PageRow(cloud.row()),
    "pods": PageRow(old_revisions.row(100_000, is_brief=True)),
    "mutex": PageRow(go_client.mutex()),
    "overload": PageRow(_LOADS["overload, 3 members"]),
    "latency": PageRow(_LOADS["put, 1 client"], "latency"),
    "puts": PageRow(_LOADS["put, 100 clients"]),
    "watch": PageRow(_LOADS["watch"]),
    "memory": PageRow(_LOADS["restart with 100,000 keys"], "^memory"),
    "idle": PageRow(idle.row()),
    "threads": PageRow(_LOADS["put, 100 clients"], program=rounds.threads, prefix="dispatcher: threads, "),
    "pinned": PageRow(_LOADS["put, 100 clients"], program=rounds.pinned, prefix="dispatcher: threads, pin-actors, "),
    "grpcio": PageRow(_LOADS["put, 100 clients"], program=rounds.grpcio, prefix=_GRPCIO),
    "grpcio-ranges": PageRow(
        _LOADS["linearizable range of one key, 100 clients"], program=rounds.grpcio, prefix=_GRPCIO
    ),
    "grpcio-watch": PageRow(_LOADS["watch"], program=rounds.grpcio, prefix=_GRPCIO),
    "connections": PageRow(connections.row()),
    "restores": PageRow(restores.row()),
    "lists": PageRow(key_lists.row()),
}
"""The rows of the page. A row or figure is never removed because of its result."""


def measure(name: str, rounds_count: int) -> list[Figure]:
    row = ROWS[name]
    ours, etcd = row.program(), rounds.etcd()
    values = rounds.measure({ours: [row.load], etcd: [row.load]}, rounds_count, SECONDS_MIN)
    return [
        Figure(name, row.prefix + each, unit, _rounded(values[ours.name][each]), _rounded(values[etcd.name][each]))
        for each, unit in row.load.units.items()
        if re.search(row.shown, each)
    ]


def _rounded(values: Sequence[float]) -> list[float]:
    return [float(f"{value:.4g}") for value in values]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.bench.page_run", description=__doc__)
    parser.add_argument("--rows", default="", help=f"a regular expression that selects from {', '.join(ROWS)}")
    parser.add_argument("--rounds", type=int, default=page_data.ROUNDS_MIN, help="at least the default, %(default)s")
    parser.add_argument("--trial", action="store_true", help="one round with any build; nothing is saved")
    options = parser.parse_args()
    chosen = page_data.select(list(ROWS), options.rows)
    if "cluster" in chosen and os.geteuid():
        parser.error("the disks and links of the row 'cluster' need root")
    if options.trial:
        for name in chosen:
            measure(name, 1)
        return
    if options.rounds < page_data.ROUNDS_MIN:
        parser.error(f"a verdict needs at least {page_data.ROUNDS_MIN} rounds")
    if releases.missing(releases.NEWEST) or not rounds.is_compiled():
        parser.error("the page compares compiled actcd with the newest etcd: run `make compiled reference`")
    try:
        etcd_version = rounds.version_of(rounds.etcd())
        page_data.record(page_data.SPEED, chosen, partial(measure, rounds_count=options.rounds), etcd_version)
    finally:
        page.main()


if __name__ == "__main__":
    main()
