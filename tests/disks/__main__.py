"""The sweep of disk faults: file system calls fail or kill their process, and files are damaged, one at a time.

oracle.py judges the results. Each violation is printed with the arguments that repeat it. Needs Linux and a C compiler.
"""

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.disks.sweep import GROUPS, SCENARIOS, sweep


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"Scenarios: {' '.join([*GROUPS, *SCENARIOS])}")
    parser.add_argument("names", nargs="*", default=list(SCENARIOS), metavar="SCENARIO")
    parser.add_argument("--only", default="", metavar="REGEX", help="select points")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="run every Nth point")
    parser.add_argument("--point", action="append", default=[], help="run this point, and show the logs if it fails")
    parser.add_argument("--jobs", type=int, default=3 * os.cpu_count(), help="scenarios at a time; they often wait")
    given = parser.parse_args()
    if name := os.environ.get("SWEEP_SCENARIO"):
        return sweep(name, given)
    with TemporaryDirectory() as folder, ThreadPoolExecutor(given.jobs) as pool:
        library = f"{folder}/calls.so"
        subprocess.run(
            ["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("calls.c"), "-ldl"], check=True
        )

        def run(name):
            environment = {**os.environ, "LD_PRELOAD": library, "SWEEP_SCENARIO": name}
            return subprocess.call([sys.executable, "-m", __package__, *sys.argv[1:]], env=environment)

        return not any(list(pool.map(run, [each for name in given.names for each in GROUPS.get(name, [name])])))


sys.exit(not main())
