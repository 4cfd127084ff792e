"""Fixtures of the tests of connections."""

import socket
import sys
from contextlib import ExitStack

import pytest


@pytest.fixture
def ports():
    """Ports on loopback: one that accepts, one that refuses, and one that drops packets because its queue is full."""
    if sys.platform != "linux":
        pytest.skip("needs Linux' queue of connections")
    with ExitStack() as stack:
        good = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        stack.enter_context(socket.create_connection(silent.getsockname()))
        closed = stack.enter_context(socket.socket())
        closed.bind(("127.0.0.1", 0))
        yield {name: each.getsockname() for name, each in {"good": good, "silent": silent, "closed": closed}.items()}
