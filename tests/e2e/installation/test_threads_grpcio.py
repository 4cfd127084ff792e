"""Members with the settings of config/threads-grpcio.yaml. `make test-grpcio` runs the whole suite e2e with them."""

import asyncio
import gc
import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import grpc
import pytest
import yaml

from actcd import AsyncClient, Client, Node
from actcd.actors.serve.actor import ServeActor
from actcd.daemon.embed import NodeError
from actcd.net.grpcio.calls import GrpcioCall
from actcd.net.grpcio.port import GrpcioPort
from actcd.proto.rpc_pb2 import PutRequest
from actcd.proto.rpc_pb2_grpc import KVStub
from tests.age.traffic import fail_handshakes
from tests.e2e.client import connect
from tests.e2e.forked import run_command
from tests.e2e.harness import ROOT, Server, on_threads, reserve_port, running, wait_for, with_grpcio
from tests.support.linux import needs_linux
from tests.support.pki import Authority
from tools import single

pytestmark = pytest.mark.e2e

FILE = ROOT / "config" / "threads-grpcio.yaml"
SHAPE = with_grpcio(on_threads())


def log_of(server):
    return [json.loads(line) for line in server.log_path.read_text().splitlines()]


def test_a_member_with_threads_and_grpcio_serves_and_keeps_its_writes_through_a_kill(tmp_path):
    server = Server(SHAPE, tmp_path, yaml.safe_load(FILE.read_text()))
    assert dict(SHAPE.settings).items() <= server.settings.items()
    server.settings = {name: value for name, value in server.settings.items() if not name.endswith(("urls", "dir"))}
    server.name = server.settings["name"]
    with running(server), Client(server.endpoint, timeout=60, connect_timeout=60) as client:
        with client.watch("k") as changes:
            client.put("k", "v")
            assert changes.next(timeout=60).text == "v"
        server.kill()
        server.start()
        assert client.get("k").text == "v"
        wait_for(lambda: server.page("/console/")[0] == 200, 60, "the console is served")


@pytest.mark.parametrize("removed", ["", "extensions"])
def test_the_first_steps_name_the_console_if_there_is_one(tmp_path, removed):
    settings, file = yaml.safe_load(FILE.read_text()), tmp_path / "config.yaml"
    file.write_text(json.dumps({name: value for name, value in settings.items() if name != removed}))
    consoles = [word for word in single.first_steps(1, str(file)).split() if word.endswith("/console")]
    assert consoles == ([] if removed else ["http://127.0.0.1:2379/console"])
    checked = run_command(["check-config", str(file)], {})
    assert checked.returncode == 0, checked


def test_a_burst_at_two_listeners_succeeds_without_an_error_in_the_log(tmp_path):
    async def burst(endpoint):
        async with AsyncClient(endpoint, timeout=100) as client:
            await asyncio.gather(*(client.put(f"{endpoint}/{number}", "v") for number in range(4000)))
            return await client.count(prefix=endpoint)

    server, second = Server(SHAPE, tmp_path), reserve_port()
    endpoints = server.endpoint, f"127.0.0.1:{second.getsockname()[1]}"
    server.settings = {"listen-client-urls": ",".join(f"http://{each}" for each in endpoints), "log-level": "error"}
    with second, running(server):
        assert [asyncio.run(burst(each)) for each in endpoints] == [4000, 4000]
    assert not log_of(server)


def test_a_graceful_stop_answers_each_write_that_it_applies(make_server):
    server, answered = make_server(SHAPE), []

    def write(stubs):
        try:
            while True:
                answered.append(stubs.kv.Put(PutRequest(key=b"k"), timeout=60))
        except grpc.RpcError as error:
            return error.code().name

    with connect(server.endpoint) as stubs, ThreadPoolExecutor(50) as pool:
        ends = pool.map(write, [stubs] * 50)
        try:
            wait_for(lambda: len(answered) > 500, 60, "the clients write")
        finally:
            server.stop()
        assert set(ends) == {"UNAVAILABLE"}
    server.start()
    with Client(server.endpoint) as client:
        assert client.get("k").version == len(answered)


