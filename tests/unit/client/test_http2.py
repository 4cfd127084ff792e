"""The client's side of HTTP/2, with data in arbitrary pieces and rare behaviour of servers."""

import gzip

import pytest
from hpack import Encoder

from actcd.client import http2
from actcd.client.http2 import LIMITS, Call, Connection
from actcd.client.outcome import RESOURCE_EXHAUSTED, MismatchError, Outcome, WireError
from actcd.net.http2 import frames
from tests.unit.client.server_frames import data, greeted, message


def headers(call: Call, *fields: tuple[str, str], last: bool = False) -> bytes:
    """A HEADERS frame, with Huffman's code and no table."""
    encoder = Encoder()
    encoder.header_table_size = 0
    block = encoder.encode(fields)
    return frames.header_frames(frames.END_STREAM if last else 0, call.id, block)


def test_messages_are_assembled_from_any_pieces() -> None:
    """Messages arrive byte by byte, two in a frame, in several frames, and compressed."""
    connection = greeted()
    call = connection.start(b"", b"request", last=True)
    zipped = gzip.compress(b"third")
    sent = (
        headers(call, (":status", "200"), ("content-type", "application/grpc"))
        + data(call, message(b"first") + message(b"second")[:3])
        + data(call, message(b"second")[3:])
        + data(call, message(zipped, compressed=1))
        + headers(call, ("grpc-status", "5"), ("grpc-message", "not%20here"), last=True)
    )
    for byte in sent:
        connection.receive(bytes((byte,)))
    assert [call.take(), call.take(), call.take(), call.take()] == [b"first", b"second", b"third", None]
    assert call.outcome == Outcome(5, "not here")
    assert connection.calls == {}


def test_requests_wait_for_the_servers_windows() -> None:
    """A large request respects the flow control windows and the maximum frame size."""
    connection = greeted(initial_window_size=20_000)
    connection.start(b"", b"x" * 100_000, last=True)
    assert len(connection.take_output()) == 20_000 + 3 * 9
    connection.receive(frames.window_update_frame(0, 200_000) + frames.window_update_frame(1, 200_000))
    output = connection.take_output()
    assert len(output) == 80_005 + 9 * 5
    assert output[-(80_005 % 16_384 + 9) + 4] == frames.END_STREAM


def test_a_call_may_begin_and_end_without_a_message() -> None:
    """As a proxy does, which passes on what its clients send. The call may have to wait for the server."""
    connection = greeted(max_concurrent_streams=1)
    first, second = (connection.start(b"", None, last=False) for _ in range(2))
    connection.finish(second)
    assert connection.take_output() == frames.frame(frames.HEADERS, frames.END_HEADERS, 1, b"")
    connection.send(first, b"1")
    connection.finish(first)
    assert connection.take_output() == data(first, message(b"1")) + frames.frame(frames.DATA, frames.END_STREAM, 1, b"")
    connection.receive(headers(first, (":status", "200"), ("grpc-status", "0"), last=True))
    assert connection.take_output() == frames.frame(frames.HEADERS, frames.END_HEADERS, 3, b"") + frames.frame(
        frames.DATA, frames.END_STREAM, 3, b""
    )


@pytest.mark.parametrize("sent", [message(b"x" * 11), message(gzip.compress(b"x" * 41, mtime=0), compressed=1)])
def test_too_large_messages_end_their_call(sent: bytes) -> None:
    """Compressed ones are measured as they are when they are decompressed."""
    connection = Connection(LIMITS._replace(message_bytes_max=40 if sent[0] else 10))
    connection.receive(frames.settings_frame({}))
    call = connection.start(b"", b"", last=True)
    connection.receive(data(call, sent))
    assert call.outcome is not None
    assert call.outcome.code == RESOURCE_EXHAUSTED


