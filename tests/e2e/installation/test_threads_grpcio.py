"""The member of `make run CONFIG=config/threads-grpcio.yaml`, on free ports."""

from contextlib import closing

import pytest
import yaml

from actcd import Client
from tests.e2e.harness import ROOT, Server, actcd, reserve_port

pytestmark = pytest.mark.e2e


def test_a_member_with_threads_and_grpcio_serves_and_keeps_its_writes_through_a_kill(tmp_path):
    server, text = Server(actcd(), tmp_path), (ROOT / "config" / "threads-grpcio.yaml").read_text()
    with reserve_port() as http:
        ports = {2379: server.endpoint.rpartition(":")[2], 2380: server.peer_port, 2381: http.getsockname()[1]}
        for default, free in ports.items():
            text = text.replace(f":{default}\n", f":{free}\n")
        server.settings = yaml.safe_load(text) | {"name": server.name, "data-dir": str(server.data_dir)}
        assert (server.settings["dispatcher"], server.settings["engine"]) == ("threads", "grpcio")
        with closing(server), Client(server.endpoint, timeout=60, connect_timeout=60) as client:
            server.launch()  # start() would wait for the JSON gateway at the port of grpcio
            with client.watch("k") as changes:
                client.put("k", "v")
                assert changes.next(timeout=60).text == "v"
            server.kill()
            server.launch()
            assert client.get("k").text == "v"
