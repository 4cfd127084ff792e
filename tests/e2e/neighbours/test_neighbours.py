"""No client fails, and the member's memory stays bounded. The same runs beside etcd, whose failures are only shown."""

import asyncio
import shutil
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e import releases
from tests.e2e.harness import actcd
from tests.e2e.neighbours.clients import lists_during_light_reads, with_go, with_grpcio
from tests.e2e.neighbours.loads import DATA, LOADS, MIB, WATCH, Load, prepare

pytestmark = [pytest.mark.e2e, pytest.mark.neighbours, pytest.mark.reference, pytest.mark.timeout(600)]


@pytest.mark.parametrize("program", [actcd, releases.etcd])
@pytest.mark.parametrize("run", [with_go, with_grpcio])
@pytest.mark.parametrize("name", LOADS)
def test_a_heavy_client_and_its_neighbours_are_served(make_server, name, run, program):
    load, server = LOADS[name], make_server(program(), {"bcrypt-cost": 4})
    prepare(server, load)
    memory = [server.memory_bytes("RssAnon")]
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(run, [server.endpoint], load)
        while wait([running], 0.02).not_done:
            memory.append(server.memory_bytes("RssAnon"))
    server.kill()
    shutil.rmtree(server.data_dir)
    counts, growth_mib = running.result(), (max(memory) - memory[0]) // MIB
    print(f"{name}, {run.__name__}, {server.program.name}: {growth_mib} MiB more, {dict(counts)}")
    if program is actcd:
        assert counts.keys() == {"heavy: ok", "same connection: ok", "own connection: ok"}
        assert growth_mib <= load.growth_mib_max
        assert "connection-ended" not in server.log_tail(MIB)
    else:
        assert counts["heavy: ok"] > 0  # the load is a valid one


def test_a_go_client_cancels_many_watchers_at_once_and_keeps_its_stream(make_server):
    """There is no control, because the stream of etcd deadlocks."""
    server = make_server(actcd())
    counts = with_go([server.endpoint], Load("Watch/Watch", WATCH, 60_000, kind="cancelled watchers"))
    assert counts.keys() == {"heavy: ok", "same connection: ok", "own connection: ok"}


@pytest.mark.parametrize("program", [actcd, releases.etcd])
@pytest.mark.parametrize("connections_count", [30, 300])
def test_light_reads_do_not_wait_for_a_crowd_of_lists(make_server, connections_count, program):
    """The wait is counted in lists, so it depends little on the machine's speed.

    With fewer keys, a fast server keeps pace with the client, and the count shows the client's own backlog.
    """
    oldest = pb.RangeRequest(**DATA, limit=1, sort_target="CREATE", sort_order="ASCEND")
    load, server = Load("KV/Range", oldest, 300, keys=(8000, 20)), make_server(program())
    prepare(server, load)
    waits = asyncio.run(lists_during_light_reads(server.endpoint, load, connections_count))
    print(f"a crowd of lists on {connections_count} connections, {server.program.name}: at most {max(waits)} lists")
    assert program is not actcd or max(waits) < load.count / 4
