"""One suite for both engines: services and clients see the same behaviour on either.

The client is grpcio's, the service a small echo. The engine runs on an event loop in a thread of this process.
"""

from __future__ import annotations

import asyncio
import json
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue
from random import Random
from typing import TYPE_CHECKING, Any

import grpc
import hpack
import pytest
import structlog

from actcd.net.listener import NativeListener
from actcd.net.rpc import OK, Code, Limits
from tests.e2e.api.echo_engine import (
    MEBIBYTE,
    WAIT_S,
    EchoService,
    Engine,
    error_of,
    eventually,
    stream_stream,
    stream_unary,
    unary_stream,
    unary_unary,
)
from tests.fuzz.odd import wire

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.e2e


@pytest.fixture(params=["native", "grpcio"])
def engine(request: pytest.FixtureRequest) -> Iterator[Engine]:
    running = Engine(request.param)
    yield running
    running.stop()


@pytest.fixture
def channel(engine: Engine) -> Iterator[grpc.Channel]:
    with engine.channel() as opened:
        yield opened


@pytest.mark.parametrize("size", [0, 1, 16_378, 16_379, 70_000, 131_072, 131_073, 262_144, 2_000_000])
def test_a_unary_call_returns_its_message(channel: grpc.Channel, size: int, monkeypatch) -> None:
    """A unary call returns its message unchanged, with sizes below, at and above those of frames and envelopes."""
    message = Random(size).randbytes(size)
    assert unary_unary(channel, "Echo")(message, timeout=WAIT_S) == message
    monkeypatch.setattr("actcd.net.grpcio.calls.UNCUT_BYTES_MAX", 0)
    assert unary_unary(channel, "Echo")(message, timeout=WAIT_S) == message


def test_services_can_answer_at_the_end_of_a_batch(channel: grpc.Channel) -> None:
    """Services can answer in on_batch_end, which runs after the messages of a batch, before answers are sent."""
    call = unary_unary(channel, "Later")
    futures = [call.future(b"%d" % number, timeout=WAIT_S) for number in range(200)]
    assert [future.result() for future in futures] == [b"%d" % number for number in range(200)]


@pytest.mark.parametrize(
    ("code", "text"),
    [
        (Code.NOT_FOUND, "etcdserver: requested lease not found"),
        (Code.OUT_OF_RANGE, "Ünicode 100 % 中文 🙂 %41"),
        (Code.UNKNOWN, "two\nlines\tand \x7f control"),
        (Code.ABORTED, ""),
    ],
)
def test_errors_keep_code_and_text(channel: grpc.Channel, code: Code, text: str) -> None:
    """Errors keep their code and text. Clients distinguish errors by text, so all of Unicode must survive."""
    request = json.dumps([code, text]).encode()
    failing = unary_unary(channel, "Fail")
    assert error_of(lambda: failing(request, timeout=WAIT_S)) == (code, text)


def test_later_answers_are_ignored(channel: grpc.Channel) -> None:
    """A reply after the first one is ignored, and does not corrupt the connection."""
    call = unary_unary(channel, "Twice")
    assert [call(b"one", timeout=WAIT_S), call(b"two", timeout=WAIT_S)] == [b"one", b"two"]


def test_unknown_services_and_methods_fail_as_in_grpc_go(channel: grpc.Channel) -> None:
    assert error_of(lambda: unary_unary(channel, "Nope")(b"", timeout=WAIT_S)) == (
        Code.UNIMPLEMENTED,
        "unknown method Nope for service test.Echo",
    )
    assert error_of(lambda: channel.unary_unary("/no.Such/Nope", bytes, bytes)(b"", timeout=WAIT_S)) == (
        Code.UNIMPLEMENTED,
        "unknown service no.Such",
    )


def test_the_port_survives_a_path_that_is_not_utf8(engine: Engine, channel: grpc.Channel) -> None:
    future: Any = unary_unary(channel, "Never").future(b"")
    eventually(lambda: bool(engine.service.held))
    for _ in range(2):  # with an open call, and without
        assert wire.call(engine.port, b"/test.Echo/\xb5", [b""], timeout_s=WAIT_S)[0] != Code.OK
        eventually(lambda: wire.call(engine.port, "/test.Echo/Echo", [b"hello"])[2] == b"hello")
        future.cancel()
    assert engine.faults.empty()


