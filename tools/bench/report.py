"""Turn figures into a table for people and a file for comparison over time."""

import json
import os
import platform
import statistics
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

RESULTS_DIRECTORY: Final = Path("bench-results")
"""Ignored by git; the servers' data are there too while they are measured."""

Figures = Mapping[str, Mapping[str, Sequence[float]]]
"""Per program, per figure: one number for each round."""


def summary(values: Sequence[float]) -> str:
    """Median, with the smallest and largest of several rounds."""
    if not values:
        return "-"
    median = f"{number(statistics.median(values))}"
    return median if len(values) == 1 else f"{median} ({number(min(values))}-{number(max(values))})"


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def advantage(unit: str, subject: Sequence[float], reference: Sequence[float]) -> float:
    """How many times better the subject is; below 1 it is worse.  Only rates are better when larger.

    Rounds are compared in pairs, because the machine's speed changes between them.
    """
    ratio = statistics.median(ours / theirs for ours, theirs in zip(subject, reference, strict=False) if theirs)
    return ratio if unit == "/s" else 1 / ratio


REFERENCE: Final = "etcd"
"""The program that the others are compared with, where it was measured."""


def _lines(units: Mapping[str, str], figures: Figures) -> list[list[str]]:
    """Return a heading and one line per figure: median and spread of each program, and the ratio to etcd."""
    ours = [program for program in figures if program != REFERENCE and REFERENCE in figures]
    lines = [["figure", "unit", *figures, *(f"{program} better by" for program in ours)]]
    for name, unit in units.items():
        measured = {program: figures[program].get(name, ()) for program in figures}
        if not any(measured.values()):
            continue
        line = [name, unit, *map(summary, measured.values())]
        for program in ours:
            both = all(measured[each] and all(measured[each]) for each in (program, REFERENCE))  # 0 has no ratio
            line.append(f"{advantage(unit, measured[program], measured[REFERENCE]):.2f}x" if both else "-")
        lines.append(line)
    return lines


def table(units: Mapping[str, str], figures: Figures) -> str:
    """Return the figures in columns, for a terminal."""
    return columns(_lines(units, figures))


def columns(lines: Sequence[Sequence[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in lines
    )


def write(units: Mapping[str, str], figures: Figures, rounds: int, seconds: float) -> Path:
    """Write the figures and a description of the machine; return the file's path."""
    path = RESULTS_DIRECTORY / time.strftime("%Y%m%dT%H%M%SZ.json", time.gmtime())
    content = {
        "machine": {
            "cpus": os.cpu_count(),
            "system": platform.platform(),
            "python": platform.python_version(),
            "load_average": os.getloadavg(),
        },
        "rounds": rounds,
        "seconds": seconds,
        "units": units,
        "figures": figures,
    }
    path.write_text(json.dumps(content, indent=1))
    return path
