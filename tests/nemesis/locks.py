"""Three `actcd lock` commands compete under the nemesis: no program overlaps another unless it was warned.

    python -m tests.nemesis.locks [--minutes 5] [--seed 1] [--names]

Programs and warnings append to one file, which so has their order.  With --names, the commands know only one name for
all members, and its name server is silent at times.
"""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Final

from tests.e2e.cluster import cluster_of
from tests.e2e.harness import ACTCD
from tests.e2e.named_cluster import named_cluster
from tests.nemesis.clients import Workload
from tests.nemesis.faults import Nemesis
from tests.nemesis.run import SETTINGS
from tests.support.name_server import NameServer

TTLS_S: Final = (2, 3, 10)
"""One for each competitor. Faults outlast the short ones, so locks do get lost."""
WORK_S: Final = (0.1, 0.1, 1, 8)
PROGRAM: Final = 'echo "began $ETCD_LOCK_KEY $ETCD_LOCK_REV"; sleep "$0"; echo "ended $ETCD_LOCK_KEY"'


def compete(
    endpoints: list[str], ttl_s: int, random: Random, log: Path, is_over: threading.Event, environment: dict[str, str]
) -> None:
    with log.open("ab") as out:
        while not is_over.is_set():
            flags = [f"--endpoints={','.join(random.sample(endpoints, len(endpoints)))}", f"--ttl={ttl_s}"]
            program = ["sh", "-c", PROGRAM, str(random.choice(WORK_S))]
            command = [*ACTCD, "lock", "job", *flags, "--stop-on-loss=false", "--", *program]
            subprocess.run(command, stdout=out, stderr=out, env=os.environ | environment, timeout=180, check=False)


def disturb(names: NameServer, random: Random, is_over: threading.Event) -> None:
    while not is_over.wait(random.uniform(0, 20)):
        names.fall_silent()
        is_over.wait(random.uniform(0, 10))
        names.answer()


def check(lines: list[str]) -> Counter[str]:
    """Return the statistics of a log. Fails if a program began beside one without a warning."""
    counts: Counter[str] = Counter()
    running: set[str] = set()
    warned: set[str] = set()
    last_revision = 0
    for line in lines:
        match line.split():
            case ["began", key, revision]:
                if key not in warned:
                    assert running <= warned, f"{key} began beside {running - warned}"
                    assert int(revision) > last_revision, f"the revision of {key} has not risen"
                    last_revision = int(revision)
                counts.update({"programs": 1, "overlaps after a warning": len(running)})
                running.add(key)
            case ["ended", key]:
                running.remove(key)
            case ["Warning:", "the", "lock", key, *_]:
                warned.add(key)
                counts["warnings"] += 1
            case _:
                assert line.startswith("Error: "), line
                counts[re.sub(r" \(.*", "", line)] += 1
    assert counts["programs"] >= len(TTLS_S), counts
    return counts


def run(directory: Path, seed: int, seconds: float, *, has_names: bool = False) -> Counter[str]:
    log, is_over, names = directory / "log", threading.Event(), NameServer(directory / "names")
    started = named_cluster(directory, names, SETTINGS) if has_names else cluster_of(3, directory, SETTINGS)
    with started as cluster, ThreadPoolExecutor(len(TTLS_S) + 1) as pool:
        assert all(map(cluster.member_id, cluster.members))
        nemesis = Nemesis(cluster, None, Workload(seed, cluster.members, 0), print)
        endpoints, environment = [member.endpoint for member in cluster.members], {}
        if has_names:
            endpoints, environment = [cluster.endpoint], names.environment
            pool.submit(disturb, names, Random(seed), is_over)
        competitors = [
            pool.submit(compete, endpoints, ttl_s, Random(f"{seed} {ttl_s}"), log, is_over, environment)
            for ttl_s in TTLS_S
        ]
        try:
            nemesis.run(seconds)
        finally:
            is_over.set()
        for each in competitors:
            each.result()
    counts = check(log.read_text().splitlines())
    counts["faults"] = nemesis.faults_count
    return counts


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--names", action="store_true")
    arguments = parser.parse_args()
    with TemporaryDirectory() as folder:
        print(dict(run(Path(folder), arguments.seed, 60 * arguments.minutes, has_names=arguments.names)))
