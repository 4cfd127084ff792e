"""Clients cannot use up the file descriptors that the log needs."""

from __future__ import annotations

import resource
import socket
import sys
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from typing import TYPE_CHECKING

import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import Program, Server, running, wait_for

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.e2e

LIMIT = 300
STARTER = f"""
import os, resource, sys
resource.setrlimit(resource.RLIMIT_NOFILE, ({LIMIT}, {LIMIT}))
os.execv(sys.executable, [sys.executable, "-m", "actcd", *sys.argv[1:]])
"""


def test_a_member_survives_more_connections_than_files(tmp_path: Path) -> None:
    """If more clients connect than files may be open, some are disconnected, and the member serves the next ones."""
    assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] > 3 * LIMIT
    program = Program("actcd", (sys.executable, "-c", STARTER))
    with running(Server(program, tmp_path)) as server:
        with ExitStack() as stack:
            served = next(count for count in range(2 * LIMIT) if not _is_served(stack, server.client_port))
            assert served >= LIMIT // 3 + 20, "the listeners do not divide the descriptors among them"
            assert _is_served(stack, server.peer_port), "peers still connect"
        with ExitStack() as stack:
            clients = [stack.enter_context(socket.create_connection(("127.0.0.1", server.client_port)))]
            for _ in range(2 * LIMIT):
                with suppress(OSError):
                    clients.append(
                        stack.enter_context(socket.create_connection(("127.0.0.1", server.client_port), 5.0))
                    )

            def turned_away() -> int:
                return sum(_is_over(client) for client in clients)

            wait_for(lambda: turned_away() >= LIMIT, 20.0, "connections above the limit are closed")
            assert server.process is not None
            assert server.process.poll() is None, server.log_tail()
        with connect(server.endpoint) as stubs:
            # The member may accept this connection before it has read the end of the others, and then closes it.
            stubs.kv.Put(rpc_pb2.PutRequest(key=b"k", value=b"v"), timeout=CALL_TIMEOUT_S, wait_for_ready=True)
        assert "raise it with ulimit -n" in server.log_path.read_text()
        assert "Too many open files" not in server.log_path.read_text()


def _is_served(stack: ExitStack, port: int) -> bool:
    """Whether a new connection, which *stack* keeps open, gets a response."""
    connection = stack.enter_context(closing(HTTPConnection("127.0.0.1", port, timeout=CALL_TIMEOUT_S)))
    try:
        connection.request("GET", "/version")
        return bool(connection.getresponse().read())
    except ConnectionError:
        return False


def _is_over(client: socket.socket) -> bool:
    client.setblocking(False)
    try:
        return client.recv(1) == b""
    except BlockingIOError:
        return False
    except OSError:
        return True
