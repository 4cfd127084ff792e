"""A node that its program never closes outlasts the program's other work, says that it stops, and leaves no files."""

import os
import subprocess
import sys

import pytest

from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

PROGRAM = """
import multiprocessing, threading, time
from concurrent.futures import ProcessPoolExecutor
from actcd import Client, Node

def work(endpoint):
    time.sleep(1)
    with Client(endpoint, timeout=30) as client:
        client.put("a", "b")
    print("written", flush=True)

def serve(worker):
    worker(target=work, args=(Node().start().endpoint,)).start()

if __name__ == "__main__":
    fork, spawn = map(multiprocessing.get_context, ("fork", "spawn"))
    {}
"""
CASES = {
    "a forked child": "fork.Process(target=serve, args=(threading.Thread,)).start()",
    "a spawned child": "spawn.Process(target=serve, args=(threading.Thread,)).start()",
    "a worker beside a manager": "manager = spawn.Manager(); serve(spawn.Process)",
    "a pool": "ProcessPoolExecutor(1, spawn).submit(work, Node().start().endpoint)",
}


@pytest.mark.parametrize("name", sampled(list(CASES), "a forked child", "a worker beside a manager"))
def test_the_node_stops_last(name, tmp_path):
    (tmp_path / "program.py").write_text(PROGRAM.format(CASES[name]))
    command, environment = [sys.executable, "program.py"], os.environ | {"TMPDIR": str(tmp_path)}
    if "manager" in name:
        del environment["TMPDIR"]  # too long for the path of its socket
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True)
    assert (done.stdout, done.stderr.count("wait_until_stopped()")) == ("written\n", 1), done.stderr
    assert not list(tmp_path.glob("actcd-*"))
