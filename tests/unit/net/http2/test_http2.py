"""HTTP/2 connections: every rule of RFC 9113 that a peer can break, and protection against abuse."""

from __future__ import annotations

import gc
import socket
import weakref
from dataclasses import replace

import pytest

from actcd.net.http2 import flood_protection as guard
from actcd.net.http2 import frames
from actcd.net.http2.frame_handler import CONNECTION_WINDOW_BYTES
from actcd.net.http2.frames import END_HEADERS, END_STREAM, ErrorCode, frame
from actcd.net.http2.headers import encode_literal
from actcd.net.http2.lifecycle import RESET_IDS_MAX
from actcd.net.http2.stream import STREAM_WINDOW_BYTES
from actcd.net.http2.writer import TURN_BYTES_MAX
from actcd.net.lingering_close import LINGER_S
from actcd.net.rpc import Call, Limits, Status
from tests.support.linux import needs_linux
from tests.unit.net.harness import GRPC_HEADERS, Frame, FrameClient, World, data

PREFACE = frames.PREFACE
SETTINGS = frames.settings_frame({})
WINDOW_ROOM = frames.WINDOW_BYTES_MAX - frames.WINDOW_BYTES_DEFAULT


def uint32(number: int) -> bytes:
    return number.to_bytes(4, "big")


def test_greeting() -> None:
    """The server sends its SETTINGS first. They disable the dynamic table and open a large window."""
    client = FrameClient(greet=False)
    client.feed(PREFACE + SETTINGS)
    first, second, third = client.received()
    assert first.kind == frames.SETTINGS
    assert (frames.SETTINGS_HEADER_TABLE_SIZE, 0) in frames.parse_settings(first.payload)
    assert second == (frames.WINDOW_UPDATE, 0, 0, uint32(CONNECTION_WINDOW_BYTES - frames.WINDOW_BYTES_DEFAULT))
    assert third == (frames.SETTINGS, frames.ACK, 0, b"")


def test_bytes_may_come_one_by_one() -> None:
    """Reads may end anywhere: within the preface, a frame's header or its payload."""
    client = FrameClient(greet=False)
    for byte in PREFACE + SETTINGS + client.headers(1) + data(1, b"hello"):
        client.feed(bytes([byte]))
    body, fields = client.outcome(1)
    assert (body[5:], fields["grpc-status"]) == (b"hello", "0")


def test_an_ended_connection_is_freed_immediately() -> None:
    """Otherwise the garbage collector would free a thousand of them at once, and stall the loop for 50 ms."""
    client = FrameClient()
    client.feed(client.headers(1) + data(1, b"hello"))
    world, held = (
        client.world,
        weakref.ref(client.transport),
    )  # by the connection, because compiled objects have no weak references
    gc.disable()
    try:
        client.connection.connection_lost(None)
        del client
        world.loop.turn()
        assert held() is None
    finally:
        gc.enable()


@pytest.mark.parametrize("first", [b"GET / HTTP/1.1\r\n", b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n", b"\x00"])
def test_bad_preface(first: bytes) -> None:
    """A connection without the preface of section 3.4 is closed."""
    client = FrameClient(greet=False)
    client.feed(first)
    assert client.transport.sent_eof


def test_a_large_response_is_sent_in_several_turns() -> None:
    """A client that reads as fast as the server sends must not block the loop for the others."""
    client = FrameClient()
    room = 8 * TURN_BYTES_MAX
    client.feed(
        frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: room}),
        frames.window_update_frame(0, room),
        client.headers(1, path="Hold"),
        data(1, b""),
    )
    client.received()
    [(call, _)] = client.service.held
    message = bytes(4 * TURN_BYTES_MAX)
    before = len(client.transport.written)
    call.reply(message)
    sent_bytes = []
    while client.world.loop.soon:
        callbacks, client.world.loop.soon = client.world.loop.soon, []
        for callback in callbacks:
            callback()
        sent_bytes.append(len(client.transport.written) - before)
        before = len(client.transport.written)
    assert 3 < len(sent_bytes) < 10
    assert max(sent_bytes) < 1.5 * TURN_BYTES_MAX
    body, fields = client.outcome(1)
    assert body == b"\0" + uint32(len(message)) + message
    assert fields["grpc-status"] == "0"


def test_one_write_per_read() -> None:
    """All responses to one read are sent together. A system call for each would cost more than the response."""
    client = FrameClient()
    writes = client.transport.writes
    client.feed(*(client.headers(number) + data(number, b"x") for number in range(1, 41, 2)))
    assert client.transport.writes == writes + 1
    assert sum(1 for received in client.received() if received.kind == frames.DATA) == 20


def test_batch_end_comes_once_after_all_messages() -> None:
    """Services collect a batch and send it at its end, once per turn of the loop."""
    client = FrameClient()
    before = client.service.batches
    pieces = [client.headers(number, path="Hold") + data(number, b"x") for number in range(1, 21, 2)]
    client.connection.data_received(b"".join(pieces[:5]))
    client.connection.data_received(b"".join(pieces[5:]))
    assert (len(client.service.held), client.service.batches - before) == (10, 0)
    client.world.loop.turn()
    assert client.service.batches - before == 1


