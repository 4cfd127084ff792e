"""Requests that share connections, and streams on a thin link."""

import asyncio
from functools import partial

import pytest

from actcd.core.raft.messages import Message, MessageType
from actcd.core.raft.role import bare_entry
from actcd.net.rafthttp.messages import EntryEncoder
from actcd.net.rafthttp.pipelining import CONNECTIONS_MAX, SLOW_S, PipelinedRequests
from actcd.net.rafthttp.stream_codec import MessageEncoder
from actcd.net.rafthttp.streams import OutgoingStream
from actcd.net.transport import Transport

RESPONSES = (
    b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\none"
    b"HTTP/1.1 204 No Content\r\n\r\n"
    b"HTTP/1.1 404 Not Found\r\nTransfer-Encoding: chunked\r\n\r\n3\r\ntwo\r\n0\r\n\r\n"
    b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
)


class Loop(asyncio.SelectorEventLoop):
    now_s = 0.0

    def time(self):
        return self.now_s

    def turn(self, act=lambda: None, after_s=0.0):
        async def run():
            return act()

        self.now_s += after_s
        return self.run_until_complete(run())


class Wire(Transport):
    """A transport that is full after each write."""

    def __init__(self, protocol):
        self.written, self.is_aborted, self.protocol = b"", False, protocol
        protocol.connection_made(self)

    def write(self, data):
        self.written += data
        self.protocol.pause_writing()

    def set_write_buffer_limits(self, high=None, low=None):
        pass

    def is_closing(self):
        return self.is_aborted

    def abort(self):
        self.is_aborted = True


@pytest.fixture
def loop():
    made = Loop()
    yield made
    made.close()


class Asker:
    def __init__(self, loop):
        self.wires, self.answers, self._loop = [], [], loop
        self._requests = PipelinedRequests(lambda connection: self.wires.append(Wire(connection)))

    def ask(self, count, after_s=0.0):
        self._loop.turn(lambda: [self._requests.ask(b"?", 5.0, self.answers.append) for _ in range(count)], after_s)
        self._loop.turn()

    def allow_pipelining(self):
        self.ask(1)
        self.wires[0].protocol.data_received(b"HTTP/1.1 204 No Content\r\nX-actcd-tickets: true\r\n\r\n")
        self.wires[0].written = b""
        self.answers.clear()


@pytest.mark.parametrize("size", [1, 7, len(RESPONSES)])
def test_responses_reach_their_requests_however_they_are_cut(loop, size):
    asker = Asker(loop)
    asker.allow_pipelining()
    asker.ask(5)
    [wire] = asker.wires
    assert wire.written == b"?????"
    for start in range(0, len(RESPONSES), size):
        wire.protocol.data_received(RESPONSES[start : start + size])
    found = [each and (each.status, each.body) for each in asker.answers]
    assert found == [(200, b"one"), (204, b""), (404, b"two"), (200, b""), None]


def test_etcd_gets_one_request_at_a_time_on_a_bounded_number_of_connections(loop):
    asker = Asker(loop)
    asker.ask(300)
    while waiting := [wire for wire in asker.wires if wire.written]:
        for wire in waiting:
            assert wire.written == b"?"
            wire.written = b""
            loop.turn(partial(wire.protocol.data_received, b"HTTP/1.1 204 No Content\r\n\r\n"))
    assert (len(asker.wires), len(asker.answers)) == (CONNECTIONS_MAX, 300)


def test_a_slow_response_delays_no_new_request_and_times_out(loop):
    asker = Asker(loop)
    asker.allow_pipelining()
    asker.ask(1)
    asker.ask(1, after_s=2 * SLOW_S)
    loop.turn(after_s=5.0 - SLOW_S)
    assert [wire.is_aborted for wire in asker.wires] == [True, False]
    assert asker.answers == [None]


def test_a_stream_stays_open_while_its_pieces_leave(loop):
    stream = loop.turn(lambda: OutgoingStream((), MessageEncoder(EntryEncoder()), lambda _: None))
    wire = Wire(stream)
    assert stream.send([Message(MessageType.PROPOSE, 2, 1, entries=(bare_entry(bytes(1 << 20)),))])
    for _ in range(5):
        loop.turn(stream.resume_writing)
        loop.turn(lambda: stream.send_heartbeat(5.0), after_s=4.0)
    assert not wire.is_aborted
    assert 1 << 19 < len(wire.written) < 1 << 20
    loop.turn(lambda: stream.send_heartbeat(5.0), after_s=2.0)
    assert wire.is_aborted
