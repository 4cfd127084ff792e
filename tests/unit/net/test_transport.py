"""A transport on a real socket.  Each test runs with and without TLS, because protocols must see no difference."""

import asyncio
import gc
import socket
import ssl
import weakref
from contextlib import suppress

import pytest

from actcd.net import supervision
from actcd.net.tls.codec import TlsCodec
from actcd.net.transport import READ_BYTES, READS_A_TURN, Receiver, Transport
from actcd.net.undelivered import reset_at_close
from tests.support.pki import Authority
from tests.support.sources import needs_sources

LARGE = bytes(range(256)) * (1 << 12)
"""More than the sockets' buffers hold."""


class Recorder(Receiver):
    def __init__(self):
        self.data, self.events, self.keeps_half, self.on_data = b"", [], False, lambda: None

    def data_received(self, data):
        self.data += data
        self.on_data()

    def eof_received(self):
        self.events.append("eof")
        return self.keeps_half

    def pause_writing(self):
        self.events.append("full")

    def resume_writing(self):
        self.events.append("room")

    def connection_lost(self, exc):
        self.events.append("lost" if exc is None else type(exc))


class Pair:
    """A transport with its protocol, and the other end, which the test drives."""

    def __init__(self, loop, contexts):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.other = socket.create_connection(listener.getsockname())
            self.own = listener.accept()[0]
        self.own.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 32 << 10)
        self.other.setblocking(False)
        self.loop, self.protocol, self.tls, self.received, self.has_ended = loop, Recorder(), None, b"", False
        self.transport = loop.run_until_complete(self._start(contexts))

    async def _start(self, contexts):
        transport = Transport(self.own, self.protocol)
        if contexts:
            server, self.tls = TlsCodec(contexts[0]), TlsCodec(contexts[1], "localhost")
            while not (server.is_ready and self.tls.is_ready):
                self.tls.decrypt(server.encrypt(b""))
                server.decrypt(self.tls.encrypt(b""))
            transport.start_tls(server)
        transport.start()
        return transport

    def encoded(self, data):
        return data if self.tls is None else self.tls.encrypt(data)

    def send(self, data):
        self.other.sendall(self.encoded(data))

    def end(self):
        """With TLS, only its own announcement is sent."""
        if self.tls is None:
            self.other.shutdown(socket.SHUT_WR)
        else:
            self.other.sendall(self.tls.end())

    def read(self):
        with suppress(BlockingIOError):
            data = self.other.recv(1 << 20)
            self.received += data if self.tls is None else self.tls.decrypt(data)
            self.has_ended = not data and (self.tls is None or self.tls.has_ended)

    def turn(self):
        self.loop.stop()
        self.loop.run_forever()

    def until(self, condition):
        deadline_s = self.loop.time() + 30
        while not condition():
            assert self.loop.time() < deadline_s, self.protocol.events
            self.turn()

    def read_all(self):
        self.until(lambda: self.read() or self.has_ended)
        return self.received

    def events(self):
        self.until(lambda: self.own.fileno() < 0)
        return self.protocol.events