@pytest.mark.parametrize("path", ["Echo", "Raise", "Hold"])
def test_every_batch_of_calls_has_an_end(contained, path: str) -> None:
    """Services rely on it instead of scheduling a turn of their own, so without an end they would hang."""
    client = FrameClient()
    commons, before = client.world.commons, client.service.batches
    seen: list[bool] = []
    unary = dict(commons.routes.unary)
    method = unary[f"/test.Echo/{path}"]

    def looking(call: Call, message: bytes) -> None:
        seen.append(commons.delivering)
        method(call, message)

    unary[f"/test.Echo/{path}"] = looking
    commons.routes = replace(commons.routes, unary=unary)
    client.connection.data_received(client.headers(1, path=path) + data(1, b"x"))
    assert (seen, commons.delivering) == ([True], False)
    client.world.loop.turn()
    assert client.service.batches - before == 1


CONNECTION_FAULTS: dict[str, tuple[bytes, ErrorCode]] = {
    "DATA on stream 0": (frame(frames.DATA, 0, 0, b"x"), ErrorCode.PROTOCOL_ERROR),
    "HEADERS on stream 0": (frame(frames.HEADERS, END_HEADERS, 0, b"\x82"), ErrorCode.PROTOCOL_ERROR),
    "HEADERS on an even stream": (frame(frames.HEADERS, END_HEADERS, 2, b"\x82"), ErrorCode.PROTOCOL_ERROR),
    "HEADERS that do not decode": (frame(frames.HEADERS, END_HEADERS, 5, b"\xff"), ErrorCode.COMPRESSION_ERROR),
    "padding larger than HEADERS": (
        frame(frames.HEADERS, END_HEADERS | frames.PADDED, 5, b"\x09\x82"),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "padding larger than DATA": (frame(frames.DATA, frames.PADDED, 3, b"\x02x"), ErrorCode.PROTOCOL_ERROR),
    "DATA without its padding length": (frame(frames.DATA, frames.PADDED, 3, b""), ErrorCode.FRAME_SIZE_ERROR),
    "PRIORITY on stream 0": (frame(frames.PRIORITY, 0, 0, bytes(5)), ErrorCode.PROTOCOL_ERROR),
    "RST_STREAM on stream 0": (frame(frames.RST_STREAM, 0, 0, bytes(4)), ErrorCode.PROTOCOL_ERROR),
    "RST_STREAM of a wrong length": (frame(frames.RST_STREAM, 0, 3, bytes(3)), ErrorCode.FRAME_SIZE_ERROR),
    "SETTINGS on a stream": (frame(frames.SETTINGS, 0, 1, b""), ErrorCode.PROTOCOL_ERROR),
    "SETTINGS of a wrong length": (frame(frames.SETTINGS, 0, 0, bytes(5)), ErrorCode.FRAME_SIZE_ERROR),
    "SETTINGS acknowledgement with payload": (
        frame(frames.SETTINGS, frames.ACK, 0, bytes(6)),
        ErrorCode.FRAME_SIZE_ERROR,
    ),
    "INITIAL_WINDOW_SIZE 2^31": (frames.settings_frame({4: 1 << 31}), ErrorCode.FLOW_CONTROL_ERROR),
    "ENABLE_PUSH 2": (frames.settings_frame({2: 2}), ErrorCode.PROTOCOL_ERROR),
    "MAX_FRAME_SIZE too small": (frames.settings_frame({5: 16_383}), ErrorCode.PROTOCOL_ERROR),
    "MAX_FRAME_SIZE too large": (frames.settings_frame({5: 1 << 24}), ErrorCode.PROTOCOL_ERROR),
    # The response to the first call has used 6 bytes.
    "connection window overflow": (frames.window_update_frame(0, WINDOW_ROOM + 7), ErrorCode.FLOW_CONTROL_ERROR),
    "table size after a field": (frame(frames.HEADERS, END_HEADERS, 5, b"\x82\x20"), ErrorCode.COMPRESSION_ERROR),
    "PUSH_PROMISE": (frame(frames.PUSH_PROMISE, 0, 1, bytes(4)), ErrorCode.PROTOCOL_ERROR),
    "PING on a stream": (frame(frames.PING, 0, 1, bytes(8)), ErrorCode.PROTOCOL_ERROR),
    "PING of a wrong length": (frame(frames.PING, 0, 0, bytes(7)), ErrorCode.FRAME_SIZE_ERROR),
    "GOAWAY on a stream": (frame(frames.GOAWAY, 0, 1, bytes(8)), ErrorCode.PROTOCOL_ERROR),
    "GOAWAY too short": (frame(frames.GOAWAY, 0, 0, bytes(7)), ErrorCode.FRAME_SIZE_ERROR),
    "WINDOW_UPDATE of a wrong length": (frame(frames.WINDOW_UPDATE, 0, 0, bytes(3)), ErrorCode.FRAME_SIZE_ERROR),
    "WINDOW_UPDATE with an increment of 0": (frame(frames.WINDOW_UPDATE, 0, 0, bytes(4)), ErrorCode.PROTOCOL_ERROR),
    "CONTINUATION without HEADERS": (frame(frames.CONTINUATION, END_HEADERS, 3, b""), ErrorCode.PROTOCOL_ERROR),
    "block interrupted": (
        frame(frames.HEADERS, 0, 5, b"\x82") + frame(frames.PING, 0, 0, bytes(8)),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "block interrupted by HEADERS": (
        frame(frames.HEADERS, 0, 5, b"\x82") + frame(frames.HEADERS, END_HEADERS, 7, b"\x82"),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "block interrupted by DATA": (frame(frames.HEADERS, 0, 5, b"\x82") + data(3, b""), ErrorCode.PROTOCOL_ERROR),
    "block continued on another stream": (
        frame(frames.HEADERS, 0, 5, b"\x82") + frame(frames.CONTINUATION, END_HEADERS, 7, b""),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "frame larger than MAX_FRAME_SIZE": (frame(frames.DATA, 0, 3, bytes(16_385)), ErrorCode.FRAME_SIZE_ERROR),
    "unknown frame larger than MAX_FRAME_SIZE": (frame(99, 0, 3, bytes(16_385)), ErrorCode.FRAME_SIZE_ERROR),
}


@pytest.mark.parametrize("name", CONNECTION_FAULTS)
def test_connection_faults(name: str) -> None:
    """A connection error leads to GOAWAY, after the pending responses. Then the connection ends."""
    piece, code = CONNECTION_FAULTS[name]
    client = FrameClient()
    client.feed(client.headers(1), data(1, b"x"), client.headers(3, path="Hold"), piece)
    received = client.received()
    assert client.outcome(1, received)[1]["grpc-status"] == "0"
    assert received[-1].kind == frames.GOAWAY
    assert int.from_bytes(received[-1].payload[4:8], "big") == code
    assert client.transport.sent_eof
    client.feed(client.headers(9), data(9, b"x"))
    assert client.received() == []
    client.world.loop.advance(LINGER_S + 0.1)
    assert client.transport.aborted


TOLERATED = {
    "DATA on an idle stream": frame(frames.DATA, 0, 5, b"x"),
    "RST_STREAM on an idle stream": frame(frames.RST_STREAM, 0, 5, bytes(4)),
    "WINDOW_UPDATE on an idle stream": frame(frames.WINDOW_UPDATE, 0, 5, uint32(1)),
    "ENABLE_PUSH 1": frames.settings_frame({2: 1}),
    "the smallest MAX_FRAME_SIZE": frames.settings_frame({5: 16_384}),
    "the largest MAX_FRAME_SIZE": frames.settings_frame({5: (1 << 24) - 1}),
    "the largest window of the connection": frames.window_update_frame(0, WINDOW_ROOM),
    "the largest window of a stream": frames.window_update_frame(1, WINDOW_ROOM),
    "overflow by SETTINGS": frames.window_update_frame(1, 9) + frames.settings_frame({4: frames.WINDOW_BYTES_MAX}),
}


@pytest.mark.parametrize("name", TOLERATED)
def test_frames_that_grpc_go_tolerates_disturb_no_call(name):
    client = FrameClient()
    client.feed(client.headers(1), TOLERATED[name], data(1, b"hello"))
    body, fields = client.outcome(1)
    assert (body[5:], fields["grpc-status"], client.transport.sent_eof) == (b"hello", "0", False)


@pytest.mark.parametrize("name", [name for name in TOLERATED if "idle" in name])
def test_a_flood_of_frames_on_idle_streams_ends_the_connection(name):
    client = FrameClient()
    client.feed(TOLERATED[name] * 2 * guard.TOKENS_MAX)
    assert client.goaway()[0] == ErrorCode.ENHANCE_YOUR_CALM


@pytest.mark.parametrize("field", [("a", " x "), ("transfer-encoding", "chunked"), ("te", "gzip"), ("keep-alive", "5")])
def test_fields_that_grpc_go_tolerates_are_accepted(field):
    client = FrameClient()
    client.feed(client.headers(1, field), data(1, b"x"))
    assert client.outcome(1)[1]["grpc-status"] == "0"


def test_a_cached_block_fills_the_table_after_that_has_grown():
    client = FrameClient()
    request = b"".join(encode_literal(name.encode(), value.encode()) for name, value in dict(GRPC_HEADERS).items())
    adding, growing, referring = request + b"\x40\x01a\x011", b"\x3f\xe1\x1f" + request, request + b"\xbe"
    for number, block in enumerate((b"\x20" + request, adding, growing, adding, referring)):
        client.feed(frame(frames.HEADERS, END_HEADERS, 2 * number + 1, block), data(2 * number + 1, b"x"))
        assert client.outcome(2 * number + 1)[1]["grpc-status"] == "0"


@pytest.mark.parametrize(("sizes", "is_confirmed"), [([4096], False), ([4095], True), ([0, 4096], True)])
def test_a_smaller_table_is_confirmed_in_the_next_block(sizes, is_confirmed):
    client = FrameClient()
    client.feed(frame(frames.SETTINGS, 0, 0, b"".join(b"\0\1" + uint32(size) for size in sizes)))
    client.feed(client.headers(1), data(1, b"x"))
    blocks = [each.payload for each in client.received() if each.kind == frames.HEADERS]
    assert [block[0] == 0x20 for block in blocks] == [is_confirmed, False]


def test_first_frame_must_be_settings() -> None:
    """Section 3.4."""
    client = FrameClient(greet=False)
    client.feed(PREFACE, frame(frames.PING, 0, 0, bytes(8)))
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.PROTOCOL_ERROR


STREAM_FAULTS: dict[str, tuple[list[bytes], ErrorCode]] = {
    "PRIORITY of a wrong length": ([frame(frames.PRIORITY, 0, 1, bytes(4))], ErrorCode.FRAME_SIZE_ERROR),
    "WINDOW_UPDATE with an increment of 0": ([frame(frames.WINDOW_UPDATE, 0, 1, bytes(4))], ErrorCode.PROTOCOL_ERROR),
    "window overflow": ([frames.window_update_frame(1, WINDOW_ROOM + 1)], ErrorCode.FLOW_CONTROL_ERROR),
    "DATA after END_STREAM": ([data(1, b""), data(1, b"")], ErrorCode.STREAM_CLOSED),
    "HEADERS after END_STREAM": (
        [data(1, b""), frame(frames.HEADERS, END_HEADERS | END_STREAM, 1, b"")],
        ErrorCode.STREAM_CLOSED,
    ),
    "trailers without the end": ([frame(frames.HEADERS, END_HEADERS, 1, b"")], ErrorCode.PROTOCOL_ERROR),
    "pseudo field in trailers": (
        [frame(frames.HEADERS, END_HEADERS | END_STREAM, 1, b"\x82")],
        ErrorCode.PROTOCOL_ERROR,
    ),
}


@pytest.mark.parametrize("name", STREAM_FAULTS)
def test_stream_faults(name: str) -> None:
    """A stream error resets the stream and ends its call. The others continue."""
    pieces, code = STREAM_FAULTS[name]
    client = FrameClient()
    client.feed(client.headers(1, path="Stream"), *pieces)
    assert client.reset_code(1) == code
    assert isinstance(client.service.streams[0].told[-1], Status)
    client.feed(client.headers(3), data(3, b"x"))
    assert client.outcome(3)[1]["grpc-status"] == "0"


MALFORMED: dict[str, list[tuple[str, str]]] = {
    "upper case": [("Token", "x")],
    "space in a name": [("a b", "x")],
    "empty name": [("", "x")],
    "line feed in a value": [("a", "x\ny")],
    "connection": [("connection", "close")],
    "unknown pseudo field": [(":other", "x")],
    "pseudo field of a response": [(":status", "200")],
    "empty path": [(":path", "")],
    "CONNECT": [(":method", "CONNECT")],
    "content-length that is none": [("content-length", "-1")],
}


@pytest.mark.parametrize("name", MALFORMED)
def test_malformed_requests(name: str) -> None:
    """Section 8.1.1: a malformed request is a stream error of type PROTOCOL_ERROR."""
    client = FrameClient()
    client.feed(client.headers(1, *MALFORMED[name]))
    assert client.reset_code(1) == ErrorCode.PROTOCOL_ERROR
    client.feed(client.headers(3), data(3, b"x"))
    assert client.outcome(3)[1]["grpc-status"] == "0"


@pytest.mark.parametrize(
    "fields",
    [
        [(":method", "POST"), (":scheme", "http"), ("a", "b")],
        [(":method", "POST"), (":scheme", "http"), ("a", "b"), (":path", "/")],
        [(":method", "POST"), (":method", "POST"), (":scheme", "http"), (":path", "/")],
        [(":method", "POST"), (":scheme", "http"), (":path", "/"), ("host", "a"), ("host", "b")],
        [(":method", "POST"), (":scheme", "http"), (":path", "/"), ("content-length", "1"), ("content-length", "2")],
        [],
    ],
)
def test_pseudo_fields_missing_repeated_or_late(fields: list[tuple[str, str]]) -> None:
    """Section 8.3."""
    client = FrameClient()
    client.feed(frame(frames.HEADERS, END_HEADERS, 1, client.encoder.encode(fields)))
    assert client.reset_code(1) == ErrorCode.PROTOCOL_ERROR


def test_stream_ids() -> None:
    """A closed stream stays closed (5.1). A skipped one cannot be opened later (5.1.1)."""
    reused = FrameClient()
    reused.feed(reused.headers(1), data(1, b""), reused.headers(1))
    goaway = reused.goaway()
    assert goaway is not None
    assert goaway[:2] == (ErrorCode.STREAM_CLOSED, 1)
    skipped = FrameClient()
    skipped.feed(skipped.headers(5), data(5, b""), skipped.headers(3))
    goaway = skipped.goaway()
    assert goaway is not None
    assert goaway[:2] == (ErrorCode.PROTOCOL_ERROR, 5)


def test_late_frames_of_a_stream_that_we_reset_are_ignored() -> None:
    """The client may have sent them before it received the RST_STREAM (section 5.1)."""
    client = FrameClient()
    client.feed(client.headers(1, ("connection", "close")), data(1, b"x", end=False), client.headers(1, flags=5))
    kinds = [received.kind for received in client.received()]
    assert kinds == [frames.RST_STREAM]
    client.feed(frame(frames.RST_STREAM, 0, 1, bytes(4)), frame(frames.WINDOW_UPDATE, 0, 1, uint32(5)))
    assert client.received() == []


def test_padding_priority_and_reserved_bits() -> None:
    """Parts of frames without a meaning for the server are skipped, wherever they are valid."""
    client = FrameClient()
    block = client.headers(1)[9:]
    padded = b"\x03" + bytes(5) + block + b"\0\0\0"
    flags = END_HEADERS | frames.PADDED | frames.PRIORITIZED
    message = b"\x02\0\0\0\0\x01x\0\0"
    client.feed(
        frame(frames.PRIORITY, 0, 7, bytes(5)),
        frame(0x42, 0xFF, 9, b"unknown"),
        frame(frames.HEADERS, flags, 1 | 1 << 31, padded),
        frame(frames.DATA, frames.PADDED | END_STREAM, 1 | 1 << 31, message),
    )
    assert client.outcome(1)[0][5:] == b"x"


def test_continuation() -> None:
    """A block may be split anywhere, even into empty pieces. END_STREAM belongs to the HEADERS frame."""
    client = FrameClient()
    block = client.headers(1)[9:]
    pieces = [block[:1], b"", block[1:7], block[7:]]
    client.feed(frame(frames.HEADERS, END_STREAM, 1, pieces[0]))
    for piece in pieces[1:-1]:
        client.feed(frame(frames.CONTINUATION, 0, 1, piece))
    client.feed(frame(frames.CONTINUATION, END_HEADERS, 1, pieces[-1]))
    assert client.outcome(1)[1]["grpc-status"] == "13"  # it ended without a message


def test_a_client_may_use_the_table_before_it_receives_our_settings() -> None:
    """Blocks sent before the client receives our SETTINGS use the dynamic table.

    They must be decoded correctly, cached or not.
    """
    client = FrameClient(obedient=False)
    for number in range(1, 41, 2):
        changes = [("grpc-timeout", f"{number}S")] if number % 3 else []
        client.feed(client.headers(number, *changes, path="Hold"), data(number, b"%d" % number))
    assert [message for _, message in client.service.held] == [b"%d" % number for number in range(1, 41, 2)]
    deadlines = [call.deadline_s for call, _ in client.service.held]
    assert deadlines == [client.world.loop.now_s + number if number % 3 else None for number in range(1, 41, 2)]


def test_content_length_must_agree() -> None:
    """Section 8.1.1, on the fast path and beside it."""
    client = FrameClient()
    for stream_id, length, pieces in (
        (1, "7", [data(1, b"x")]),
        (3, "7", [data(3, b"x")]),
        (5, "5", [data(5, b"x")]),
        (7, "7", [data(7, b"x", end=False), frame(frames.DATA, END_STREAM, 7, b"")]),
    ):
        client.feed(client.headers(stream_id, ("content-length", length)), *pieces)
        assert client.reset_code(stream_id) == ErrorCode.PROTOCOL_ERROR
    client.feed(client.headers(9, ("content-length", "6")), data(9, b"x"))
    assert client.outcome(9)[1]["grpc-status"] == "0"


def test_answers_wait_for_the_windows() -> None:
    """Responses stay within both windows and MAX_FRAME_SIZE, and continue when the windows open."""
    client = FrameClient()
    client.feed(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 10}))
    client.feed(client.headers(1), *_in_pieces(1, bytes(40_000)))
    sent = [received for received in client.received() if received.kind == frames.DATA]
    assert [len(received.payload) for received in sent] == [10]
    client.feed(frames.window_update_frame(1, 5))
    assert [len(received.payload) for received in client.received()] == [5]
    client.feed(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 100_000}))
    received = client.received()
    sizes = [len(answer.payload) for answer in received if answer.kind == frames.DATA]
    assert sum(sizes) == 40_005 - 15
    assert max(sizes) <= frames.PAYLOAD_BYTES_DEFAULT
    assert received[-1].flags & END_STREAM


