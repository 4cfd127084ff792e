"""The recorded runs of the parts, what they prove about the current source, and their table."""

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tools.release_check.parts import Part
from tools.release_check.source import Source

PASSED: Final = "passed"
SUMMARY: Final = re.compile(
    r"^=* ?(\d+ (?:passed|failed|error).*) in [\d.]+s"  # pytest
    r"|^\w+: (seeds \d+ to .*)"  # tests.sim.seeds
    r"|^(?:DONE|Done) (\d+ .*) in "  # gotestsum and libFuzzer
    r"|^(tested on: .*)",  # tools.pythons
    re.MULTILINE,
)


class Run(NamedTuple):
    source: Source
    scale: float
    seed: int
    passed: bool
    seconds: float
    summary: str
    failed_seed: int | None = None


def load(folder: Path, part: Part) -> list[Run]:
    """Return the finished runs of *part*, oldest first."""
    path = folder / f"{part.name}.json"
    try:
        runs = json.loads(path.read_text()) if path.exists() else []
        return [Run(**{**fields, "source": Source(*fields["source"])}) for fields in runs]
    except (ValueError, TypeError, KeyError) as error:
        raise SystemExit(f"{path} is damaged. Look for failed seeds in the logs beside it, then delete it.") from error


def save(folder: Path, part: Part, runs: Sequence[Run]) -> None:
    unfinished = folder / f"{part.name}.new"
    unfinished.write_text(json.dumps([run._asdict() for run in runs], indent=1))
    unfinished.replace(unfinished.with_suffix(".json"))


def summary_of(log: str) -> str:
    """Return the counts that the last program in *log* has reported."""
    found = SUMMARY.findall(log)
    return re.sub(r", \d+ deselected", "", "".join(found[-1])) if found else ""


def failed_seed_of(log: str) -> int | None:
    """Return the lowest failed seed. Runners print a line "replay: ..." into *log* for each one."""
    return min(map(int, re.findall(r"^replay: .* (?:--seed |SEED=)(\d+)", log, re.MULTILINE)), default=None)


def _is_current(part: Part, run: Run, source: Source) -> bool:
    return run.source.code == source.code and (not part.reads_documents or run.source.documents == source.documents)


def verdict(part: Part, runs: Sequence[Run], source: Source, scale: float) -> str:
    """Return PASSED, or why *part* has to run."""
    if not runs:
        return "not run"
    if not runs[-1].passed:
        return "FAILED"
    if not _is_current(part, runs[-1], source):
        return "passed on other source"
    return "passed a shorter run" if part.budget and runs[-1].scale < scale else PASSED


def table(history: Mapping[Part, Sequence[Run]], source: Source, scale: float) -> str:
    """Return a table in Markdown. It also counts earlier failures on this source, which a later pass must not hide."""
    rows = [("part", "result", "commit", "minutes", "details")]
    for part, runs in history.items():
        cells = ("", "", "")
        if runs:
            *earlier, last = runs
            details = [last.summary, " ".join(part.command(last.scale, last.seed)[-2:]) if part.budget else ""]
            if failures := sum(not run.passed and _is_current(part, run, source) for run in earlier):
                details.append(f"earlier failures on this source: {failures}")
            cells = (last.source.commit, f"{last.seconds / 60:.1f}", "; ".join(filter(None, details)))
        rows.append((part.name, verdict(part, runs, source, scale), *cells))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = [rows[0], ["-" * width for width in widths], *rows[1:]]
    return "\n".join(f"| {' | '.join(map(str.ljust, line, widths, strict=False))} |" for line in lines)
