"""A connection that closes after its response waits for a client that reads slowly."""

import json
import socket
import time

import pytest

from actcd.net.lingering_close import LINGER_S
from actcd.net.ports import reserve_port
from tests.e2e.harness import Server, actcd, running
from tests.e2e.neighbours.crowds import Door, prefix
from tests.e2e.neighbours.loads import Load, prepare
from tests.support.pki import Authority

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("meanwhile", ["waits", "closes half", "sends"])
def test_the_last_response_reaches_a_client_that_pauses(tmp_path, meanwhile):
    """The sizes vary, so that the end of a response waits in each of the buffers on its way through TLS."""
    issued, server = Authority(tmp_path).issue("both"), Server(actcd(), tmp_path / "member")
    with reserve_port() as reserved:
        door = Door(port := reserved.getsockname()[1], issued)
        urls = f"http://{server.endpoint},https://127.0.0.1:{port}"
        files = {"cert-file": str(issued.pem), "key-file": str(issued.key)}
        server.settings = {"listen-client-urls": urls, "client-transport-security": files}
        with running(server):
            prepare(server, Load("", None, 0, keys=(20, 300_000)))
            limits = range(1, 21)
            responses = []
            for limit in limits:
                responses.append(door.post("kv/range", {**prefix(b"data/"), "limit": limit}, Connection="close"))
                link = responses[-1].fp.raw._sock
                if meanwhile == "closes half":
                    socket.socket.shutdown(link, socket.SHUT_WR)
                elif meanwhile == "sends":
                    link.sendall(b"\r\n")
            time.sleep(2 * LINGER_S)
            assert [len(json.load(each)["kvs"]) for each in responses] == list(limits)