def test_settings_may_make_windows_negative() -> None:
    """Section 6.9.2: a smaller INITIAL_WINDOW_SIZE also reduces open windows, which may become negative."""
    client = FrameClient()
    client.feed(client.headers(1, path="Stream"))
    stream = client.service.streams[0].stream
    stream.send(bytes(995))
    client.feed(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 0}))
    client.received()
    stream.send(bytes(15))
    client.feed(frames.window_update_frame(1, 1000))
    assert client.received() == []
    assert stream.unsent_bytes == 20
    client.feed(frames.window_update_frame(1, 7))
    assert [len(received.payload) for received in client.received()] == [7]
    client.feed(frames.window_update_frame(1, 50))
    assert [len(received.payload) for received in client.received()] == [13]
    assert client.service.streams[0].told == ["drained"]


def test_connection_window_is_shared_fairly() -> None:
    """Streams that wait for the connection's window take turns, one frame each."""
    client = FrameClient()
    client.feed(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 1 << 30}))
    for stream_id in (1, 3, 5):
        client.feed(client.headers(stream_id, path="Stream"))
        client.service.streams[-1].stream.send(bytes(200_000))
    client.world.loop.turn()
    client.received()
    client.feed(frames.window_update_frame(0, 9 * frames.PAYLOAD_BYTES_DEFAULT))
    sent: dict[int, int] = {}
    for received in client.received():
        sent[received.stream_id] = sent.get(received.stream_id, 0) + len(received.payload)
    assert len(sent) == 3
    assert max(sent.values()) - min(sent.values()) <= frames.PAYLOAD_BYTES_DEFAULT


