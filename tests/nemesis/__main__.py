"""Runs clusters of processes under faults, one after the other, until the time is over or one fails.

    python -m tests.nemesis --minutes 30
    python -m tests.nemesis --seed 7 --seconds 60 --programs actcd,actcd,etcd-3.7
    python -m tests.nemesis --through grpc-proxy

The exit code is 1 if a guarantee was broken. The output then names the folder with data and logs of that cluster.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
import time
import traceback
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.testing.history.revisions import Failure
from tests.e2e.grpc_proxies import proxy_of
from tests.e2e.harness import Program, actcd, real_etcd
from tests.e2e.releases import RELEASES, etcd
from tests.e2e.upgrades.released import PREVIOUS, release
from tests.nemesis.run import run

if TYPE_CHECKING:
    from collections.abc import Callable

PROGRAMS: dict[str, Callable[[], Program]] = {
    "actcd": actcd,
    "etcd": real_etcd,
    "previous": partial(release, PREVIOUS),
    **{f"etcd-{each}": partial(etcd, each) for each in RELEASES},
}
SIZES = (3, 3, 5)


def main() -> int:
    """Run what the command line asks for."""
    parser = argparse.ArgumentParser(prog="python -m tests.nemesis", description=__doc__)
    parser.add_argument("--minutes", type=float, default=10.0, help="how long in all (default 10)")
    parser.add_argument("--seconds", type=float, default=60.0, help="how long faults happen in one cluster")
    parser.add_argument("--seed", type=int, help="run this seed only")
    parser.add_argument("--from", dest="first", type=int, default=int(time.time()), help="the first seed")
    parser.add_argument("--programs", default="", help="one for each member, comma separated; default all actcd")
    parser.add_argument("--through", choices=("grpc-proxy", "gateway"), help="a proxy; odd seeds have authentication")
    options = parser.parse_args()
    end_s = time.monotonic() + options.minutes * 60
    seed = options.first if options.seed is None else options.seed
    seconds = min(options.seconds, options.minutes * 60)
    proxy = options.through and proxy_of(actcd(), options.through)
    while True:
        named = options.programs.split(",") if options.programs else ["actcd"] * SIZES[seed % len(SIZES)]
        directory = Path(tempfile.mkdtemp(prefix=f"nemesis-{seed}-"))
        began_s = time.monotonic()

        def say(text: str, began_s: float = began_s) -> None:
            print(f"  {time.monotonic() - began_s:7.2f} {text}", flush=True)

        is_full = seed % 4 >= 2  # half of the runs, with and without authentication
        print(f"seed {seed}: {', '.join(named)}{', nearly full,' if is_full else ''} in {directory}", flush=True)
        programs = [PROGRAMS[name]() for name in named]
        try:
            has_auth = bool(proxy and seed % 2)
            verdict = run(
                directory,
                programs=programs,
                seed=seed,
                seconds=seconds,
                say=say,
                proxy=proxy,
                has_auth=has_auth,
                is_full=is_full,
            )
            print(verdict, flush=True)
        except Exception, Failure, BaseExceptionGroup:  # noqa: BLE001 - reported
            print(f"seed {seed} failed: {traceback.format_exc()}")
            through = f" THROUGH={options.through}" if proxy else ""
            print(f"replay: make nemesis SEED={seed} PROGRAMS={','.join(named)}{through}", flush=True)
            return 1
        shutil.rmtree(directory)
        if options.seed is not None or time.monotonic() > end_s:
            return 0
        seed += 1


if __name__ == "__main__":
    sys.exit(main())
