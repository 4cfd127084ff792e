"""Consumers of both queues fail, and are killed, paused and replaced, under the nemesis.

Every job ends done or in the list of failed ones, and has one holder at a time.

    python -m tests.nemesis.queues [--minutes 5] [--seed 1]

The consumers are processes (consumer.py), half of them with asyncio.  They append to one log.
"""

from __future__ import annotations

import argparse
import json
import signal
import subprocess
import sys
import threading
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count, pairwise, product
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, Final

from actcd.client import Client, EtcdError, Put
from tests.e2e.cluster import Cluster, cluster_of
from tests.e2e.harness import ROOT, wait_for
from tests.nemesis.clients import Workload
from tests.nemesis.consumer import ATTEMPTS, TTL_S, poison_of
from tests.nemesis.faults import Nemesis
from tests.nemesis.run import SETTINGS

KINDS: Final = ("queue", "priority_queue")
FORMS: Final = ("blocking", "asyncio")
PUT_INTERVAL_S: Final = 0.1
LIFE_S: Final = (1, 12)
DRAIN_S_MAX: Final = 300


class LeaderKiller(Nemesis):
    """Half of its faults are kills of the leader."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        super().__init__(cluster, None, Workload(seed, cluster.members, 0), print)
        self._kinds += (self._kill_leader,) * len(self._kinds)
        self.kills_count = 0

    def _kill_leader(self) -> None:
        super()._kill_leader()
        self.kills_count += 1


def produce(client: Client, random: Random, is_over: threading.Event) -> set[int]:
    """Return the jobs whose put was answered."""
    plain, ranked, jobs = client.queue("queue"), client.priority_queue("priority_queue"), set()
    for job in count():
        if is_over.wait(PUT_INTERVAL_S):
            break
        with suppress(EtcdError):
            if job % 4 == 1:
                client.txn(then=[Put("last", job), plain.addition(job)])
            elif job % 2:
                plain.put(job)
            else:
                ranked.put(job, random.randrange(3))
            jobs.add(job)
    return jobs


def keep_consuming(
    arguments: list[str], random: Random, log: Path, is_over: threading.Event, is_drained: threading.Event
) -> Counter[str]:
    """Run one consumer after another.  Until the faults are over, each is killed or replaced, some after a pause."""
    counts: Counter[str] = Counter()
    command = [sys.executable, "-m", "tests.nemesis.consumer", *arguments]
    with log.open("ab") as out:
        while not is_drained.is_set():
            with subprocess.Popen([*command, str(random.random())], stdout=out, cwd=ROOT) as consumer:
                while not is_over.wait(random.uniform(*LIFE_S)) and random.random() < 0.3:
                    consumer.send_signal(signal.SIGSTOP)
                    is_over.wait(random.uniform(0, 3 * TTL_S))
                    consumer.send_signal(signal.SIGCONT)
                    counts["paused consumers"] += 1
                while is_over.is_set() and consumer.poll() is None and not is_drained.wait(0.1):
                    pass
                end = random.choice((signal.SIGKILL, signal.SIGTERM))
                counts["poisoned consumers" if consumer.poll() else f"consumers ended by {end.name}"] += 1
                consumer.send_signal(end)
            assert consumer.returncode in {0, -signal.SIGKILL, -signal.SIGTERM}, "a consumer has ended by itself"
    return counts


def check(jobs: set[int], done: set[int], failed: dict[int, int], lines: list[dict[str, Any]]) -> Counter[str]:
    """Return the statistics of a log.  Fails if a job was lost, or had two holders.  *failed* has their attempts."""
    holders: dict[int, dict[int, dict[str, Any]]] = defaultdict(lambda: defaultdict(dict))
    for line in lines:
        if "job" in line:
            holders[line["job"]][line["revision"]] |= line
        else:
            for holder in (each for by_revision in holders.values() for each in by_revision.values()):
                holder["is_closed"] = holder.get("is_closed") or (
                    holder["process"] == line["closed"] and "end" not in holder
                )
    counts = Counter({"jobs": len(jobs), "failed jobs": len(failed)})
    for job in jobs | holders.keys():
        each = [holder for _, holder in sorted(holders[job].items())]
        done_count = sum("done_at" in holder for holder in each)
        if job in failed:
            assert failed[job] == ATTEMPTS, f"job {job} has failed after {failed[job]} attempts: {each}"
            assert not any(map(is_final, each)), f"job {job} has failed after its deletion: {each}"
        else:
            assert not poison_of(job), f"the poison job {job} is lost: {each}"
            assert job in done, f"job {job} was never done: {each}"
        for earlier, later in pairwise(each):
            assert earlier["attempt"] <= later["attempt"] <= ATTEMPTS, f"the count has fallen, or is too high: {each}"
            if earlier["attempt"] == later["attempt"]:
                assert earlier.get("is_closed"), f"an attempt was not counted: {each}"
                counts["jobs given back"] += 1
            assert earlier.get("done_at", 0) < later["revision"], f"a former holder has written: {each}"
            assert earlier.get("held_s", 0) < later["began_s"], f"a job had two holders: {each}"
            assert not is_final(earlier), f"a job came back after its deletion: {each}"
        counts["jobs done more than once"] += done_count > 1
        counts.update(f"blocks ended by {holder.get('end', 'a kill')}" for holder in each)
    assert jobs, "no job was put"
    return counts


def is_final(holder: dict[str, Any]) -> bool:
    """Whether the holder was told that the job is deleted."""
    return holder.get("end") == "success" or "is_acknowledged" in holder


def failed_jobs(client: Client) -> dict[int, int]:
    """Wait until only failed jobs are left, and discard them.  Return their attempts."""
    queues, failed = [getattr(client, kind)(kind) for kind in KINDS], {}
    wait_for(lambda: not any(any(each.status()[:3]) for each in queues), DRAIN_S_MAX, "all jobs have ended")
    for queue in queues:
        for job in queue.status().failed:
            (item,) = client.range(job.key)
            failed[int(item.value)] = job.attempts
            assert queue.discard(job.key)
    assert not any(client.count(prefix=kind) for kind in KINDS), "a key is left"
    return failed


def run(directory: Path, seed: int, seconds: float) -> Counter[str]:
    log, is_over, is_drained = directory / "log", threading.Event(), threading.Event()
    with cluster_of(3, directory, SETTINGS) as cluster, ThreadPoolExecutor(len(KINDS) * len(FORMS) + 1) as pool:
        assert all(map(cluster.member_id, cluster.members))
        nemesis = LeaderKiller(cluster, seed)
        endpoints = [member.endpoint for member in cluster.members]
        consumers = []
        for kind, form in product(KINDS, FORMS):
            random = Random(f"{seed} {kind} {form}")
            arguments = [",".join(random.sample(endpoints, len(endpoints))), kind, form]
            consumers.append(pool.submit(keep_consuming, arguments, random, log, is_over, is_drained))
        with Client(endpoints, timeout=30) as client:
            producer = pool.submit(produce, client, Random(seed), is_over)
            try:
                nemesis.run(seconds)
                is_over.set()
                jobs = producer.result()
                failed = failed_jobs(client)
                done = {int(item.value) for item in client.range(prefix="done/")}
            finally:
                is_over.set()
                is_drained.set()
        counts = sum((each.result() for each in consumers), Counter(faults=nemesis.faults_count))
    counts["killed leaders"] = nemesis.kills_count
    counts.update(check(jobs, done, failed, [json.loads(line) for line in log.read_text().splitlines()]))
    return counts


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    with TemporaryDirectory() as folder:
        print(dict(run(Path(folder), arguments.seed, 60 * arguments.minutes)))
