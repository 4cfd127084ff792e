"""Measure the figures of docs/benchmark.md, and rewrite the documents that show them."""

import argparse
import os
import platform
import re
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tests.e2e import releases
from tests.e2e.harness import actcd
from tools.bench import cloud, go_client, old_revisions, page, report, rounds
from tools.bench.rows import rows
from tools.bench.steal_time import watch_steal_time

ROUNDS: Final = 7
SECONDS: Final = 3.0
PODS_COUNT: Final = 100_000
SINGLE_ROWS: Final = re.compile(r"put, (1 client|100 clients)|watch|restart.*")
ON_THREADS: Final = "put, 100 clients"
LEFT_OUT: Final = re.compile(
    r"^put, 1 client|99 %|^start|^load|after restart|ago|before that|200th|revoke|lock each|pages|overwrite all"
)
"""Figures that would make the table longer and add little, or are too brief to be reproduced."""


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.bench.page_run", description=__doc__)
    parser.add_argument("--trial", action="store_true", help="one short round with any build, to test this program")
    trial = parser.parse_args().trial
    if not trial and (releases.missing(releases.NEWEST) or not rounds.is_compiled()):
        parser.error("the page compares compiled actcd with the newest etcd: run `make compiled reference`")
    if os.geteuid():
        parser.error("the cluster's disks and links need root")
    chosen = [
        cloud.row(),
        *(row for row in rows() if SINGLE_ROWS.fullmatch(row.name)),
        go_client.mutex(),
        old_revisions.row(30_000 if trial else PODS_COUNT),
    ]
    ours, etcd = actcd(), rounds.etcd()
    plan = {ours: chosen, etcd: chosen, rounds.threads(): [row for row in chosen if row.name == ON_THREADS]}
    rounds_count = 1 if trial else ROUNDS
    stolen_share = watch_steal_time()
    measured = rounds.measure(plan, rounds_count, SECONDS)
    units = {name: unit for row in chosen for name, unit in row.units.items()}
    print(report.write(units, measured, rounds_count, SECONDS))
    figures = [
        page.Figure(name, unit, *(_rounded(measured[program.name].get(name, ())) for program in plan))
        for name, unit in units.items()
        if not LEFT_OUT.search(name)
    ]
    run = page.Run(
        date=time.strftime("%Y-%m-%d", time.gmtime()),
        actcd=rounds.version_of(ours),
        etcd=rounds.version_of(etcd),
        processors=os.cpu_count() or 1,
        machine=f"{_processor()}, {platform.system()} {platform.release().partition('-')[0]}",
        python=platform.python_version(),
        seconds=SECONDS,
        stolen_share=round(stolen_share(), 2),
        figures=figures,
    )
    _compare(page.load(), run)
    page.save(run)
    page.main()


def _compare(earlier: page.Run, run: page.Run) -> None:
    """Print the factors beside those of the page. Two runs of the same code should agree within about 15 %."""
    before = {figure.name: figure.factor for figure in earlier.figures}
    for figure in run.figures:
        if factor := before.get(figure.name):
            print(f"{factor:6.2f} -> {figure.factor:6.2f} {figure.factor / factor - 1:+5.0%}  {figure.name}")


def _rounded(values: Sequence[float]) -> list[float]:
    return [float(f"{value:.4g}") for value in values]


def _processor() -> str:
    model = re.search(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return model[1].replace("(R)", "") if model else platform.machine()


if __name__ == "__main__":
    main()
