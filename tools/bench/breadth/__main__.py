"""Time every feature at two sizes beside etcd, and list where actcd is behind or grows faster than the job.

Each row starts its own servers, for one program right after the other. Figures are processor time.
"""

import argparse
import os
import re
import sys
import traceback
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from tests.e2e import releases
from tools.bench import h2load, report
from tools.bench.breadth import backups, client, commands, extensions, fixtures, proxies, server
from tools.bench.breadth.data import KEY_SHAPES, Data
from tools.bench.breadth.lab import Row, laboratory
from tools.bench.breadth.verdicts import Times, summary
from tools.bench.rounds import is_compiled

ROWS: Final = {
    row.__name__: row
    for module in (server, proxies, client, extensions, commands, backups, fixtures)
    for row in module.ROWS
}
SIZE_MIN: Final = 2500
"""Some loads have one request for this many keys."""


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.bench.breadth", description=__doc__)
    parser.add_argument("--rows", default="", help=f"a regular expression for some of: {', '.join(ROWS)}")
    parser.add_argument("--sizes", type=int, nargs=2, default=[5000, 50_000], help="the two numbers of keys, n")
    parser.add_argument("--value-bytes", type=int, default=500, help="the size of their values (default 500)")
    parser.add_argument("--keys", choices=KEY_SHAPES, default="pods", help="their shape (default pods)")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of runs for each size (default 3)")
    options = parser.parse_args()
    chosen = [row for name, row in ROWS.items() if re.search(options.rows, name)]
    if not chosen:
        parser.error(f"no row matches; there are: {', '.join(ROWS)}")
    if not SIZE_MIN <= options.sizes[0] < options.sizes[1]:
        parser.error(f"the sizes must ascend, from at least {SIZE_MIN}")
    if fault := releases.missing(releases.NEWEST):
        parser.error(fault)
    h2load.require()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # where it is set, each start would parse all sources again
    report.RESULTS_DIRECTORY.mkdir(exist_ok=True)
    sizes = [Data(size, options.value_bytes, options.keys) for size in options.sizes]
    figures: dict[str, Times] = {}
    failed = []
    for row in chosen:
        print(row.__name__, file=sys.stderr, flush=True)
        try:
            figures |= _measure(row, sizes, options.rounds)
        except Exception, SystemExit:  # noqa: BLE001 - the other rows are still worth their minutes
            traceback.print_exc()
            failed.append(row.__name__)
    print(summary(figures, *options.sizes))
    print(f"\nactcd ran {'compiled' if is_compiled() else 'as plain Python'}")
    if failed:
        raise SystemExit(f"failed rows: {', '.join(failed)}")


def _measure(row: Row, sizes: Sequence[Data], rounds_count: int) -> dict[str, Times]:
    figures: dict[str, Times] = defaultdict(Times)
    for number in range(rounds_count):
        for data in sizes:
            for is_ours in (True, False)[:: -1 if number % 2 else 1]:
                with laboratory(data, is_ours=is_ours) as lab:
                    for figure in row(lab):
                        figures[f"{row.__name__}: {figure.name}"].add(figure, data.n, is_ours=is_ours)
    return figures


if __name__ == "__main__":
    main()
