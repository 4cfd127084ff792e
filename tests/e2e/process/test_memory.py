"""The memory of a process returns after a peak, and after an extension's garbage."""

import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from actcd import Client
from actcd.proto.rpc_pb2 import RangeRequest
from tests.e2e.harness import ROOT, Server, actcd, running, wait_for
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e


def wait_for_memory(server, bytes_max):
    wait_for(lambda: server.memory_bytes("RssAnon") < bytes_max or time.sleep(0.2), 100, "the memory returns")


@needs_linux
@pytest.mark.long
def test_the_cycles_of_an_extension_are_collected(tmp_path):
    settings = {"extensions": [{"actor": "tests.age.extension:Busy"}]}
    with running(Server(actcd(), tmp_path, settings, environment={"PYTHONPATH": str(ROOT)})) as server:
        before_bytes = server.memory_bytes("RssAnon")
        assert server.metric("actcd_gc_full_collections_total") == 0
        wait_for(lambda: server.page("/litter", timeout_s=60)[0] == 204, 60, "the extension runs")
        wait_for_memory(server, before_bytes + 100_000_000)
        assert server.metric("actcd_gc_full_collections_total") == 1
        assert server.metric("actcd_gc_full_collection_seconds_total") > 0


@needs_linux
@pytest.mark.extended
def test_memory_returns_after_large_lists(server):
    def list_all(_):
        with Client(server.endpoint, timeout=60) as client:
            assert client.call("Range", RangeRequest(key=b"k", range_end=b"l")).count == 3000

    with Client(server.endpoint) as client, ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: client.put(f"k{number}", bytes(20_000)), range(3000)))
        before_bytes = server.memory_bytes("RssAnon")
        list(pool.map(list_all, range(4)))
    wait_for_memory(server, before_bytes + 50_000_000)


@pytest.mark.parametrize("command", ["watch", "archive run"])
def test_commands_run_with_the_collector(command):
    """Client commands and tools each have a path of their own."""
    code = "import gc; from actcd.cli.__main__ import main\ntry: main()\nfinally: print(gc.isenabled())"
    done = subprocess.run([sys.executable, "-c", code, *command.split(), "--help"], capture_output=True, check=True)
    assert done.stdout.endswith(b"True\n")