@pytest.mark.parametrize("packed", [gzip.compress(b"x") * 2, gzip.compress(b"x")[:-1]], ids=["two members", "torn"])
def test_no_part_of_a_compressed_response_is_delivered(packed):
    connection = greeted()
    call = connection.start(b"", b"", last=True)
    with pytest.raises(WireError, match="cannot decompress"):
        connection.receive(data(call, message(packed, compressed=1)))
    assert call.take() is None


def test_a_compressed_response_of_exactly_the_largest_size_is_checked_like_others():
    connection = Connection(LIMITS._replace(message_bytes_max=40))
    connection.receive(frames.settings_frame({}))
    call = connection.start(b"", b"", last=True)
    connection.receive(data(call, message(gzip.compress(bytes(40)), compressed=1)))
    assert call.take() == bytes(40)
    with pytest.raises(WireError, match="after the first gzip member"):
        connection.receive(data(call, message(gzip.compress(bytes(40)) + b"x", compressed=1)))


@pytest.mark.parametrize(("size", "update"), [(4096, b""), (4095, b"\x20"), (0, b"\x20")])
def test_a_smaller_table_is_confirmed_in_the_next_block(size, update):
    connection = greeted(header_table_size=size)
    for stream_id, block in ((1, update + b"\x83"), (3, b"\x83")):
        connection.start(b"\x83", None, last=False)
        assert connection.take_output() == frames.frame(frames.HEADERS, frames.END_HEADERS, stream_id, block)


def test_a_block_that_exceeds_a_frame_is_continued():
    connection, full = greeted(), bytes(frames.PAYLOAD_BYTES_DEFAULT)
    connection.start(full, None, last=False)
    assert connection.take_output() == frames.frame(frames.HEADERS, frames.END_HEADERS, 1, full)
    connection.start(full * 2 + b"x", None, last=False)
    assert connection.take_output() == (
        frames.frame(frames.HEADERS, 0, 3, full)
        + frames.frame(frames.CONTINUATION, 0, 3, full)
        + frames.frame(frames.CONTINUATION, frames.END_HEADERS, 3, b"x")
    )


@pytest.mark.parametrize("size", [1, 20_000])
@pytest.mark.parametrize("client_has_ended", [False, True])
@pytest.mark.parametrize("server_has_ended", [False, True])
def test_an_open_stream_is_reset_before_a_waiting_call_takes_its_place(size, client_has_ended, server_has_ended):
    connection = greeted(max_concurrent_streams=1)
    call = connection.start(b"", bytes(size), last=client_has_ended)
    connection.start(b"", None, last=False)
    connection.take_output()
    connection.receive(headers(call, (":status", "503"), last=server_has_ended))
    reset = b"" if client_has_ended and server_has_ended else frames.reset_frame(1, http2.CANCEL)
    assert connection.take_output() == reset + frames.frame(frames.HEADERS, frames.END_HEADERS, 3, b"")


def test_an_interim_response_does_not_end_a_call():
    connection = greeted()
    call = connection.start(b"", b"", last=True)
    connection.receive(
        headers(call, (":status", "103")) + headers(call, (":status", "200")) + data(call, message(b"a"))
    )
    assert (call.take(), call.outcome) == (b"a", None)


@pytest.mark.parametrize(("status", "code"), [("0", 13), ("14", 14)])
def test_a_call_that_ends_within_a_message_has_failed(status, code):
    connection = greeted()
    call = connection.start(b"", b"", last=True)
    connection.receive(data(call, message(b"ab")[:-1]) + headers(call, ("grpc-status", status), last=True))
    assert call.outcome.code == code


def test_calls_wait_for_the_servers_limit() -> None:
    """The second begins when the first is over."""
    connection = greeted(max_concurrent_streams=1)
    first = connection.start(b"", b"1", last=True)
    second = connection.start(b"", b"2", last=True)
    assert second.id == 0
    connection.receive(headers(first, (":status", "200"), ("grpc-status", "0"), last=True))
    assert second.id == 3
    assert b"2" in connection.take_output()


