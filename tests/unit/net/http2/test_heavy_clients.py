"""A client that keeps to the protocol may have to wait, but is neither refused nor disconnected."""

from collections import Counter

import pytest

from actcd.compiled import compiled_modules
from actcd.net.http2 import flood_protection as guard
from actcd.net.http2 import frames
from actcd.net.http2.frames import DATA, END_STREAM, ErrorCode, frame
from actcd.net.http2.grpc_framing import prefixed
from actcd.net.http2.stream import STREAM_WINDOW_BYTES
from actcd.net.http2.writer import CONGESTED_BYTES, COUNTED_BYTES_MAX, QUEUED_BYTES_MAX
from tests.unit.net.harness import FakeTransport, FrameClient, data

patches_limits = pytest.mark.skipif(bool(compiled_modules()), reason="compiled constants cannot be replaced")


@patches_limits
@pytest.mark.parametrize("path", ["Hold", "Stream"])
def test_interleaved_uploads_all_finish_within_their_budget(monkeypatch, path):
    monkeypatch.setattr("actcd.net.http2.uploads.RESERVED_BYTES_MAX", 500_000)
    monkeypatch.setattr("actcd.net.http2.uploads.RESERVED_COUNT_MIN", 1)
    client, body, ids = FrameClient(), prefixed(bytes(400_000)), range(1, 40, 2)
    client.feed(*(client.headers(each, path=path) for each in ids))
    sent, allowed = Counter(), dict.fromkeys([0, *ids], STREAM_WINDOW_BYTES)
    while ready := [each for each in ids if sent[each] < min(allowed[each], len(body))]:
        for each in ready:
            piece = body[sent[each] : min(sent[each] + 16_384, allowed[each])]
            sent[each] += len(piece)
            client.feed(frame(DATA, END_STREAM * (sent[each] == len(body)), each, piece))
        if sent[1] == 16_384:  # the oldest is cancelled, which frees its reservation
            client.feed(frames.reset_frame(1, ErrorCode.CANCEL))
            sent[1] = len(body)
        for update in client.received():
            assert update.kind in {frames.WINDOW_UPDATE, frames.SETTINGS}  # this client ignores wide windows
            if update.kind == frames.WINDOW_UPDATE:
                allowed[update.stream_id] += frames.parse_uint31(update.payload)
        assert client.connection.buffered_bytes <= 2 * len(body) + len(ids) * STREAM_WINDOW_BYTES
    assert set(sent.values()) == {len(body)}
    assert client.connection.buffered_bytes == client.connection.uploads.reserved_bytes == 0


def test_a_hundred_large_requests_get_their_windows_and_further_ones_wait():
    """A proxy that blocks at one waiting request would not forward the rest of the others."""
    client, start, ids = FrameClient(), prefixed(bytes(1_500_000))[:1000], range(1, 240, 2)
    for each in ids:
        client.feed(client.headers(each), frame(DATA, 0, each, start))
    assert {each.stream_id for each in client.received() if each.kind == frames.WINDOW_UPDATE} - {0} == set(ids[:100])


@patches_limits
def test_requests_that_never_finish_are_bounded_and_leave_room_for_small_ones(monkeypatch):
    monkeypatch.setattr("actcd.net.http2.frame_handler.BUFFERED_BYTES_MAX", 100_000)
    client = FrameClient()
    for each in range(1, 40, 2):
        client.feed(client.headers(each), frame(DATA, 0, each, prefixed(bytes(20_000))[:16_000]))
    assert client.connection.buffered_bytes <= 100_000
    assert client.reset_code(39) == ErrorCode.ENHANCE_YOUR_CALM
    client.feed(client.headers(41), data(41, b"x"))
    assert client.outcome(41)[1]["grpc-status"] == "0"