@pytest.mark.parametrize("kind", ["tcp", "unix"])
def test_an_address_in_use_prevents_the_start_and_stays_with_its_owner(tmp_path, kind):
    family, address = (socket.AF_INET, ("127.0.0.1", 0)) if kind == "tcp" else (socket.AF_UNIX, f"{tmp_path}/s")
    with socket.create_server(address, family=family) as taken, closing(Server(SHAPE, tmp_path)) as server:
        url = f"http://127.0.0.1:{taken.getsockname()[1]}" if kind == "tcp" else f"unix://{address}"
        server.settings = {"listen-client-urls": f"http://{server.endpoint},{url}", "log-level": "info"}
        assert server.launch().wait(60) == 1
        assert f"cannot listen on {url}: Address already in use" in log_of(server)[-1]["error"]
        assert "ready to serve" not in server.log_path.read_text()
        assert kind == "tcp" or Path(address).exists()


def test_failed_handshakes_leave_the_log_in_json(tmp_path):
    server, issued, port = Server(SHAPE, tmp_path), Authority(tmp_path / "pki").issue("member"), reserve_port()
    server.settings = {
        "listen-client-urls": f"http://{server.endpoint},https://127.0.0.1:{port.getsockname()[1]}",
        "client-transport-security": {"cert-file": str(issued.pem), "key-file": str(issued.key)},
        "log-level": "info",
    }
    with port, running(server):
        fail_handshakes(port.getsockname()[1])
        server.stop()
    assert log_of(server)[-1]["msg"] == "stopped"


def test_a_grpcio_without_a_private_name_prevents_only_its_own_engine(tmp_path):
    (tmp_path / "sitecustomize.py").write_text("from grpc._cython import cygrpc\ncygrpc.CallDetails = object")
    with closing(Server(SHAPE, tmp_path, environment={"PYTHONPATH": str(tmp_path)})) as server:
        assert server.launch().wait(60) == 1
        assert "private names that the installed grpcio lacks" in log_of(server)[-1]["error"]
        server.settings = {"engine": "native"}
        server.start()


@pytest.mark.parametrize("end", ["stop", "crash"])
def test_an_embedded_node_leaves_no_thread_port_or_call(end, monkeypatch):
    def left():
        gc.collect()
        objects = [each for each in gc.get_objects() if issubclass(type(each), GrpcioPort | GrpcioCall)]
        return {id(each) for each in objects} | {each for each in threading.enumerate() if each.name == "grpcio"}

    before, node = left(), Node(settings=dict(SHAPE.settings))
    node.start()
    host, _, port = node.endpoint.partition(":")
    with Client(node.endpoint) as client, client.watch("k"), socket.create_connection((host, port)):
        assert len(left() - before) >= 3
        if end == "crash":
            monkeypatch.setattr(ServeActor, "_tick", lambda *_: 1 / 0)
            assert node.wait_until_stopped(60)
            with pytest.raises(NodeError):
                node.close()
        else:
            node.close()
    del node
    wait_for(lambda: not left() - before, 60, "everything is freed")
    socket.create_server((host, int(port))).close()


@needs_linux
def test_relayed_clients_leave_descriptors_for_files_and_a_refusal_is_logged(tmp_path):
    program = SHAPE._replace(command=("sh", "-c", 'ulimit -n 300 && exec "$@"', "sh", *SHAPE.command))
    with running(Server(program, tmp_path, {"log-level": "warn"})) as server:
        with ExitStack() as stack:
            options = [("grpc.use_local_subchannel_pool", 1)]
            channels = [stack.enter_context(grpc.insecure_channel(server.endpoint, options)) for _ in range(260)]
            calls = [KVStub(each).Put.future(PutRequest(key=b"k"), timeout=60) for each in channels]
            assert {each.code().name for each in calls} == {"OK", "UNAVAILABLE"}
            opened = Path(f"/proc/{server.pid}/fd")
            wait_for(lambda: len(list(opened.iterdir())) <= 250, 60, "the spare descriptors are free")
        assert "limit of open files is nearly reached" in server.log_path.read_text()
        with Client(server.endpoint, timeout=60, connect_timeout=60) as client:
            assert client.get("k").version == sum(each.code().name == "OK" for each in calls)
