"""One suite for both engines: services and clients see the same behaviour on either.

The client is grpcio's, the service a small echo. The engine runs on an event loop in a thread of this process.
"""

from __future__ import annotations

import asyncio
import json
import shutil
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, TypeVar

import grpc
import hpack
import pytest
import structlog

from actcd.net import supervision
from actcd.net.grpcio.engine import GrpcioListener
from actcd.net.grpcio.port import GrpcioPort
from actcd.net.http2 import frames
from actcd.net.listener import NativeListener
from actcd.net.rpc import OK, Call, Code, HttpRequest, HttpResponder, Limits, Routes, Status, Stream
from tests.fuzz.odd import wire

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Iterator

pytestmark = pytest.mark.e2e

T = TypeVar("T")
WAIT_S = 20.0
MEBIBYTE = 1024 * 1024


class EchoService:
    """Answers calls in every possible way. *ends* has the final status of each stream."""

    def __init__(self) -> None:
        self.ends: SimpleQueue[Status] = SimpleQueue()
        self.held: list[Call] = []
        self.unsent_bytes_seen = 0
        self._later: list[tuple[Call, bytes]] = []

    def routes(self) -> Routes:
        return Routes(
            unary={
                "/test.Echo/Echo": lambda call, message: call.reply(message),
                "/test.Echo/Later": lambda call, message: self._later.append((call, message)),
                "/test.Echo/Never": lambda call, message: self.held.append(call),
                "/test.Echo/Fail": _fail,
                "/test.Echo/Describe": _describe,
                "/test.Echo/Twice": _twice,
                "/test.Echo/Raise": _raise,
            },
            streams={
                "/test.Echo/Bidi": lambda stream: Bidi(self, stream),
                "/test.Echo/Open": lambda stream: Open(self, stream),
                "/test.Echo/Count": lambda stream: Count(self, stream),
                "/test.Echo/Sum": lambda stream: Sum(self, stream),
                "/test.Echo/Paused": lambda stream: Paused(self, stream),
            },
        )

    def on_batch_end(self) -> None:
        later, self._later = self._later, []
        for call, message in later:
            call.reply(message)


def _fail(call: Call, message: bytes) -> None:
    code, text = json.loads(message)
    call.fail(Status(Code(code), text))


def _describe(call: Call, _message: bytes) -> None:
    metadata = {name: list(values) for name, values in call.metadata.items()}
    has_deadline = call.deadline_s is not None
    described = {"method": call.method, "metadata": metadata, "peer": call.peer, "deadline": has_deadline}
    call.reply(json.dumps(described).encode())


def _twice(call: Call, message: bytes) -> None:
    call.reply(message)
    call.reply(b"again")
    call.fail(Status(Code.INTERNAL, "too late"))


def _raise(call: Call, message: bytes) -> None:
    raise ZeroDivisionError(message.decode())


class Bidi:
    """Echoes each message, and finishes at the half close."""

    def __init__(self, service: EchoService, stream: Stream) -> None:
        self.service = service
        self.stream = stream

    def on_message(self, message: bytes) -> None:
        self.stream.send(message)

    def on_half_close(self) -> None:
        self.stream.finish()

    def on_drained(self) -> None:
        pass

    def on_closed(self, status: Status) -> None:
        self.service.ends.put(status)


class Open(Bidi):
    """Echoes each message, but does not finish: in grpcio a cancelled stream may look half closed at first."""

    def on_half_close(self) -> None:
        pass


class Count(Bidi):
    """Sends the requested number of messages of the requested size, no faster than the client reads them."""

    def on_message(self, message: bytes) -> None:
        self.left, self.size = json.loads(message)
        self.on_drained()

    def on_half_close(self) -> None:
        pass

    def on_drained(self) -> None:
        while self.left and self.stream.unsent_bytes < MEBIBYTE:
            self.left -= 1
            self.stream.send(bytes(self.size))
            self.service.unsent_bytes_seen = max(self.service.unsent_bytes_seen, self.stream.unsent_bytes)
        if not self.left:
            self.stream.finish()