def test_large_frames_if_the_client_takes_them() -> None:
    """With the client's larger MAX_FRAME_SIZE, a large response needs few frames. None exceeds one write."""
    client = FrameClient()
    client.feed(frames.settings_frame({4: 1 << 30, 5: 1 << 20}), frames.window_update_frame(0, 1 << 30))
    client.received()
    client.feed(client.headers(1), *_in_pieces(1, bytes(500_000)))
    sizes = [len(received.payload) for received in client.received() if received.kind == frames.DATA]
    assert sizes == [1 << 18, 500_005 - (1 << 18)]


def _in_pieces(stream_id: int, message: bytes) -> list[bytes]:
    body = b"\0" + uint32(len(message)) + message
    pieces = [body[start : start + 16_384] for start in range(0, len(body), 16_384)]
    ended = [frame(frames.DATA, 0, stream_id, piece) for piece in pieces[:-1]]
    return [*ended, frame(frames.DATA, END_STREAM, stream_id, pieces[-1])]


def test_receive_windows_are_opened_again() -> None:
    """A client that respects the windows can send forever. The connection's window also covers closed streams."""
    client = FrameClient()
    window = CONNECTION_WINDOW_BYTES
    streams = {}
    for number in range(40):
        stream_id = 2 * number + 1
        pieces = [client.headers(stream_id), *_in_pieces(stream_id, bytes(1_500_000))]
        streams[stream_id] = STREAM_WINDOW_BYTES
        for piece in pieces:
            if piece[3] == frames.DATA:
                window -= len(piece) - 9
                streams[stream_id] -= len(piece) - 9
            assert window >= 0
            assert streams[stream_id] >= 0
            client.feed(piece)
            for received in client.received():
                if received.kind == frames.WINDOW_UPDATE and received.stream_id == 0:
                    window += frames.parse_uint31(received.payload)
                elif received.kind == frames.WINDOW_UPDATE:
                    streams[received.stream_id] += frames.parse_uint31(received.payload)
    assert window > 0