def test_a_service_sees_the_context_of_a_call(channel: grpc.Channel) -> None:
    """A service sees path, metadata (binary in base64, repeated in order), peer, and whether there is a deadline."""
    metadata = (("token", "a.1"), ("token", "b.2"), ("raw-bin", b"\x00\xff"), ("hasleader", "true"))
    described = json.loads(unary_unary(channel, "Describe")(b"", metadata=metadata, timeout=WAIT_S))
    assert described["method"] == "/test.Echo/Describe"
    assert described["metadata"]["token"] == ["a.1", "b.2"]
    assert described["metadata"]["raw-bin"] == ["AP8"]
    assert described["metadata"]["hasleader"] == ["true"]
    assert described["peer"].startswith("127.0.0.1:")
    assert described["deadline"]
    assert not json.loads(unary_unary(channel, "Describe")(b""))["deadline"]


def test_a_call_ends_at_its_deadline(engine: Engine, channel: grpc.Channel) -> None:
    """After its deadline a call fails at the client, and is done for the service, which need not answer."""
    unary_unary(channel, "Echo")(b"")  # connects, which may take longer than the deadline
    code, _ = error_of(lambda: unary_unary(channel, "Never")(b"", timeout=0.5))
    assert code == Code.DEADLINE_EXCEEDED
    eventually(lambda: engine.service.held[0].done)


def test_headers_that_differ_in_the_timeout_are_not_confused(channel: grpc.Channel) -> None:
    """The header blocks of these calls are equal except for the timeout."""
    call = unary_unary(channel, "Echo")
    for number in range(300):
        assert call(b"%d" % number, timeout=5 + number / 7) == b"%d" % number


def test_a_cancelled_call_is_done(engine: Engine, channel: grpc.Channel) -> None:
    """A cancelled unary call is marked as done, and the service can still read its peer and metadata."""
    future: Any = unary_unary(channel, "Never").future(b"")
    eventually(lambda: bool(engine.service.held))
    future.cancel()
    (call,) = engine.service.held
    eventually(lambda: call.done)
    unary_unary(channel, "Echo")(b"", timeout=WAIT_S)  # gives the engine time to free the cancelled call
    assert call.peer.startswith("127.0.0.1:")
    assert (call.common_name, call.metadata.get("token"), call.deadline_s) == (None, None, None)


def test_a_cancelled_stream_notifies_its_handler(engine: Engine, channel: grpc.Channel) -> None:
    """The handler is notified exactly once."""
    requests: SimpleQueue[bytes | None] = SimpleQueue()
    call: Any = stream_stream(channel, "Bidi")(iter(requests.get, None))
    requests.put(b"one")
    assert next(call) == b"one"
    call.cancel()
    requests.put(None)
    status = engine.service.ends.get(timeout=WAIT_S)
    assert status.code == Code.CANCELLED
    assert engine.service.ends.empty()


def test_a_message_above_the_limit_is_rejected(engine: Engine, channel: grpc.Channel) -> None:
    """A message above the limit is rejected with the text that etcd's clients know, and the connection stays usable."""
    limit = Limits().receive_message_bytes_max
    call = unary_unary(channel, "Echo")
    code, text = error_of(lambda: call(bytes(limit + 1), timeout=WAIT_S))
    assert code == Code.RESOURCE_EXHAUSTED
    assert text == f"grpc: received message larger than max ({limit + 1} vs. {limit})"
    assert call(b"small", timeout=WAIT_S) == b"small"


def test_compressed_requests_are_decompressed(engine: Engine) -> None:
    """A service gets compressed requests decompressed, and the size limit applies to the decompressed message."""
    with engine.channel(default_compression_algorithm=grpc.Compression.Gzip.value) as channel:
        call = unary_unary(channel, "Echo")
        assert call(b"x" * 100_000, timeout=WAIT_S) == b"x" * 100_000
        bomb = bytes(Limits().receive_message_bytes_max + 1)
        assert error_of(lambda: call(bomb, timeout=WAIT_S))[0] == Code.RESOURCE_EXHAUSTED


def test_messages_are_answered_before_the_half_close(engine: Engine, channel: grpc.Channel) -> None:
    """Each message is answered before the next is sent, without waiting for a half close."""
    requests: SimpleQueue[bytes | None] = SimpleQueue()
    call = stream_stream(channel, "Bidi")(iter(requests.get, None), timeout=WAIT_S)
    for size in (0, 5, 100_000, 1):
        requests.put(bytes(size))
        assert next(iter(call)) == bytes(size)
    requests.put(None)
    assert list(call) == []
    assert call.code() == grpc.StatusCode.OK
    assert engine.service.ends.get(timeout=WAIT_S) == OK


