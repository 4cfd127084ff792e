"""A call with gzip gets its responses with gzip, in their order, and in steps."""

import gzip
from random import Random

import pytest

from actcd.net.http2 import frames
from actcd.net.http2.compression import COMPRESSED_BYTES_MIN, PIECE_BYTES, STREAM_COMPRESSED_BYTES_MIN
from actcd.net.http2.grpc_framing import MESSAGE_PREFIX
from tests.unit.net.harness import FrameClient, data

GZIP = ("grpc-encoding", "gzip")


def messages_in(body):
    while body:
        is_compressed, size = MESSAGE_PREFIX.unpack_from(body)
        message, body = body[5 : 5 + size], body[5 + size :]
        yield gzip.decompress(message) if is_compressed else message


def open_stream():
    client = FrameClient()
    client.feed(client.headers(1, GZIP, path="Stream"))
    return client, client.service.streams[0].stream


@pytest.mark.parametrize("size", [0, COMPRESSED_BYTES_MIN - 1, COMPRESSED_BYTES_MIN, 10_000])
def test_a_unary_response_is_compressed_unless_it_is_small(size):
    client = FrameClient()
    client.feed(client.headers(1, GZIP), data(1, bytes(size)))
    body, fields = client.outcome(1)
    assert list(messages_in(body)) == [bytes(size)]
    assert (fields["grpc-encoding"], fields["grpc-status"], body[0]) == ("gzip", "0", size >= COMPRESSED_BYTES_MIN)


def test_a_stream_keeps_its_order_and_ends_after_its_last_message():
    client, stream = open_stream()
    messages = [Random(1).randbytes(100) * 3000, b"", bytes(PIECE_BYTES), b"small"]
    for message in messages:
        stream.send(message)
    stream.send_pieces(messages[2:] * 2)
    stream.finish()
    assert stream.unsent_bytes > 300_000
    client.world.loop.turn()
    received = client.received()
    assert list(messages_in(client.outcome(1, received)[0])) == [*messages, b"".join(messages[2:] * 2)]
    assert [each.kind for each in received[-2:]] == [frames.HEADERS, frames.RST_STREAM]
    assert client.connection.queued_bytes == stream.unsent_bytes == 0


def test_a_large_message_takes_many_steps_and_none_after_its_client_has_left():
    client, stream = open_stream()
    stream.send(bytes(10 * PIECE_BYTES))
    assert all(client.connection.compressor.proceed() for _ in range(5))
    client.connection.connection_lost(None)
    assert not client.connection.compressor.proceed()
    assert stream.unsent_bytes == 0


@pytest.mark.parametrize("size", [1000, STREAM_COMPRESSED_BYTES_MIN - 1, STREAM_COMPRESSED_BYTES_MIN])
def test_a_stream_compresses_only_large_messages(size):
    client, stream = open_stream()
    stream.send(bytes(size))
    stream.finish()
    client.world.loop.turn()
    body, _ = client.outcome(1)
    assert (list(messages_in(body)), body[0]) == ([bytes(size)], size >= STREAM_COMPRESSED_BYTES_MIN)
