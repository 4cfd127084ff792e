"""examples/worker.py and worker_asyncio.py go on while the members die one after the other."""

import os
import subprocess
import sys
import threading

import pytest

from actcd import Client
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import ROOT, wait_for

pytestmark = pytest.mark.e2e


def numbers_in(lines):
    return [line.split()[4].strip(",") for line in lines if "has done number" in line]


@pytest.mark.long
@pytest.mark.extended
def test_workers_continue_while_members_are_killed(tmp_path):
    """Both workers continue, one leads, and each number is assigned once."""
    with cluster_of(3, tmp_path, {"unsafe-no-fsync": True}) as cluster:
        endpoints = ",".join(member.endpoint for member in cluster.members)
        lines = {"ann": [], "bob": []}
        with Client(endpoints) as client:
            client.put("/config/pause", "0.01")
            workers = [
                subprocess.Popen(
                    [sys.executable, "-W", "error", ROOT / "examples" / program, name],
                    env={**os.environ, "ETCD_ENDPOINTS": endpoints},
                    stdout=subprocess.PIPE,
                    text=True,
                )
                for name, program in (("ann", "worker.py"), ("bob", "worker_asyncio.py"))
            ]
            readers = [
                threading.Thread(target=lambda told=told, worker=worker: told.extend(worker.stdout))
                for told, worker in zip(lines.values(), workers, strict=True)
            ]
            for each in readers:
                each.start()

            def go_on():
                for told in lines.values():
                    goal = len(numbers_in(told)) + 4
                    wait_for(lambda goal=goal, told=told: len(numbers_in(told)) >= goal, 50, f"both work: {lines}")

            try:
                for member in cluster.members:
                    go_on()
                    member.kill()
                    go_on()
                    cluster.restart(member)
                assert client.count(prefix="/services/") == 2
                wait_for(lambda: sum("leads" in told[-1] for told in lines.values()) == 1, 20, "one of them leads")
            finally:
                for worker in workers:
                    worker.kill()
                    worker.wait()
                for reader, worker in zip(readers, workers, strict=True):
                    reader.join()
                    worker.stdout.close()
    numbers = numbers_in(lines["ann"] + lines["bob"])
    assert len(numbers) == len(set(numbers))
