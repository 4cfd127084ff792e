"""Measures the table of faults in docs/benchmark.md. Each scenario is saved when it is done."""

import argparse
import json
import os
import shlex
import subprocess
import sys
from functools import partial, reduce
from math import inf
from operator import getitem
from pathlib import Path

from tests.e2e import releases
from tests.e2e.harness import ROOT
from tools.bench import page, page_data, rounds

FAILED = ("failed puts", "", "healthy.put/failed")
FAILED_AT_OTHERS = ("failed puts at the other members", "", "healthy.put/failed")
LONGEST_AT_OTHERS = ("longest put at the other members", "s", "healthy.put/longest_s")
FAILED_THERE = ("failed puts at that member", "", "sick.put/failed")
SILENT_WATCH = ("longest silence of a watch at that member", "s", "sick.watch_silent_s")
ELECTIONS = ("elections", "", "leader_changes")
CAUGHT_UP = ("time to catch up", "s", "caught_up_s")
ROWS = {
    "all-sync-10ms-busy": (
        "syncs take 10 ms, and 30 more clients write at the followers",
        ("median put at the leader", "ms", "sick.put/median_ms_during"),
        ("failed puts at the leader", "", "sick.put/failed"),
    ),
    "leader-killed": ("the leader is killed", FAILED_AT_OTHERS, LONGEST_AT_OTHERS),
    "leader-paused": (
        "the leader is paused for 12 s",
        FAILED_AT_OTHERS,
        LONGEST_AT_OTHERS,
        ("leases of 5 s that were not renewed in time there", "", "healthy.leases_5s/given_up"),
    ),
    "leader-moved": ("the leader is moved ten times", FAILED),
    "rolling-restart": ("a rolling restart", FAILED),
    "all-sync-hiccups": ("all disks stall for 1.5 s, three times", ELECTIONS, FAILED),
    "partial-partition": (
        "a follower is cut off from the leader",
        ("lost leases of 5 s at that member", "", "sick.leases_5s/lost"),
        ("lost leases of 10 s at that member", "", "sick.leases_10s/lost"),
    ),
    "follower-sync-hangs": ("a follower's syncs hang for 12 s", SILENT_WATCH, FAILED_THERE),
    "follower-sync-hiccup": ("a follower's syncs hang for 3 s", FAILED),
    "ended-leases": (
        "230 clients renew expired leases, with members 30 ms apart",
        ("lost leases of 5 s", "", "healthy.leases_5s/lost"),
    ),
    "leader-cold-cache": (
        "60 MB are listed at a leader with a cold cache and 100 IOPS",
        ELECTIONS,
        ("longest `/livez` at the leader", "s", "sick.livez/longest_s"),
        ("median put at the other members", "ms", "healthy.put/median_ms_during"),
    ),
    "leader-volume-frozen": (
        "the leader's file system is frozen for 12 s",
        FAILED_AT_OTHERS,
        ("longest put at that member", "s", "sick.put/longest_s"),
    ),
    "follower-hangs-in-bulk": ("a follower's syncs hang while 200 MB are written", CAUGHT_UP),
    "thin-link-snapshot": ("a follower needs a snapshot of 8 MB over 10 Mbit/s", CAUGHT_UP, FAILED_THERE),
    "leader-cut-off": ("the leader is cut off for 12 s", FAILED_AT_OTHERS, SILENT_WATCH),
    "leader-loses-packets": ("the leader's links lose a tenth of their packets", FAILED_AT_OTHERS, LONGEST_AT_OTHERS),
}
"""For each scenario: its description, and the label, unit and path of each figure. None is removed for its result."""

BRIEF = {"leader-moved", "rolling-restart"}
"""Scenarios whose faults are so short that they need more puts to be seen."""


def play(server, scenario):
    print(scenario, "with", server, flush=True)
    command = [sys.executable, "-m", "tests.measured_faults", shlex.quote(server), scenario]
    environment = os.environ | {"PUTS": "30" if scenario in BRIEF else "10"}
    ended = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, check=True)
    return json.loads(ended.stdout.splitlines()[-1])


def values(runs, path):
    """A scenario reports a text or None in place of the duration of work that timed out."""
    found = [reduce(getitem, path.split("/"), run) for run in runs]
    return [each if isinstance(each, int | float) else inf for each in found]


def measure(servers, rounds_count, scenario):
    fault, *figures = ROWS[scenario]
    ours, etcd = zip(*([play(server, scenario) for server in servers] for _ in range(rounds_count)), strict=True)
    return [
        page_data.Figure(scenario, f"{fault}: {label}", unit, values(ours, path), values(etcd, path))
        for label, unit, path in figures
    ]


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.measured_faults.table", description=__doc__)
    parser.add_argument("rounds", type=int, help="each takes about a minute for each scenario")
    parser.add_argument("--rows", default="", help=f"a regular expression that selects from {', '.join(ROWS)}")
    options = parser.parse_args()
    chosen = page_data.select(list(ROWS), options.rows)
    servers = (str(Path(sys.executable).with_name("actcd")), releases.tool("etcd"))
    try:
        etcd_version = rounds.version_of(rounds.etcd())
        page_data.record(page_data.FAULTS, chosen, partial(measure, servers, options.rounds), etcd_version)
    finally:
        page.main()


if __name__ == "__main__":
    main()
