"""The data files of docs/benchmark.md, and the rule that decides which program is ahead.

A row is a set of figures that one load measures. Each row is saved by itself, so it can be repeated without the others.
"""

import json
import os
import platform
import re
import statistics
import time
import traceback
from collections.abc import Callable, Iterable, Mapping, Sequence
from math import inf
from pathlib import Path
from typing import Final, NamedTuple

from actcd.release import COMMIT, VERSION
from tools.bench.steal_time import watch_steal_time

DOCS: Final = Path(__file__).parents[2] / "docs"
SPEED: Final = DOCS / "benchmark.json"
FAULTS: Final = DOCS / "benchmark-faults.json"

ROUNDS_MIN: Final = 5
"""Rounds that a verdict needs. Between equal programs, chance alone then decides one figure in sixteen."""


class Figure(NamedTuple):
    """One value for each round and program. Work that timed out has an infinite duration."""

    row: str
    name: str
    unit: str
    actcd: Sequence[float]
    etcd: Sequence[float]

    @property
    def _pairs(self) -> list[tuple[float, float]]:
        """The values of each round, ordered so that the first is larger if actcd was better."""
        first, second = (self.actcd, self.etcd) if self.unit == "/s" else (self.etcd, self.actcd)
        return list(zip(first, second, strict=True))

    @property
    def factors(self) -> list[float]:
        """How many times better actcd was in each round. Empty if a value is 0 or infinite."""
        if not all(0 < value < inf for value in (*self.actcd, *self.etcd)):
            return []
        return [first / second for first, second in self._pairs]

    @property
    def factor(self) -> float | None:
        return statistics.median(self.factors) if self.factors else None

    @property
    def winner(self) -> str:
        """The program that was better in every round, or an empty string."""
        if len(self.actcd) < ROUNDS_MIN:
            return ""
        if all(first > second for first, second in self._pairs):
            return "actcd"
        return "etcd" if all(first < second for first, second in self._pairs) else ""


class Conditions(NamedTuple):
    """When and where a row was measured."""

    date: str
    actcd: str
    etcd: str
    rounds: int
    processors: int
    machine: str
    stolen_share: float = 0.0
    """Share of the processor time that the host of a virtual machine withheld."""

    @property
    def release(self) -> str:
        """The version of actcd, without its commit."""
        return self.actcd.split()[0]


class Results(NamedTuple):
    rows: Mapping[str, Conditions]
    figures: Sequence[Figure]

    def with_row(self, row: str, conditions: Conditions, figures: Iterable[Figure]) -> Results:
        """Return these results with *row* replaced in its place, or added at the end."""
        rows = {**self.rows, row: conditions}
        kept = [figure for figure in self.figures if figure.row != row]
        return Results(rows, sorted([*kept, *figures], key=lambda figure: list(rows).index(figure.row)))


def load(path: Path) -> Results:
    content = json.loads(path.read_text())
    rows = {name: Conditions(**conditions) for name, conditions in content["rows"].items()}
    return Results(rows, [Figure(**figure) for figure in content["figures"]])


def save(path: Path, results: Results) -> None:
    """Write one line for each row and figure."""
    rows = ",\n".join(f"  {json.dumps(name)}: {json.dumps(each._asdict())}" for name, each in results.rows.items())
    figures = ",\n".join(f"  {json.dumps(figure._asdict())}" for figure in results.figures)
    figures = figures.replace("Infinity", "1e999")  # valid JSON, which is read as infinity
    path.write_text(f'{{\n "rows": {{\n{rows}\n }},\n "figures": [\n{figures}\n ]\n}}\n')


def select(rows: Sequence[str], pattern: str) -> list[str]:
    """Return the rows that match the regular expression. Exits if there are none."""
    if chosen := [row for row in rows if re.search(pattern, row)]:
        return chosen
    raise SystemExit(f"no row matches; there are: {', '.join(rows)}")


def record(path: Path, rows: Iterable[str], measure: Callable[[str], Sequence[Figure]], etcd_version: str) -> None:
    """Measure and save one row after the other. A row that fails keeps its old figures, and is reported at the end."""
    failed = []
    for row in rows:
        began_s, stolen_share = time.monotonic(), watch_steal_time()
        try:
            figures = measure(row)
        except Exception, SystemExit:  # noqa: BLE001 - the other rows are still worth measuring
            traceback.print_exc()
            failed.append(row)
            continue
        earlier = load(path)
        save(path, earlier.with_row(row, _conditions(etcd_version, len(figures[0].actcd), stolen_share()), figures))
        print(f"saved {row} after {time.monotonic() - began_s:.0f} s", flush=True)
        _print_changes(earlier, figures)
    if failed:
        raise SystemExit(f"these rows have failed, and keep their old figures: {', '.join(failed)}")


def _print_changes(earlier: Results, figures: Iterable[Figure]) -> None:
    before = {figure.name: figure.factor for figure in earlier.figures}
    for figure in figures:
        if (old := before.get(figure.name)) and (new := figure.factor):
            print(f"{old:6.2f} -> {new:6.2f} {new / old - 1:+5.0%}  {figure.name}", flush=True)


def _conditions(etcd_version: str, rounds_count: int, stolen_share: float) -> Conditions:
    system = f"{platform.system()} {platform.release().partition('-')[0]}"
    return Conditions(
        date=time.strftime("%Y-%m-%d", time.gmtime()),
        actcd=f"{VERSION} ({COMMIT})",
        etcd=etcd_version,
        rounds=rounds_count,
        processors=os.cpu_count() or 1,
        machine=f"{_processor()}, {system}, Python {platform.python_version()}",
        stolen_share=round(stolen_share, 2),
    )


def _processor() -> str:
    info = Path("/proc/cpuinfo")
    model = re.search(r"^model name\s*: (.*)$", info.read_text(), re.MULTILINE) if info.exists() else None
    return model[1].replace("(R)", "") if model else platform.machine()
