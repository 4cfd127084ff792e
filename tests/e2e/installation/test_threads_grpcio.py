"""The member of `make run CONFIG=config/threads-grpcio.yaml`, on free ports."""

from contextlib import closing

import pytest
import yaml

from actcd import Client
from tests.e2e.harness import ROOT, Server, actcd, reserve_port
from tools import single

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


def test_the_first_steps_name_a_console_only_where_it_is_served(tmp_path):
    file = ROOT / "config" / "threads-grpcio.yaml"
    assert "/console" not in single.first_steps(1, str(file))
    with_console = tmp_path / "config.yaml"
    with_console.write_text(f"{file.read_text()}extensions:\n- actor: actcd.extensions.console.actor:ConsoleActor\n")
    assert "http://127.0.0.1:2381/console " in single.first_steps(1, str(with_console))