def test_unread_responses_first_delay_large_reads_and_then_all_requests():
    client, congestion, response = FrameClient(), [], bytes(2 * COUNTED_BYTES_MAX)
    client.world.commons.routes.on_congestion = lambda _, is_congested: congestion.append(is_congested)
    client.feed(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 0}))
    count = QUEUED_BYTES_MAX // COUNTED_BYTES_MAX + 1
    for number in range(count):
        assert bool(congestion) == (number > CONGESTED_BYTES // COUNTED_BYTES_MAX)
        client.feed(client.headers(2 * number + 1, path="Hold"), data(2 * number + 1, b""))
        client.service.held.pop()[0].reply(response)
    for each in (101, 103, 105):
        client.feed(client.headers(each, path="Hold"), data(each, b"%d" % each))
    assert (client.service.held, client.reset_code(101)) == ([], None)
    client.feed(*(frames.reset_frame(each, ErrorCode.CANCEL) for each in (103, *range(1, 2 * count, 2))))
    client.world.loop.turn()
    assert [request for _, request in client.service.held] == [b"101", b"105"]
    assert congestion == [True, False]


def test_stalled_streams_are_no_congestion_for_other_calls():
    """Behind a proxy, the streams of many clients share a connection."""
    client, congestion, message = FrameClient(), [], bytes(4 << 20)
    client.world.commons.routes.on_congestion = lambda _, is_congested: congestion.append(is_congested)
    client.feed(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 0}))
    for number in range(80):
        client.feed(client.headers(2 * number + 1, path="Stream"))
        client.service.streams[-1].stream.send(message)
    client.feed(client.headers(201, path="Hold"), data(201, b"x"))
    assert ([request for _, request in client.service.held], congestion) == ([b"x"], [])


def test_cancelling_streams_is_no_flood():
    client = FrameClient()
    for first in range(1, 4 * guard.TOKENS_MAX, 200):
        ids = range(first, first + 200, 2)
        client.feed(*(client.headers(each, path="Stream") for each in ids))
        client.feed(*(frames.reset_frame(each, ErrorCode.CANCEL) for each in ids))
    assert client.goaway() is None


def test_with_tls_only_a_flood_of_pings_ends_the_connection(monkeypatch):
    monkeypatch.setattr(FakeTransport, "get_extra_info", lambda _, name: name if name == "ssl_object" else None)
    client, ping = FrameClient(), frame(frames.PING, 0, 0, bytes(8))
    client.feed(ping * 100)
    assert [each.kind for each in client.received()] == [frames.PING] * 100
    client.feed(ping * guard.TOKENS_MAX)
    assert client.goaway()[0] == ErrorCode.ENHANCE_YOUR_CALM


def test_a_smaller_header_table_is_confirmed_in_the_first_block_after_the_acknowledgement():
    client = FrameClient()
    setting = frames.settings_frame({frames.SETTINGS_HEADER_TABLE_SIZE: 0})
    client.feed(client.headers(1), data(1, b"x"), setting, client.headers(3), data(3, b"x"))
    received = client.received()
    assert [each.payload[0] == 0x20 for each in received if each.kind == frames.HEADERS] == [False, False, True, False]
    client.decoder.max_allowed_table_size = 0
    assert client.outcome(3, received)[1]["grpc-status"] == "0"


@pytest.mark.parametrize(
    ("timeout", "answers_pings", "is_hurried"), [("1S", False, True), ("1S", True, False), ("1M", False, False)]
)
def test_input_is_hurried_only_while_its_deadlines_pass_in_the_socket(timeout, answers_pings, is_hurried):
    client = FrameClient()
    for first in range(1, 100, 20):
        client.world.loop.advance(0.1)
        ids = range(first, first + 20, 2)
        client.feed(
            *(client.headers(each, ("grpc-timeout", timeout), path="Hold") + data(each, bytes(2000)) for each in ids)
        )
        for ping in [each for each in client.received() if each.kind == frames.PING and answers_pings]:
            client.feed(frame(frames.PING, frames.ACK, 0, ping.payload))
    assert client.world.commons.input.is_hurried(client.world.loop.time()) == is_hurried


def test_windows_are_wide_after_a_large_request_and_narrow_while_requests_pile_up():
    client, body = FrameClient(), prefixed(bytes(1_000_000))

    def send(stream_id):
        """Send a request without its end, and return the announced windows."""
        pieces = [frame(DATA, 0, stream_id, body[at : at + 16_384]) for at in range(0, len(body), 16_384)]
        client.feed(client.headers(stream_id, path="Hold"), *pieces)
        settings = [frames.parse_settings(each.payload) for each in client.received() if each.kind == frames.SETTINGS]
        return [dict(each)[frames.SETTINGS_INITIAL_WINDOW_SIZE] for each in settings]

    assert [send(each) for each in range(1, 20, 2)] == [[2 << 20], *[[]] * 7, [STREAM_WINDOW_BYTES], []]
    client.feed(*(frame(DATA, END_STREAM, each, b"") for each in range(1, 20, 2)))
    assert len(client.connection.streams) == 10
    assert send(21) == [2 << 20]
