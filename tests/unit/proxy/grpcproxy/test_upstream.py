"""UpstreamActor and its channels: calls in flight when addresses or certificates change."""

from __future__ import annotations

import asyncio
import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import structlog

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.client.aio.identity import EMPTY_WATCH
from actcd.client.endpoints import Endpoint
from actcd.client.http2 import Connection
from actcd.net.tls.context import ReloadingValue, TlsFiles
from actcd.proto.rpc_pb2 import Member, MemberListResponse, WatchResponse
from actcd.proxy.grpcproxy.settings import Upstream
from actcd.proxy.grpcproxy.upstream.actor import UpstreamActor
from actcd.proxy.grpcproxy.upstream.credentials import upstream_tls
from actcd.proxy.grpcproxy.upstream.members import LEAVING_S
from tests.support.pki import Authority

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from actcd.actors.runtime.address import Address
    from actcd.proxy.grpcproxy.upstream.targets import Target

WAIT_S = 10.0


class Channels:
    """Creates connected channels, and records their creation and their draining."""

    def __init__(self) -> None:
        self.made: list[str] = []
        self.drained: dict[str, float] = {}
        self._changed = threading.Condition()

    async def __call__(self, target: Target, /) -> Any:
        endpoint = str(target)
        self._note(lambda: self.made.append(endpoint))
        return Channel(endpoint, self)

    def drain(self, endpoint: str, timeout_s: float) -> None:
        """Record that a channel is used for its present calls only."""
        self._note(lambda: self.drained.update({endpoint: timeout_s}))

    def wait_for(self, made_count: int, drained_count: int) -> None:
        """Wait until at least this many channels were created and drained."""
        with self._changed:
            enough = lambda: len(self.made) >= made_count and len(self.drained) >= drained_count  # noqa: E731
            assert self._changed.wait_for(enough, WAIT_S), (self.made, self.drained)

    def _note(self, change: Any) -> None:
        with self._changed:
            change()
            self._changed.notify_all()


class Channel:
    """A channel that is always connected, and answers only the request for its cluster id."""

    endpoint = Endpoint("localhost", 1, tls=False)
    is_usable = True
    peer_address = "127.0.0.1"

    def __init__(self, endpoint: str, channels: Channels) -> None:
        self._endpoint = endpoint
        self._channels = channels
        self.http2 = Connection()

    async def start(self, block: bytes, message: bytes, *, last: bool) -> Any:
        if message != EMPTY_WATCH.SerializeToString():
            await asyncio.Event().wait()
        return self.http2.start(block, message, last=last)

    async def receive(self, *_: Any) -> bytes:
        return WatchResponse(header={"cluster_id": 1}).SerializeToString()

    async def cancel(self, call: Any) -> None:
        self.http2.cancel(call)

    async def wait_until_unusable(self) -> None:
        await asyncio.Event().wait()

    def drain(self, timeout_s: float) -> None:
        self._channels.drain(self._endpoint, timeout_s)


@contextmanager
def upstream(settings: Upstream, channels: Channels) -> Iterator[Address[Any]]:
    """Run an UpstreamActor, which must not crash."""
    crashes: list[BaseException] = []
    dispatcher = LoopDispatcher(lambda _, error: crashes.append(error), "Under test")
    logger = structlog.stdlib.BoundLogger(None, [structlog.testing.LogCapture()], {})
    ref = UpstreamActor.start(dispatcher, settings=settings, connect=channels, logger=logger)
    try:
        yield ref
    finally:
        ref.stop(timeout=WAIT_S)
        dispatcher.close()
    assert crashes == []


def test_calls_in_flight_finish_at_their_old_address() -> None:
    """After its start, the proxy learns the members' own addresses, which are often the same under other names."""
    channels = Channels()
    answer = MemberListResponse(members=[Member(ID=1, name="m", clientURLs=["http://127.0.0.1:1"])])
    with upstream(Upstream(endpoints=("localhost:1",)), channels) as actor:
        channels.wait_for(1, 0)
        actor.tell(Reply(0, answer.SerializeToString()))
        channels.wait_for(2, 1)
    assert channels.made == ["localhost:1", "127.0.0.1:1"]
    assert channels.drained["localhost:1"] == LEAVING_S


def test_new_connections_use_the_replaced_certificate(tmp_path: Path) -> None:
    """Otherwise members would reject the proxy after its first certificate has expired. Calls in flight may finish."""
    authority = Authority(tmp_path)
    shown = authority.issue("proxy", common_name="")
    log = structlog.wrap_logger(structlog.testing.CapturingLogger())
    tls = ReloadingValue(TlsFiles(shown.pem, shown.key, trusted_ca=authority.pem), upstream_tls, log)
    channels = Channels()
    with upstream(Upstream(endpoints=("localhost:1",), tls=tls), channels) as actor:
        channels.wait_for(1, 0)
        actor.tell(Tick(10.0))
        authority.issue("proxy", common_name="")
        actor.tell(Tick(20.0))
        channels.wait_for(2, 1)
        assert channels.drained == {"localhost:1": LEAVING_S}
        authority.issue("proxy", common_name="root")  # which is not used
        actor.tell(Tick(30.0))
        channels.drained.clear()
        authority.issue("proxy", common_name="")
        actor.tell(Tick(40.0))
        channels.wait_for(3, 1)
    assert channels.made == ["localhost:1"] * 3