def test_a_client_stream_is_answered_at_its_half_close(channel: grpc.Channel) -> None:
    """The stream has several megabytes."""
    pieces = [bytes(300_000)] * 20
    assert stream_unary(channel, "Sum")(iter(pieces), timeout=WAIT_S) == b"6000000"
    assert stream_unary(channel, "Sum")(iter(()), timeout=WAIT_S) == b"0"


def test_pausing_keeps_order(channel: grpc.Channel) -> None:
    """A handler that pauses after each message receives all of them in order."""
    messages = [b"%d" % number * 1000 for number in range(200)]
    assert list(stream_stream(channel, "Paused")(iter(messages), timeout=WAIT_S)) == messages


def test_a_service_waits_for_a_slow_reader(engine: Engine, channel: grpc.Channel) -> None:
    """A service that checks unsent_bytes waits for a client that does not read, and continues when it reads again."""
    count, size = 300, 100_000
    call = unary_stream(channel, "Count")(json.dumps([count, size]).encode(), timeout=WAIT_S)
    assert next(iter(call)) == bytes(size)
    eventually(lambda: engine.service.unsent_bytes_seen >= MEBIBYTE)
    assert sum(1 for _ in call) == count - 1
    assert engine.service.unsent_bytes_seen < 2 * MEBIBYTE


def test_concurrent_streams_do_not_mix(channel: grpc.Channel) -> None:
    """Streams of one connection neither block each other nor mix their messages."""
    call = stream_stream(channel, "Bidi")

    def echo(number: int) -> bool:
        messages = [b"%d:%d" % (number, index) * (1 + number * 20) for index in range(10)]
        return list(call(iter(messages), timeout=WAIT_S)) == messages

    with ThreadPoolExecutor(50) as pool:
        assert all(pool.map(echo, range(100)))


def test_large_streams_share_a_connection(channel: grpc.Channel) -> None:
    """Several large server streams share the connection's window."""
    calls = [unary_stream(channel, "Count")(b"[20, 200000]", timeout=WAIT_S) for _ in range(8)]
    assert [sum(len(message) for message in call) for call in calls] == [4_000_000] * 8


def test_an_exception_in_a_service_is_reported(engine: Engine, channel: grpc.Channel) -> None:
    """If a service raises an exception, the call fails with INTERNAL and the exception is reported.

    The node then stops, because its state is uncertain.
    """
    code, _ = error_of(lambda: unary_unary(channel, "Raise")(b"oops", timeout=WAIT_S))
    assert code == Code.INTERNAL
    assert isinstance(engine.faults.get(timeout=WAIT_S), ZeroDivisionError)


def test_a_drain_answers_open_calls(engine: Engine) -> None:
    """A drain answers open calls, sends clients away with GOAWAY, and rejects new connections."""
    with engine.channel(enable_retries=0) as channel:
        requests: SimpleQueue[bytes | None] = SimpleQueue()
        call = stream_stream(channel, "Bidi")(iter(requests.get, None), timeout=WAIT_S)
        requests.put(b"one")
        assert next(iter(call)) == b"one"
        draining = asyncio.run_coroutine_threadsafe(engine.listener.drain(WAIT_S), engine.loop)
        engine.run(asyncio.sleep(0))  # runs after the drain has begun
        requests.put(b"two")
        assert next(iter(call)) == b"two"
        requests.put(None)
        assert list(call) == []
        assert draining.result(WAIT_S)
    with engine.channel() as late:
        code, _ = error_of(lambda: unary_unary(late, "Echo")(b"", timeout=1))
        assert code in {Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED}


@pytest.mark.parametrize("kind", ["native", "grpcio"])
def test_a_burst_above_the_limit_of_streams_waits_in_its_client(kind):
    engine = Engine(kind, Limits(concurrent_streams_max=10))
    try:
        with engine.channel() as channel:
            echo = unary_unary(channel, "Echo")
            echo(b"", timeout=WAIT_S)
            calls = [echo.future(b"", timeout=WAIT_S) for _ in range(500)]
            assert {each.code().name for each in calls} == {"OK"}
    finally:
        engine.stop()


