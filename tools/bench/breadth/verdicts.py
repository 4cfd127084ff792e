"""Compares the times of both programs and both sizes. Pure."""

from collections import defaultdict
from collections.abc import Mapping
from statistics import median
from typing import Final, NamedTuple

from tools.bench import report

RATIO_MAX: Final = 1.2
"""Up to this ratio, the programs count as level, because runs differ by as much."""
GROWTH_MAX: Final = 2.0
"""The time may grow this many times as fast as the job, because larger stores fit worse into the processor's caches."""
JUDGED_MS_MIN: Final = 10.0
"""Shorter times are mostly noise."""


class Figure(NamedTuple):
    """The processor time of one load."""

    name: str
    ms: float
    is_fixed: bool = False
    """Whether the job is the same at both sizes. Otherwise it is proportional to n."""


class Verdict(NamedTuple):
    ratio: float
    """actcd's time as a multiple of etcd's, at the large size: the median of the pairs of runs."""
    added_ratio: float | None
    """The same for the time that the large size adds, which leaves out a program's start."""
    growth: float
    """The growth of actcd's time from the small size to the large one, as a multiple of the job's."""


class Times:
    """The times of one figure in all rounds."""

    def __init__(self) -> None:
        self.ms: dict[tuple[int, bool], list[float]] = defaultdict(list)
        """By size, and by whether they are actcd's."""
        self._is_fixed = False

    def add(self, figure: Figure, size: int, *, is_ours: bool) -> None:
        self.ms[size, is_ours].append(figure.ms)
        self._is_fixed = figure.is_fixed

    def verdict(self, small: int, large: int) -> Verdict:
        ours, theirs = (median(self.ms[large, each]) - median(self.ms[small, each]) for each in (True, False))
        job_growth = 1 if self._is_fixed else large / small
        return Verdict(
            1 / report.advantage("ms", self.ms[large, True], self.ms[large, False]),
            None if self._is_fixed or min(ours, theirs) <= 0 else ours / theirs,
            median(self.ms[large, True]) / median(self.ms[small, True]) / job_growth,
        )


def summary(figures: Mapping[str, Times], small: int, large: int) -> str:
    """Return the table of all figures, and then the lists of the bad ones, each with the worst first."""
    runs = [(size, is_ours) for size in (small, large) for is_ours in (True, False)]
    heads = [f"{'actcd' if is_ours else 'etcd'} {size}" for size, is_ours in runs]
    lines = [["median ms of processor time, at n =", *heads, "ratio", "of added", "growth"]]
    behind, growing = [], []
    for name, times in figures.items():
        verdict = times.verdict(small, large)
        medians = [report.number(median(times.ms[run])) for run in runs]
        lines.append([name, *medians, *("-" if each is None else f"{each:.2f}" for each in verdict)])
        if median(times.ms[large, True]) >= JUDGED_MS_MIN:
            behind += [(verdict.ratio, name)] if verdict.ratio > RATIO_MAX else []
            growing += [(verdict.growth, name)] if verdict.growth > GROWTH_MAX else []
    return "\n\n".join(
        (
            report.columns(lines),
            _listed("Behind etcd (ratio: actcd's time / etcd's, at the large size)", behind),
            _listed("Growing faster than the job (growth: that of actcd's time / that of the job)", growing),
        )
    )


def _listed(heading: str, factors: list[tuple[float, str]]) -> str:
    lines = [f"{factor:6.1f}  {name}" for factor, name in sorted(factors, reverse=True)]
    return "\n".join([f"{heading}:", *(lines or ["  none"])])