@pytest.fixture(scope="module", params=[None, ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def contexts(request, tmp_path_factory):
    if request.param is None:
        return None
    authority, server = Authority(tmp_path_factory.mktemp("pki")), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    issued = authority.issue("server")
    server.load_cert_chain(issued.pem, issued.key)
    server.maximum_version = request.param
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.load_verify_locations(authority.pem)
    return server, client


@pytest.fixture
def pair(contexts):
    loop = asyncio.new_event_loop()
    made = Pair(loop, contexts)
    with made.own, made.other:
        yield made
    loop.close()


def test_messages_that_arrive_together_are_passed_on_together(pair):
    pair.other.sendall(b"".join(pair.encoded(each) for each in (b"a", b"b", b"c")))
    pair.until(lambda: pair.protocol.data)
    assert pair.protocol.data == b"abc"


def test_a_message_may_arrive_byte_by_byte(pair):
    for byte in pair.encoded(b"hello"):
        pair.other.sendall(bytes([byte]))
        pair.turn()
    pair.until(lambda: pair.protocol.data == b"hello")
    assert pair.protocol.events == []


def test_a_close_sends_the_buffer_and_nothing_after_it(pair):
    pair.transport.write(LARGE)
    pair.transport.close()
    pair.transport.write(b"late")
    assert pair.read_all() == LARGE
    pair.transport.abort()  # as the timer of a lingering close does
    assert pair.events()[-1:] == ["lost"]
    assert pair.events().count("lost") == 1


def test_the_protocol_learns_when_the_buffer_passes_its_limits(pair):
    pair.transport.set_write_buffer_limits(len(LARGE), 1000)
    pair.transport.write(LARGE)
    assert pair.protocol.events == []
    pair.transport.write(LARGE)
    pair.transport.write(b"x")
    assert pair.protocol.events == ["full"]
    pair.until(lambda: pair.read() or pair.protocol.events == ["full", "room"])
    assert pair.transport.get_write_buffer_size() <= 1000
    pair.until(lambda: pair.read() or pair.received == LARGE + LARGE + b"x")


def test_the_end_of_the_input_waits_while_reading_is_paused(pair):
    pair.protocol.on_data = pair.transport.pause_reading
    pair.send(b"last")
    pair.end()
    pair.until(lambda: pair.protocol.data)
    pair.turn()
    pair.turn()
    assert pair.protocol.events == []
    pair.transport.resume_reading()
    assert pair.events() == ["eof", "lost"]


def test_a_client_that_has_closed_its_half_gets_its_response(pair):
    pair.protocol.keeps_half = True
    pair.end()
    pair.until(lambda: pair.protocol.events)
    pair.transport.resume_reading()
    pair.turn()
    pair.transport.write(b"response")
    pair.transport.write_eof()
    assert pair.read_all() == b"response"
    assert pair.events() == ["eof", "lost"]


def test_input_after_the_end_of_the_output_loses_none_of_it(pair):
    pair.protocol.keeps_half = True
    pair.transport.write(LARGE)
    pair.transport.write_eof()
    pair.send(b"ping")
    pair.until(lambda: pair.protocol.data == b"ping")
    assert pair.read_all() == LARGE
    assert not pair.transport.is_closing()
    pair.end()
    assert pair.events() == ["full", "room", "eof", "lost"]


@pytest.mark.parametrize("is_writing", [False, True])
def test_a_reset_ends_the_connection_with_its_error(pair, is_writing):
    if is_writing:
        pair.transport.pause_reading()
        pair.transport.write(LARGE)
    reset_at_close(pair.other)
    pair.other.close()
    *before, error = pair.events()
    assert before == ["full"] * is_writing
    assert issubclass(error, ConnectionError)
    assert pair.transport.get_write_buffer_size() == 0


def test_a_damaged_record_ends_the_connection(pair):
    damaged = pair.encoded(b"hello")[:-1] + b"?"
    pair.other.sendall(damaged + damaged)
    pair.other.shutdown(socket.SHUT_WR)
    assert pair.events() == (["eof", "lost"] if pair.tls is None else [ssl.SSLError])


@pytest.mark.parametrize("contexts", [None], indirect=True)
@pytest.mark.parametrize(("pauses", "reads_count"), [(False, READS_A_TURN), (True, 1)])
def test_a_flood_is_read_for_a_limited_time_in_each_turn(pair, pauses, reads_count):
    class Endless:
        recv = staticmethod(bytes)

    pair.send(b"x")
    pair.transport._socket = Endless()
    if pauses:
        pair.protocol.on_data = pair.transport.pause_reading
    pair.until(lambda: pair.protocol.data)
    assert len(pair.protocol.data) == reads_count * READ_BYTES


def test_an_exception_of_the_protocol_ends_only_its_connection(pair):
    errors = []
    pair.protocol.on_data = lambda: 1 / 0
    pair.send(b"x")
    supervision.set_supervisor(errors.append)
    try:
        assert pair.events() == ["lost"]
    finally:
        supervision.set_supervisor(None)
    assert [type(each) for each in errors] == [ZeroDivisionError]


@needs_sources
def test_an_ended_transport_is_freed_without_a_collection(pair):
    pair.protocol.transport, freed = pair.transport, weakref.ref(pair.transport)
    pair.transport.write(LARGE)
    pair.transport.abort()
    pair.events()
    gc.disable()
    try:
        del pair.protocol, pair.transport
        assert freed() is None
    finally:
        gc.enable()