class Sum(Bidi):
    """Adds up the sizes of the client's messages, and answers at the half close."""

    total = 0

    def on_message(self, message: bytes) -> None:
        self.total += len(message)

    def on_half_close(self) -> None:
        self.stream.send(str(self.total).encode())
        self.stream.finish()


class Paused(Bidi):
    """Pauses reading after each message until the loop's next turn. Messages must still arrive one by one."""

    def on_message(self, message: bytes) -> None:
        self.stream.send(message)
        self.stream.pause_reading()
        asyncio.get_running_loop().call_soon(self.stream.resume_reading)


def answer_http(request: HttpRequest, responder: HttpResponder) -> None:
    """Answer with a description of the request."""
    described = {"method": request.method, "path": request.path, "query": request.query, "size": len(request.body)}
    responder.reply(200, [("content-type", "application/json")], json.dumps(described).encode())


class Engine:
    """A running listener and its event loop."""

    def __init__(self, kind: str, limits: Limits | None = None) -> None:
        self.kind = kind
        self.service = EchoService()
        self.faults: SimpleQueue[BaseException] = SimpleQueue()
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever)
        self._thread.start()
        self.loop.call_soon_threadsafe(supervision.set_supervisor, self.faults.put)
        routes, limits, on_batch_end = self.service.routes(), limits or Limits(), self.service.on_batch_end
        self.listener: NativeListener | GrpcioListener
        if kind == "grpcio":
            port = GrpcioPort("127.0.0.1:0", limits)

            async def start():
                self.listener = GrpcioListener(port, routes, fatal=self.faults.put, on_batch_end=on_batch_end)
                self.listener.start()

            self.port = port.number
            self.run(start())
        else:
            log = structlog.get_logger()
            native = NativeListener(routes, answer_http, limits, log, fatal=self.faults.put, on_batch_end=on_batch_end)
            self.listener = native
            bound = socket.create_server(("127.0.0.1", 0))
            self.port = bound.getsockname()[1]
            self.run(native.start([bound]))

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(WAIT_S)

    def stop(self) -> None:
        self.run(self.listener.close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join(WAIT_S)
        self.loop.close()

    def channel(self, **options: int) -> grpc.Channel:
        arguments = [(f"grpc.{name}", value) for name, value in options.items()]
        unlimited = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)]
        return grpc.insecure_channel(f"127.0.0.1:{self.port}", options=[*unlimited, *arguments])


@pytest.fixture(params=["native", "grpcio"])
def engine(request: pytest.FixtureRequest) -> Iterator[Engine]:
    running = Engine(request.param)
    yield running
    running.stop()


@pytest.fixture
def native() -> Iterator[Engine]:
    running = Engine("native")
    yield running
    running.stop()


@pytest.fixture
def channel(engine: Engine) -> Iterator[grpc.Channel]:
    with engine.channel() as opened:
        yield opened


def unary_unary(channel: grpc.Channel, method: str) -> grpc.UnaryUnaryMultiCallable[bytes, bytes]:
    return channel.unary_unary(f"/test.Echo/{method}", None, None)


def unary_stream(channel: grpc.Channel, method: str) -> grpc.UnaryStreamMultiCallable[bytes, bytes]:
    return channel.unary_stream(f"/test.Echo/{method}", None, None)


def stream_unary(channel: grpc.Channel, method: str) -> grpc.StreamUnaryMultiCallable[bytes, bytes]:
    return channel.stream_unary(f"/test.Echo/{method}", None, None)


def stream_stream(channel: grpc.Channel, method: str) -> grpc.StreamStreamMultiCallable[bytes, bytes]:
    return channel.stream_stream(f"/test.Echo/{method}", None, None)


