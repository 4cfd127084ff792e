"""Measures the table of faults in docs/benchmark.md: python -m tests.illness.table RUNS."""

import json
import os
import shlex
import subprocess
import sys
from functools import reduce
from operator import getitem
from pathlib import Path
from statistics import median_low

from tests.e2e import releases
from tests.e2e.harness import ROOT
from tools.bench.page import filled

FAILED = {"failed puts": "healthy.put/failed"}
AT_OTHERS = {"failed puts at the others": "healthy.put/failed", "longest, s": "healthy.put/longest_s"}
ROWS = {
    "all-sync-10ms-busy": (
        "syncs of 10 ms, and 30 more clients at the followers",
        {"put at the leader, ms": "sick.put/median_ms_during", "failed": "sick.put/failed"},
    ),
    "leader-killed": ("the leader is killed", AT_OTHERS),
    "leader-paused": (
        "the leader is paused for 12 s",
        AT_OTHERS | {"their leases of 5 s without an answer": "healthy.leases_5s/given_up"},
    ),
    "leader-moved": ("the leader is moved ten times", FAILED),
    "rolling-restart": ("each member restarts", FAILED),
    "all-sync-hiccups": ("all disks stall for 1.5 s, three times", {"elections": "leader_changes"} | FAILED),
    "partial-partition": (
        "a follower is cut off from the leader",
        {"its lost leases of 5 s": "sick.leases_5s/lost", "of 10 s": "sick.leases_10s/lost"},
    ),
    "follower-sync-hangs": ("a follower's disk hangs", {"silence of its watchers, s": "sick.watch_silent_s"}),
    "follower-sync-hiccup": ("a follower's sync hangs for 3 s", {"failed puts at all members": "healthy.put/failed"}),
    "ended-leases": (
        "230 clients renew ended leases, with members 30 ms apart",
        {"lost leases of 5 s at all members": "healthy.leases_5s/lost"},
    ),
    "leader-cold-cache": (
        "60 MB are listed at a leader with a cold cache and 100 IOPS",
        {
            "elections": "leader_changes",
            "longest `/livez`, s": "sick.livez/longest_s",
            "put at the others, ms": "healthy.put/median_ms_during",
        },
    ),
}
"""For each scenario, its description, and the labels and paths of its figures."""

BRIEF = {"leader-moved", "rolling-restart"}
"""Scenarios whose faults are so short that they need more puts to be seen."""


def measure(server, scenario):
    command = [sys.executable, "-m", "tests.illness", shlex.quote(server), scenario]
    environment = os.environ | {"PUTS": "30" if scenario in BRIEF else "10"}
    ended = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, check=True)
    return json.loads(ended.stdout.splitlines()[-1])


def cell(runs, paths):
    return "; ".join(f"{median_low(reduce(getitem, path.split('/'), run) for run in runs):g}" for path in paths)


def main(runs_count):
    servers = (str(Path(sys.executable).with_name("actcd")), releases.tool("etcd"))
    lines = [f"| fault | median of {runs_count} runs | actcd | etcd {releases.NEWEST} |", "| --- | --- | --- | --- |"]
    for scenario, (fault, figures) in ROWS.items():
        pairs = [[measure(server, scenario) for server in servers] for _ in range(runs_count)]
        cells = [cell(runs, figures.values()) for runs in zip(*pairs, strict=True)]
        lines.append(f"| {' | '.join([fault, '; '.join(figures), *cells])} |")
        print(lines[-1], flush=True)
    page = ROOT / "docs" / "benchmark.md"
    page.write_text(filled(page, {"faults": "\n\n" + "\n".join(lines) + "\n\n"}))


if __name__ == "__main__":
    main(int(sys.argv[1]))