def test_client_that_exceeds_the_stream_window() -> None:
    """Section 6.9.1: this is a stream error if the handler does not read."""
    client = FrameClient()
    client.feed(client.headers(1, path="Stream"))
    client.service.streams[0].stream.pause_reading()
    for _ in range(STREAM_WINDOW_BYTES // 16_384):
        client.feed(frame(frames.DATA, 0, 1, bytes(16_384)))
    assert client.received() == []
    client.feed(frame(frames.DATA, 0, 1, b"x"))
    assert client.reset_code(1) == ErrorCode.FLOW_CONTROL_ERROR


def test_concurrent_streams_limit() -> None:
    """Above SETTINGS_MAX_CONCURRENT_STREAMS, a stream is refused, and the client may retry elsewhere."""
    client = FrameClient(limits=Limits(concurrent_streams_max=2))
    for stream_id in (1, 3, 5):
        client.feed(client.headers(stream_id, path="Hold"), data(stream_id, b"x"))
    assert client.reset_code(5) == ErrorCode.REFUSED_STREAM
    client.service.held[0][0].reply(b"")
    client.feed(client.headers(7), data(7, b"x"))
    assert client.outcome(7)[1]["grpc-status"] == "0"


def test_rapid_reset() -> None:
    """CVE-2023-44487: a client that opens and resets streams without end loses its connection."""
    client = FrameClient()
    for number in range(2 * guard.TOKENS_MAX):
        stream_id = 2 * number + 1
        client.feed(client.headers(stream_id, path="Hold"), data(stream_id, b""), frames.reset_frame(stream_id, 8))
        if client.transport.sent_eof:
            break
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.ENHANCE_YOUR_CALM
    assert guard.TOKENS_MAX - 100 < number <= guard.TOKENS_MAX
    assert all(call.done for call, _ in client.service.held)


def test_mass_cancel_is_no_attack() -> None:
    """A client may cancel thousands of calls at once from time to time."""
    client = FrameClient()
    next_id = 1
    for _ in range(3):
        for stream_id in range(next_id, next_id + 6000, 2):
            client.feed(client.headers(stream_id, path="Hold"), data(stream_id, b""))
        for stream_id in range(next_id, next_id + 6000, 2):
            client.feed(frames.reset_frame(stream_id, 8))
        next_id += 6000
        client.world.loop.advance(30)
    assert client.goaway() is None


FLOODS: dict[str, bytes] = {
    "SETTINGS": SETTINGS,
    "SETTINGS acknowledgements": frames.SETTINGS_ACK,
    "PRIORITY": frame(frames.PRIORITY, 0, 1, bytes(5)),
    "empty DATA": frame(frames.DATA, 0, 1, b""),
    "padding alone": frame(frames.DATA, frames.PADDED, 1, b"\x03\0\0\0"),
    "PING acknowledgements": frame(frames.PING, frames.ACK, 0, bytes(8)),
    "GOAWAY": frames.goaway_frame(0, 0, ""),
    "unknown frames": frame(0x55, 0, 0, b""),
    "DATA on a closed stream": frame(frames.DATA, 0, 3, b"x"),
}


@pytest.mark.parametrize("name", FLOODS)
def test_floods(name: str) -> None:
    """Frames that cost the server time without a purpose are tolerated only in small numbers."""
    client = FrameClient()
    client.feed(client.headers(1, path="Stream"), client.headers(3), data(3, b""))
    for _ in range(guard.TOKENS_MAX // 100 + 2):
        client.feed(FLOODS[name] * 100)
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] in {ErrorCode.ENHANCE_YOUR_CALM, ErrorCode.FLOW_CONTROL_ERROR}


def test_settings_cost_more_with_many_streams() -> None:
    """Each change of the window affects all streams. With thousands of them, a few dozen changes are too many."""
    client = FrameClient()
    count = 4000
    client.feed(*(client.headers(2 * number + 1, path="Stream") for number in range(count)))
    change = frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 1})
    allowed = guard.TOKENS_MAX // (guard.SETTINGS_COST + count // guard.STREAMS_PER_SETTINGS_COST)
    client.feed(change * (allowed - 1))
    assert client.goaway() is None
    client.feed(change * 2)
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.ENHANCE_YOUR_CALM


