"""Long-running streams: they are listed while they are open, and ended together."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from actcd.actors.extensions.inprocess import InProcessStream
from actcd.net.http2 import frames
from actcd.net.rpc import OK, Code, HttpRequest, Limits, Routes, Status
from actcd.proto.rpc_pb2 import WatchResponse
from actcd.services.gateway.calls import GatewayStream
from actcd.services.gateway.lines import Lines
from actcd.services.interceptors.long_running import LONG_RUNNING_METHODS, LongRunningStreams
from actcd.services.routes import client_routes
from tests.support.fake_node import FakeNode
from tests.unit.net.harness import FrameClient, Recorder, World, data

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.rpc import Stream

WATCH = "/etcdserverpb.Watch/Watch"
STOPPED = Status(Code.UNAVAILABLE, "stopped")


class FakeStream:
    """A stream that records its end."""

    method = WATCH
    peer = "somebody"

    def __init__(self) -> None:
        self.ended: list[Status] = []

    def finish(self, status: Status) -> None:
        self.ended.append(status)


class Refusing(Recorder):
    """A handler that raises an exception for every message."""

    def on_message(self, message: bytes) -> None:
        raise ValueError(message)


def finishing(stream: Stream) -> Recorder:
    """Open a stream that ends immediately."""
    stream.finish(STOPPED)
    return Recorder(stream)


def raising(_stream: Stream) -> Recorder:
    """Fail to open a stream."""
    raise ValueError(WATCH)


class Watched:
    """An HTTP/2 connection with a single watch."""

    def __init__(self, method: Callable[[Stream], Recorder] = Recorder, timeout: str | None = None) -> None:
        self.endless = LongRunningStreams()
        self.opened: list[Recorder] = []

        def opened(stream: Stream) -> Recorder:
            self.opened.append(method(stream))
            return self.opened[-1]

        world = World(Limits(receive_message_bytes_max=1000))
        world.commons.routes = self.endless.followed(Routes({}, {WATCH: opened}))
        self.client = FrameClient(world)
        deadline = () if timeout is None else (("grpc-timeout", timeout),)
        self.client.feed(self.client.headers(1, (":path", WATCH), *deadline))


def test_a_stream_that_opens_during_a_stop_ends_at_once() -> None:
    watched = Watched()
    watched.endless.close(Status(Code.UNAVAILABLE, "stopped"))
    watched.client.feed(watched.client.headers(3, (":path", WATCH)))
    assert watched.client.outcome(3)[1]["grpc-message"] == "stopped"
    assert (len(watched.opened), watched.client.connection.streams) == (1, {})


def _reset(watched: Watched) -> None:
    watched.client.feed(frames.reset_frame(1, frames.ErrorCode.CANCEL))


def _lose(watched: Watched) -> None:
    watched.client.connection.connection_lost(None)
    watched.client.world.loop.turn()


def _close(watched: Watched) -> None:
    watched.client.connection.close()
    watched.client.world.loop.turn()


def _half_close(watched: Watched) -> None:
    watched.client.feed(data(1, b"message"))
    watched.opened[0].stream.finish(OK)
    watched.client.world.loop.turn()


def _too_large(watched: Watched) -> None:
    watched.client.feed(data(1, bytes(2000), end=False))


def _torn(watched: Watched) -> None:
    watched.client.feed(frames.frame(frames.DATA, frames.END_STREAM, 1, b"\0\0"))


def _after_the_end(watched: Watched) -> None:
    watched.client.feed(data(1, b""), data(1, b""))


def _broken_connection(watched: Watched) -> None:
    watched.client.feed(frames.frame(frames.PING, 0, 1, bytes(8)))


def _unread(watched: Watched) -> None:
    """End a stream whose client opens no window. The end waits for the window, and then the connection is lost."""
    watched.opened[0].stream.send(bytes(200_000))
    watched.opened[0].stream.finish(OK)
    watched.client.world.loop.turn()
    assert len(watched.endless.open_streams()) == 1
    _lose(watched)


@pytest.mark.parametrize(
    "end",
    [_reset, _lose, _close, _half_close, _too_large, _torn, _after_the_end, _broken_connection, _unread],
)
def test_a_stream_of_http2_is_forgotten_however_it_ends(end: Callable[[Watched], None]) -> None:
    """Otherwise a watch would stay in memory after its end, together with its connection.

    Clients could create any number.
    """
    watched = Watched()
    assert watched.endless.open_streams() == [(WATCH, "192.0.2.1:4321")]
    end(watched)
    assert watched.endless.open_streams() == []
    assert isinstance(watched.opened[0].told[-1], Status)


@pytest.mark.parametrize("method", [finishing, raising])
def test_a_stream_that_fails_to_open_is_not_listed(contained, method: Callable[[Stream], Recorder]) -> None:
    """A method may reject the stream immediately. One that fails is never notified of the end."""
    watched = Watched(method)
    watched.client.world.loop.turn()
    assert watched.endless.open_streams() == []


def test_a_stream_is_forgotten_at_its_deadline_and_after_a_bug(contained) -> None:
    """In both cases the engine ends the stream, not the client or the service."""
    timed = Watched(timeout="1S")
    timed.client.world.loop.advance(2.0)
    assert timed.endless.open_streams() == []
    faulty = Watched(Refusing)
    faulty.client.feed(data(1, b"message", end=False))
    assert faulty.endless.open_streams() == []


class Web:
    """An HttpResponder: the response to a request of the gateway."""

    leave: Callable[[], None]
    unsent_bytes = 0
    done = False

    def follow(
        self, _on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        self.leave = on_closed

    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        pass

    def write(self, chunk: bytes) -> None:
        pass

    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        pass

    def end(self) -> None:
        pass

    def upgrade(self, *_anything: object) -> None:
        """Not supported."""


@pytest.mark.parametrize("way", ["finish", "leave", "expire", "too large"])
def test_a_stream_of_the_gateway_is_forgotten_however_it_ends(way: str) -> None:
    """JSON clients use the same methods, with another kind of stream."""
    endless = LongRunningStreams()
    method = endless.followed(Routes({}, {WATCH: Recorder})).streams[WATCH]
    web, routes = Web(), Routes({}, {})
    request = HttpRequest("POST", "/v3/watch", "", {}, b"", "192.0.2.1:1", False, None)
    tally = routes.tallies.find(WATCH)
    stream = GatewayStream(
        FakeNode(),
        WATCH,
        {},
        request,
        0.0,
        tally,
        web,
        Lines(WatchResponse),
        message_bytes_max=100,
    )
    stream.open(method, [b"message"], live=True)
    assert len(endless.open_streams()) == 1
    ways: dict[str, Callable[[], None]] = {
        "finish": lambda: stream.finish(OK),
        "leave": web.leave,
        "expire": stream.expired,
        "too large": lambda: stream.more(bytes(200)),
    }
    ways[way]()
    assert endless.open_streams() == []


@pytest.mark.parametrize("way", ["finish", "cancel", "before it begins"])
def test_a_stream_of_an_extension_is_forgotten_however_it_ends(way: str) -> None:
    """Extensions open and close streams while a member runs."""
    endless = LongRunningStreams()
    method = endless.followed(Routes({}, {WATCH: Recorder})).streams[WATCH]
    stream = InProcessStream(WATCH, lambda _said: None)
    if way == "before it begins":
        stream.cancel()
    stream.open(method(stream))
    if way == "finish":
        stream.finish(OK)
    elif way == "cancel":
        stream.cancel()
    assert endless.open_streams() == []


def test_only_endless_streams_are_ended() -> None:
    """A snapshot gets time to finish. A watch would never finish."""
    endless = LongRunningStreams()
    methods = dict.fromkeys([*LONG_RUNNING_METHODS, "/etcdserverpb.Maintenance/Snapshot"], Recorder)
    routes = endless.followed(Routes({}, methods))
    streams: dict[str, Any] = {path: FakeStream() for path in methods}
    for path, stream in streams.items():
        routes.streams[path](stream)
    gone: Any = FakeStream()
    routes.streams[WATCH](gone).on_closed(OK)
    endless.finish(STOPPED)
    assert {path for path, stream in streams.items() if stream.ended == [STOPPED]} == LONG_RUNNING_METHODS
    assert gone.ended == []


def test_the_listed_methods_exist() -> None:
    """A renamed method must not drop out of the list."""
    assert set(client_routes(FakeNode()).streams) >= LONG_RUNNING_METHODS