def test_unread_messages_stop_the_server() -> None:
    """Reading opens the window of a call.  Other calls, and incomplete messages, are not blocked."""
    connection = greeted()
    slow, other = connection.start(b"", b"", last=True), connection.start(b"", b"", last=True)
    connection.take_output()
    piece = message(b"x" * 16_000)
    for _ in range(http2.CALL_WINDOW_BYTES // len(piece)):
        connection.receive(data(slow, piece))
    granted = connection.take_output()
    assert len(granted) < 3 * 13
    while slow.take():
        pass
    assert connection.output
    connection.take_output()
    large = message(b"x" * 10_000_000)
    for start in range(0, len(large), 16_000):
        connection.receive(data(other, large[start : start + 16_000]))
    assert len(connection.take_output()) >= 9 * 13
    assert len(other.take() or b"") == 10_000_000


def test_a_refused_stream_may_have_been_processed() -> None:
    """HAProxy refuses requests that it has forwarded.  Only a call that was never sent may be repeated."""
    connection = greeted(max_concurrent_streams=1)
    sent = connection.start(b"", b"", last=True)
    connection.receive(frames.reset_frame(sent.id, frames.ErrorCode.REFUSED_STREAM))
    assert not sent.outcome.refused
    running, queued = connection.start(b"", b"", last=True), connection.start(b"", b"", last=True)
    connection.retire()
    assert running.outcome is None
    assert queued.outcome.refused


@pytest.mark.parametrize(("status", "code"), [("401", 16), ("403", 7), ("404", 12), ("503", 14), ("418", 2)])
def test_the_status_of_a_proxy_becomes_a_grpc_code(status, code):
    connection = greeted()
    call = connection.start(b"", b"", last=True)
    connection.receive(headers(call, (":status", status), last=True))
    assert call.outcome.code == code


def test_calls_after_a_goaway_may_be_repeated() -> None:
    """GOAWAY contains the last processed call."""
    connection = greeted()
    seen, unseen = connection.start(b"", b"", last=True), connection.start(b"", b"", last=True)
    connection.receive(frames.goaway_frame(seen.id, 0, "bye"))
    assert seen.outcome is None
    assert unseen.outcome is not None
    assert unseen.outcome.refused
    with pytest.raises(WireError):
        connection.start(b"", b"", last=True)
    connection.close("the server has closed the connection")
    assert seen.outcome == Outcome(14, "the server has closed the connection", lost=True)


def test_a_silent_server_is_detected() -> None:
    """The client sends PINGs during calls, not more often than etcd allows, and gives up without a response."""
    connection = greeted()
    assert connection.keep_alive(100.0) > 0
    assert not connection.output, "no calls, no PING"
    connection.start(b"", b"", last=False)
    connection.take_output()
    assert connection.keep_alive(200.0) == LIMITS.ping_after_s
    assert connection.keep_alive(202.0) == LIMITS.ping_timeout_s
    assert connection.take_output()[3] == frames.PING
    connection.receive(frames.frame(frames.PING, frames.ACK, 0, bytes(8)))
    assert connection.keep_alive(206.0) == 2.0
    assert not connection.output
    assert connection.keep_alive(208.0) == LIMITS.ping_timeout_s
    with pytest.raises(WireError, match="silent for 6 s"):
        connection.keep_alive(212.0)


def test_silence_adds_up_over_calls_that_time_out() -> None:
    connection = greeted()
    for now_s in (100.0, 100.5, 101.0):
        call = connection.start(b"", b"", last=True)
        connection.keep_alive(now_s)
        connection.cancel(call)
    with pytest.raises(WireError, match="silent"):
        connection.keep_alive(106.0)


@pytest.mark.parametrize(
    ("greeting", "text"),
    [
        (b"\x15\x03\x01\x00\x02\x02\x46", "use https://"),
        (b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n", "use https://"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "speaks HTTP/1.1 .400 Bad Request."),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "not an etcd client port"),
    ],
)
def test_other_protocols_are_described(greeting: bytes, text: str) -> None:
    """The error names a wrong port or scheme, without a timeout."""
    with pytest.raises(MismatchError, match=text):
        Connection().receive(greeting)
