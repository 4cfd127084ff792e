"""`dispatcher: threads`: what only threads can get wrong. The comparisons with etcd have a sample of this mode, too.

`make test-threads` runs the suite e2e in this mode, and the release check also the simulation and the nemesis.
"""

import os
import signal
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from actcd import Client, Node
from actcd.client import Delete, Put
from actcd.extension import ExtensionActor
from actcd.proto import rpc_pb2
from actcd.testing import Node as NodeForTests
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import Server, on_threads, reserve_port, running, wait_for
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e

THREADS = {"dispatcher": "threads"}
KEYS_COUNT = 40
ROUNDS = 40


@pytest.fixture
def frequent_switches():
    interval_s = sys.getswitchinterval()
    sys.setswitchinterval(0.00002)
    yield
    sys.setswitchinterval(interval_s)


def test_each_actor_of_an_embedded_member_has_a_thread_that_ends_with_it():
    before = set(threading.enumerate())
    with Node(settings=THREADS) as node:
        started = set(threading.enumerate()) - before
        with Client(node.endpoint) as client:
            client.put("k", "v")
    names = Counter(thread.name.partition("-")[0] for thread in started)
    actors = ("Raft", "Wal", "Apply", "Watch", "Lease", "Membership", "PeerTransport", "Serve", "Metrics")
    assert [names[f"{actor}Actor"] for actor in actors] == [1] * len(actors)
    assert "Core" not in names
    for thread in started:
        thread.join(60)
        assert not thread.is_alive(), thread.name


@pytest.mark.usefixtures("frequent_switches")
def test_no_read_shows_half_a_transaction():
    written = threading.Event()

    def write(client):
        try:
            for _ in range(ROUNDS):
                client.txn(then=[Put(f"k/{number}", "v") for number in range(KEYS_COUNT)])
                client.txn(then=[Delete(prefix="k/")])
        finally:
            written.set()
        return set()

    def read(client):
        counts = set()
        while not written.is_set():
            counts.add(client.count(prefix="k/"))
            counts.add(len(list(client.range(prefix="k/", local=True, keys_only=True))))
            counts.add(len(list(client.range(prefix="k/", local=True))))
        return counts

    def run(work):
        with Client(node.endpoint) as client:
            return work(client)

    with Node(settings=THREADS) as node, ThreadPoolExecutor(3) as pool:
        assert set().union(*pool.map(run, (write, read, read))) <= {0, KEYS_COUNT}


def test_a_client_reads_its_writes_on_another_listener_and_after_a_kill_and_a_stop(tmp_path):
    server, second = Server(on_threads(), tmp_path), reserve_port()
    other = f"127.0.0.1:{second.getsockname()[1]}"
    server.settings = {"listen-client-urls": f"http://{server.endpoint},http://{other}"}
    with second, running(server):
        with Client(server.endpoint) as writer, Client(other) as reader:
            for number in range(ROUNDS):
                writer.put("k", str(number))
                assert reader.get("k", local=True).value == b"%d" % number
        server.kill()
        server.start()
        with Client(server.endpoint) as client:
            assert client.get("k").value == b"%d" % (ROUNDS - 1)
        assert server.stop() == -signal.SIGTERM


def test_a_defragmentation_frees_the_space_although_listeners_keep_pinned_views(make_server):
    server = make_server(on_threads())
    with Client(server.endpoint) as client:
        for number in range(6):
            client.put(f"k/{number}", bytes(500_000))
        client.delete(prefix="k/")
        client.put("last", "v")
        client.compact(client.get("last").mod_revision, physical=True)
    with connect(server.endpoint) as stubs:
        stubs.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=CALL_TIMEOUT_S)
        assert stubs.maintenance.Status(rpc_pb2.StatusRequest(), timeout=CALL_TIMEOUT_S).dbSize < 500_000
    assert server.store_files_bytes() < 500_000


def test_a_node_for_tests_refuses_threads_because_its_faults_need_one_loop():
    with pytest.raises(ValueError, match="dispatcher"):
        NodeForTests(settings=THREADS)


class Idle(ExtensionActor):
    pass


@needs_linux
def test_only_the_actors_are_pinned_and_no_two_members_share_a_cpu(tmp_path, monkeypatch):
    """Only one CPU can be reserved here."""
    monkeypatch.setattr("actcd.daemon.wiring.placement.CPU_FOLDER", f"{tmp_path}/{{}}")
    cpus, usual = os.sched_getaffinity(0), os.sched_getscheduler(0)
    batch = os.SCHED_BATCH if usual == os.SCHED_OTHER else usual
    (tmp_path / str(max(cpus))).mkdir()

    def start(node, actors_cpus):
        before = set(threading.enumerate())
        node.start()
        wait_for(node.extension("Idle").is_alive, 60, "the extension runs")
        found = {
            each.name.partition("-")[0].split()[0]: (
                os.sched_getaffinity(each.native_id),
                os.sched_getscheduler(each.native_id),
            )
            for each in set(threading.enumerate()) - before
            if each.name.startswith(("Serve", "Raft", "Apply", "Wal", "Worker", "Extension ", "log-syncer"))
        }
        assert found == {
            **dict.fromkeys(("ServeActor", "RaftActor", "ApplyActor", "WalActor"), (actors_cpus, batch)),
            **dict.fromkeys(("WorkerActor", "Extension", "log"), (cpus, usual)),
        }

    settings = {**THREADS, "pin-actors": True, "log-sync": "thread"}
    with ExitStack() as stack:
        first, second = (stack.push(Node(settings=settings, extensions=[{"actor": Idle}])) for _ in range(2))
        start(first, {max(cpus)})
        start(second, cpus)
        first.stop()
        start(first, {max(cpus)})


@needs_linux
def test_the_threads_of_grpcio_and_of_the_kernels_syncs_are_not_pinned(make_server):
    server = make_server(on_threads(), settings={"pin-actors": True, "engine": "grpcio"})
    found = set()
    for task in Path(f"/proc/{server.pid}/task").iterdir():
        with suppress(OSError):  # it has ended
            if (task / "comm").read_text().startswith(("iou-wrk", "lifeguard")):
                found.add(frozenset(os.sched_getaffinity(int(task.name))))
    assert found == {frozenset(os.sched_getaffinity(0))}