def error_of(action: Callable[[], object]) -> tuple[Code, str]:
    """Return the status that *action* fails with."""
    with pytest.raises(grpc.RpcError) as caught:
        action()
    error: Any = caught.value
    return Code(error.code().value[0]), error.details() or ""


def eventually(condition: Callable[[], bool]) -> None:
    """Wait until *condition* is true."""
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, "did not come about in time"
        time.sleep(0.01)


@pytest.mark.parametrize("size", [0, 1, 16_378, 16_379, 70_000, 2_000_000])
def test_a_unary_call_returns_its_message(channel: grpc.Channel, size: int) -> None:
    """A unary call returns its message unchanged, with sizes below, at and above every frame and window size."""
    message = bytes(range(256)) * (size // 256) + bytes(size % 256)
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
    # grpcio may report the end of the client's input before the cancellation. Bidi has finished with OK by then.
    assert status.code == Code.CANCELLED or (engine.kind, status) == ("grpcio", OK)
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


def test_a_call_that_follows_the_start_of_a_drain_is_served_by_grpcio(monkeypatch):
    """Grpcio's own shutdown would cancel it."""
    monkeypatch.setattr("actcd.net.grpcio.engine.LULL_S", 3.0)
    engine = Engine("grpcio")
    try:
        with engine.channel() as channel:
            unary_unary(channel, "Echo")(b"", timeout=WAIT_S)
            draining = asyncio.run_coroutine_threadsafe(engine.listener.drain(WAIT_S), engine.loop)
            engine.run(asyncio.sleep(0))
            assert unary_unary(channel, "Echo")(b"late", timeout=WAIT_S) == b"late"
            assert draining.result(WAIT_S)
    finally:
        engine.stop()


def test_a_drain_of_grpcio_waits_for_a_client_that_has_not_read_its_goaway(monkeypatch):
    """On a slow link, the responses of ended calls may still be ahead of it."""
    monkeypatch.setattr("actcd.net.grpcio.engine.DISCONNECT_S", WAIT_S, raising=False)
    engine = Engine("grpcio")
    try:
        with socket.create_connection(("127.0.0.1", engine.port), WAIT_S) as client:
            client.sendall(frames.PREFACE + frames.frame(frames.SETTINGS, 0, 0, b""))
            assert client.recv(1)
            draining = asyncio.run_coroutine_threadsafe(engine.listener.drain(WAIT_S), engine.loop)
            with pytest.raises(TimeoutError):
                draining.result(1)
        assert draining.result(WAIT_S)
    finally:
        engine.stop()


@pytest.mark.extended
@pytest.mark.parametrize("limit", ["UNACCEPTED_MAX", "UNACCEPTED_S_MAX"])
def test_grpcio_cancels_waiting_calls_beyond_a_limit_and_serves_later_ones(limit, monkeypatch):
    monkeypatch.setattr(f"actcd.net.grpcio.port.{limit}", 1)
    is_ignored = limit == "UNACCEPTED_MAX" and tuple(map(int, grpc.__version__.split(".")[:2])) < (1, 82)
    engine, resumed = Engine("grpcio"), threading.Event()
    try:
        with engine.channel() as channel:
            echo = unary_unary(channel, "Echo")
            echo(b"", timeout=WAIT_S)
            engine.loop.call_soon_threadsafe(resumed.wait)
            calls = [echo.future(b"", timeout=WAIT_S) for _ in range(100)]
            time.sleep(3)  # the calls age
            resumed.set()
            assert {each.code().name for each in calls} == ({"OK"} if is_ignored else {"OK", "CANCELLED"})
            assert echo(b"later", timeout=WAIT_S) == b"later"
    finally:
        resumed.set()
        engine.stop()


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


def test_http_and_grpc_share_a_port(native: Engine) -> None:
    """One port serves HTTP/1.1 and plain HTTP/2 next to gRPC. The client is curl, which most users have."""
    curl = shutil.which("curl")
    if curl is None:
        pytest.skip("no curl")
    url = f"http://127.0.0.1:{native.port}/a%20b?q=1"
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