def test_continuation_flood() -> None:
    """A block without end is cut off at twice the limit of the header list."""
    client = FrameClient()
    client.feed(frame(frames.HEADERS, 0, 1, b""))
    for _ in range(2 * Limits().header_list_bytes_max // 16_000 + 1):
        client.feed(frame(frames.CONTINUATION, 0, 1, bytes(16_000)))
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.ENHANCE_YOUR_CALM


def test_header_bomb() -> None:
    """A small block that decodes to a list above the limit gets 431. The connection continues."""
    client = FrameClient(obedient=False)
    bomb = b"\x40\x01a\x7f\xa1\x1e" + b"x" * 4000 + b"\xbe" * 20
    client.feed(frame(frames.HEADERS, END_HEADERS | END_STREAM, 1, bomb))
    assert client.outcome(1)[1] == {":status": "431"}
    client.feed(client.headers(3), data(3, b"x"))
    assert client.outcome(3)[1]["grpc-status"] == "0"


def test_oversized_headers_without_end() -> None:
    """Reading them is expensive, so a client that keeps sending them loses its connection."""
    client = FrameClient()
    large = encode_literal(b"a", b"b" * 16_000) * 4 + encode_literal(b"a", b"b" * 2000)
    first, rest = large[:16_000], [large[at : at + 16_000] for at in range(16_000, len(large), 16_000)]
    allowed = (guard.TOKENS_MAX - guard.SETTINGS_COST - 1) // (guard.OVERSIZED_COST + len(rest))

    def request(number: int) -> list[bytes]:
        more = [frame(frames.CONTINUATION, 0, 2 * number + 1, piece) for piece in rest[:-1]]
        last = frame(frames.CONTINUATION, END_HEADERS, 2 * number + 1, rest[-1])
        return [frame(frames.HEADERS, END_STREAM, 2 * number + 1, first), *more, last]

    for number in range(allowed):
        client.feed(*request(number))
    assert client.goaway() is None
    client.feed(*request(allowed))
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.ENHANCE_YOUR_CALM


def test_provoked_resets_count_as_the_clients() -> None:
    """CVE-2025-8671: provoking the server's resets without end has the same consequence as sending resets."""
    client = FrameClient()
    nothing = frame(frames.WINDOW_UPDATE, 0, 1, bytes(4))
    for number in range(guard.TOKENS_MAX // 100 + 1):
        ids = range(200 * number + 1, 200 * (number + 1), 2)
        client.feed(*(client.headers(each) + nothing[:5] + each.to_bytes(4, "big") + nothing[9:] for each in ids))
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.ENHANCE_YOUR_CALM


def test_slow_header_block() -> None:
    """The rest of a header block must arrive in time, because the connection can do nothing else until then."""
    client = FrameClient()
    client.feed(frame(frames.HEADERS, 0, 1, b"\x82"))
    client.world.loop.advance(Limits().header_timeout_s + 0.1)
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[0] == ErrorCode.ENHANCE_YOUR_CALM


def test_client_that_never_greets() -> None:
    """Without SETTINGS the connection ends after the header timeout. With them it may stay idle."""
    silent = FrameClient(greet=False)
    silent.feed(PREFACE)
    silent.world.loop.advance(Limits().header_timeout_s + 0.1)
    assert silent.transport.aborted
    assert not _aborted_within(FrameClient(), 3600)


def _aborted_within(client: FrameClient, seconds: float) -> bool:
    client.world.loop.advance(seconds)
    return client.transport.aborted


def test_slow_reader_is_not_read() -> None:
    """While the socket is full, no request is read, and responses wait in their streams."""
    client = FrameClient()
    client.feed(client.headers(1, path="Hold"), data(1, b""))
    client.connection.pause_writing()
    assert not client.transport.is_reading()
    client.service.held[0][0].reply(b"late")
    client.world.loop.turn()
    assert client.outcome(1)[0] == b""
    client.connection.resume_writing()
    assert client.transport.is_reading()
    assert client.outcome(1)[0][5:] == b"late"


def ping(payload: bytes = b"12345678") -> bytes:
    return frame(frames.PING, 0, 0, payload)


def test_ping_is_answered() -> None:
    """The response has the same payload."""
    client = FrameClient()
    client.feed(ping())
    assert client.received() == [Frame(frames.PING, frames.ACK, 0, b"12345678")]


def test_ping_strikes_with_streams() -> None:
    """As in grpc-go, pings closer than the minimum are strikes. Two are allowed, and the third ends the connection."""
    client = FrameClient()
    client.feed(client.headers(1, path="Hold"))
    client.feed(ping())
    for _ in range(5):
        client.world.loop.advance(Limits().keepalive_min_time_s + 0.1)
        client.feed(ping())
    assert client.goaway() is None
    client.feed(ping())
    client.feed(ping())
    assert client.goaway() is None
    client.feed(ping())
    assert client.goaway() == (ErrorCode.ENHANCE_YOUR_CALM, 1, "too_many_pings")


def test_ping_strikes_without_streams() -> None:
    """Without streams, pings must be two hours apart."""
    client = FrameClient()
    for _ in range(3):
        client.feed(ping())
        client.world.loop.advance(60)
    assert client.goaway() is None
    client.feed(ping())
    goaway = client.goaway()
    assert goaway is not None
    assert goaway[2] == "too_many_pings"


def test_responses_reset_the_count_of_pings() -> None:
    """Clients that measure bandwidth send pings with their data. Each response resets the count."""
    client = FrameClient()
    for number in range(50):
        client.feed(client.headers(2 * number + 1), data(2 * number + 1, b""), ping(), ping(), ping())
    assert client.goaway() is None


def test_keepalive() -> None:
    """A silent connection gets a ping, and is cut without a response."""
    limits = Limits(keepalive_interval_s=100, keepalive_timeout_s=20)
    client = FrameClient(limits=limits)
    client.world.loop.advance(99)
    assert client.received() == []
    client.world.loop.advance(2)
    (sent,) = client.received()
    assert (sent.kind, sent.flags) == (frames.PING, 0)
    client.feed(frame(frames.PING, frames.ACK, 0, sent.payload))
    assert not _aborted_within(client, 99)
    assert _aborted_within(client, 2 + 20.1)


def test_drain() -> None:
    """As in grpc-go, two GOAWAYs with a ping between them: streams in flight are served, later ones are not."""
    client = FrameClient()
    client.feed(client.headers(1, path="Hold"), data(1, b""))
    client.received()
    client.connection.drain()
    client.world.loop.turn()
    first, sent_ping = client.received()
    assert first.payload[:4] == uint32(frames.STREAM_ID_MAX)
    client.feed(client.headers(3), data(3, b"on its way"), frame(frames.PING, frames.ACK, 0, sent_ping.payload))
    received = client.received()
    assert client.outcome(3, received)[1]["grpc-status"] == "0"
    assert received[-1].payload == uint32(3) + uint32(0)
    client.feed(client.headers(5), data(5, b"too late"))
    assert client.received() == []
    assert not client.transport.sent_eof
    client.service.held[0][0].reply(b"done")
    client.world.loop.turn()
    assert client.outcome(1)[0][5:] == b"done"
    assert client.transport.sent_eof


def test_drain_without_streams_closes_at_once() -> None:
    """No stream is in flight after the response to the ping."""
    client = FrameClient()
    client.connection.drain()
    client.world.loop.turn()
    sent_ping = client.received()[-1]
    client.feed(frame(frames.PING, frames.ACK, 0, sent_ping.payload))
    assert client.transport.sent_eof


@pytest.mark.parametrize("path", ["Echo", "Hold"])
def test_a_drain_waits_for_calls_but_only_briefly_for_the_answer_to_its_ping(path) -> None:
    client = FrameClient()
    client.feed(client.headers(1, path=path), data(1, b""))
    client.connection.drain()
    client.world.loop.advance(1.5)
    client.world.loop.turn()
    assert client.received()[-1].payload == uint32(1) + uint32(0)
    assert client.transport.sent_eof == (path == "Echo")


@needs_linux
@pytest.mark.parametrize("is_slow", [False, True])
def test_a_drain_waits_for_its_ping_while_the_kernel_is_sending(is_slow) -> None:
    client = FrameClient()
    with socket.create_server(("127.0.0.1", 0)) as port, socket.create_connection(port.getsockname()) as link:
        client.transport.get_extra_info = {"socket": link, "peername": link.getpeername()}.get
        if is_slow:
            link.send(bytes(8 << 20), socket.MSG_DONTWAIT)
        client.connection.drain()
        client.world.loop.advance(1.5)
        assert client.transport.sent_eof != is_slow
    client.world.loop.advance(1.5)
    assert client.transport.sent_eof


def test_nothing_is_sent_after_the_end() -> None:
    """The last response of a drain closes the connection during a read. The rest of that read is ignored."""
    client = FrameClient()
    client.feed(client.headers(1))
    client.connection.drain()
    client.world.loop.turn()
    sent_ping = client.received()[-1]
    client.feed(frame(frames.PING, frames.ACK, 0, sent_ping.payload))
    client.feed(data(1, b"x"), client.headers(3, ("te", "gzip")), ping(), frame(frames.DATA, 0, 9, b""))
    received = client.received()
    assert client.outcome(1, received)[1]["grpc-status"] == "0"
    assert {answer.stream_id for answer in received if answer.kind != frames.GOAWAY} == {1}
    assert client.transport.sent_eof


def test_lost_connection_ends_every_call() -> None:
    """Services are notified that their client is gone. Later responses have no effect."""
    world = World()
    client = FrameClient(world)
    client.feed(client.headers(1, path="Hold"), data(1, b""), client.headers(3, path="Stream"))
    client.connection.connection_lost(ConnectionResetError())
    world.loop.turn()
    call, _ = client.service.held[0]
    assert call.done
    call.reply(b"")
    stream = client.service.streams[0]
    stream.stream.send(b"")
    stream.stream.finish()
    world.loop.turn()
    assert [type(told) for told in stream.told] == [Status]
    assert not world.commons.connections
    assert client.outcome(1)[1] == {}


def test_reset_memory_is_bounded() -> None:
    """The ids of streams that were reset by the server are remembered up to a limit."""
    client = FrameClient()
    for number in range(RESET_IDS_MAX + 50):
        client.feed(client.headers(2 * number + 1, path="Nope"))
    assert len(client.connection.reset_ids) == RESET_IDS_MAX