def test_a_drain_gives_up_after_its_timeout(engine: Engine, channel: grpc.Channel) -> None:
    """A drain gives up after its timeout, so that an endless stream cannot block a stop."""
    call: Any = stream_stream(channel, "Bidi")(iter(SimpleQueue[bytes]().get, None))
    eventually(call.is_active)
    unary_unary(channel, "Echo")(b"", timeout=WAIT_S)
    assert not engine.run(engine.listener.drain(0.3))
    call.cancel()


def test_a_close_ends_open_streams(engine: Engine, channel: grpc.Channel) -> None:
    """When the listener is closed, the handlers of open streams are notified."""
    requests: SimpleQueue[bytes | None] = SimpleQueue()
    call = stream_stream(channel, "Open")(iter(requests.get, None))
    requests.put(b"one")
    assert next(iter(call)) == b"one"
    engine.run(engine.listener.close())
    assert engine.service.ends.get(timeout=WAIT_S).code == Code.CANCELLED
    requests.put(None)


def test_keepalive_pings_are_accepted_while_a_stream_is_in_use(engine: Engine) -> None:
    """A ping after a response is never too early. Without responses, the same pings end the connection."""
    data, headers, settings, ping, goaway = 0, 1, 4, 6, 7
    ack, end_headers = 1, 4
    with socket.create_connection(("127.0.0.1", engine.port), WAIT_S) as client, client.makefile("rb") as incoming:

        def send(kind: int, payload: bytes = b"", flags: int = 0) -> None:
            stream_id = 1 if kind in {data, headers} else 0
            client.sendall(len(payload).to_bytes(3) + bytes([kind, flags]) + stream_id.to_bytes(4) + payload)

        def answer() -> bytes:
            """Return the payload of the next DATA, acknowledgement of a ping, or GOAWAY."""
            while True:
                head = incoming.read(9)
                kind, flags, payload = head[3], head[4], incoming.read(int.from_bytes(head[:3]))
                if kind in {data, goaway} or (kind, flags) == (ping, ack):
                    return payload

        client.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        send(settings)
        call = {":method": "POST", ":scheme": "http", ":authority": "test", ":path": "/test.Echo/Bidi"}
        send(
            headers, hpack.Encoder().encode(call | {"content-type": "application/grpc", "te": "trailers"}), end_headers
        )
        for kind, payload in [(data, b"\0\0\0\0\1x"), (ping, b"12345678")] * 10:
            send(kind, payload)
            assert answer() == payload
        for _ in range(3):
            send(ping, b"12345678")
        assert any(answer().endswith(b"too_many_pings") for _ in range(4))


def test_http_and_grpc_share_a_port(engine: Engine) -> None:
    """One port serves HTTP/1.1 and plain HTTP/2 next to gRPC. The client is curl, which most users have."""
    curl = shutil.which("curl")
    if curl is None:
        pytest.skip("no curl")
    url = f"http://127.0.0.1:{engine.port}/a%20b?q=1"
    for protocol in ("--http1.1", "--http2-prior-knowledge"):
        for body in ((), ("--data-binary", "x" * 70_000), ("-H", "Transfer-Encoding: chunked", "-d", "abc")):
            if protocol != "--http1.1" and "-H" in body:
                continue
            command = [curl, "--silent", "--show-error", "--max-time", "10", protocol, *body, url]
            out = subprocess.run(command, check=True, capture_output=True).stdout
            described = json.loads(out)
            assert (described["path"], described["query"]) == ("/a b", "q=1"), command
            assert described["size"] == {0: 0, 2: 70_000, 4: 3}[len(body)]


def test_other_content_types_are_rejected_without_http() -> None:
    """A listener without HTTP answers other content types as grpc-go does."""
    curl = shutil.which("curl")
    if curl is None:
        pytest.skip("no curl")
    loop = asyncio.new_event_loop()
    bound = socket.create_server(("127.0.0.1", 0))
    port = bound.getsockname()[1]

    async def ask() -> bytes:
        listener = NativeListener(
            EchoService().routes(), None, Limits(), structlog.get_logger(), fatal=lambda error: None
        )
        await listener.start([bound])
        command = f"{curl} -s -o /dev/null -w %{{http_code}} --http2-prior-knowledge -d x http://127.0.0.1:{port}/x"
        process = await asyncio.create_subprocess_shell(command, stdout=subprocess.PIPE)
        out, _ = await process.communicate()
        await listener.close()
        return out

    try:
        assert loop.run_until_complete(ask()) == b"415"
    finally:
        loop.close()
