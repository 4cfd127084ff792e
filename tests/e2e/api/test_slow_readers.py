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


@pytest.mark.parametrize("closes_half", [False, True])
def test_the_last_response_reaches_a_client_that_pauses(tmp_path, closes_half):
    """The sizes vary, so that the end of a response waits in each of the buffers on its way through TLS."""
    issued, server = Authority(tmp_path).issue("both"), Server(actcd(), tmp_path / "member")
    with reserve_port() as reserved:
        door = Door(port := reserved.getsockname()[1], issued)
        urls = f"http://{server.endpoint},https://127.0.0.1:{port}"
        files = {"cert-file": str(issued.pem), "key-file": str(issued.key)}
        server.settings = {"listen-client-urls": urls, "engine": "native", "client-transport-security": files}
        with running(server):
            prepare(server, Load("", None, 0, keys=(20, 300_000)))
            limits = range(1, 21)
            responses = [door.post("kv/range", {**prefix(b"data/"), "limit": n}, Connection="close") for n in limits]
            for each in responses if closes_half else ():
                with socket.fromfd(each.fileno(), socket.AF_INET, socket.SOCK_STREAM) as link:
                    link.shutdown(socket.SHUT_WR)
            time.sleep(2 * LINGER_S)
            assert [len(json.load(each)["kvs"]) for each in responses] == list(limits)
