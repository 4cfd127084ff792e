"""Run the parts that have not passed on this source yet, and print the table. Exits with 1 unless all have passed."""

import argparse
import math
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tools.release_check import results
from tools.release_check.parts import GROUPS, PARTS, Part
from tools.release_check.runner import FOLDER, run_parts
from tools.release_check.source import read_source

ROOT: Final = Path(__file__).resolve().parents[2]


def main(words: Sequence[str], root: Path = ROOT, parts: Sequence[Part] = PARTS) -> int:
    by_name = {part.name: part for part in parts}
    parser = argparse.ArgumentParser("python -m tools.release_check", description=__doc__)
    parser.add_argument("parts", nargs="*", default=list(by_name), help="default: all")
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the budgets of the parts with fresh seeds")
    parser.add_argument("--processors", type=float, default=os.cpu_count() or 1, help="how many to keep busy")
    parser.add_argument("--table", action="store_true", help="run nothing")
    options = parser.parse_args(words)
    names = [name for word in options.parts for name in GROUPS.get(word, [word])]
    if unknown := [name for name in names if name not in by_name]:
        parser.error(f"there is no part {unknown[0]!r}; the parts are: {' '.join(by_name)}")
    if not 0 < options.scale < math.inf:
        parser.error("the scale must be a positive number")
    if not (root / ".git").exists():
        parser.error("the check needs a clone with git's history, which has the previous release")
    chosen = [by_name[name] for name in dict.fromkeys(names)]
    for part in parts:
        results.load(root / FOLDER, part)  # report a damaged file now, not after hours
    if not options.table:
        try:
            run_parts(chosen, root, options.scale, options.processors)
        except KeyboardInterrupt:
            print("interrupted; the same command resumes the check")
    source, history = read_source(root), {part: results.load(root / FOLDER, part) for part in parts}
    passed = {part for part in parts if results.verdict(part, history[part], source, options.scale) == results.PASSED}
    print(results.table({part: history[part] for part in chosen}, source, options.scale))
    scaled = "" if options.scale == 1 else f", at scale {options.scale:g}"
    print(f"\n{len(passed)} of all {len(parts)} parts have passed on the source of {source.commit}{scaled}.")
    return int(not passed.issuperset(chosen))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
