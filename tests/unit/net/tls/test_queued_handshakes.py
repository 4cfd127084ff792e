"""Handshakes that are queued at a busy member."""

from actcd.net.tls.handshake import (
    HELLO_BYTES,
    HandshakeConnection,
    HandshakeTracker,
    TlsPolicy,
)
from tests.unit.net.harness import FakeTransport, World


def queued_handshake():
    server, transport = World().commons, FakeTransport()
    connection = HandshakeConnection(HandshakeTracker(server, TlsPolicy(None)))
    connection.connection_made(transport)
    server.input.put(connection)
    connection.data_received(b"\x16" + bytes(2000))
    return connection, transport


def test_a_client_that_gives_up_costs_no_handshake():
    connection, transport = queued_handshake()
    assert transport.is_reading()  # so it sees the end, and closes
    transport.close()
    connection.proceed()
    assert not transport.written


def test_the_buffer_is_bounded():
    connection, transport = queued_handshake()
    connection.data_received(bytes(HELLO_BYTES))
    assert not transport.is_reading()


def test_a_draining_listener_closes_queued_and_new_connections():
    connection, queued = queued_handshake()
    connection.drain()
    server, new = World().commons, FakeTransport()
    server.draining = True
    HandshakeConnection(HandshakeTracker(server, TlsPolicy(None))).connection_made(new)
    assert (queued.aborted, new.aborted, len(server.connections)) == (True, True, 0)
