"""A WatchHub with a fake store."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.mvcc.watch.hub import WatchHub
from actcd.core.mvcc.watch.streams import StreamId, WatchCreate
from actcd.proto import rpc_pb2
from tests.support.fake_watch_history import FakeHistory, FakeStore, response_of

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.hub import Frame

ONE, TWO = StreamId(1), StreamId(2)


class Watching:
    """A store, a WatchHub and two open streams."""

    def __init__(self, fragment_size_bytes: int = 1 << 21) -> None:
        self.store = FakeStore()
        self.hub = WatchHub(header=self._header, fragment_size_bytes=fragment_size_bytes, revision=1)
        for stream in (ONE, TWO):
            self.hub.open_stream(stream, now_s=0, progress_interval_s=10)

    @staticmethod
    def _header(revision: int) -> bytes:
        return bytes(rpc_pb2.WatchResponse(header={"member_id": 4, "revision": revision}).SerializeToString())

    def history(self) -> FakeHistory:
        return self.store.history()

    def create(self, request: WatchCreate, stream: StreamId = ONE) -> rpc_pb2.WatchResponse:
        [response] = read(self.hub.create(stream, request, self.history()))
        return response

    def put(self, key: bytes, value: bytes = b"v") -> list[rpc_pb2.WatchResponse]:
        return self.change((key, value))

    def change(self, *changes: tuple[bytes, bytes | None]) -> list[rpc_pb2.WatchResponse]:
        return read(self.hub.notify([self.store.change(*changes)]))

    def catch_up(self) -> list[rpc_pb2.WatchResponse]:
        return read(self.hub.catch_up(self.history(), watchers_max=512))

    def progress(self, stream: StreamId = ONE) -> list[rpc_pb2.WatchResponse]:
        return read(self.hub.request_progress(stream, self.history()))


def read(frames: list[Frame]) -> list[rpc_pb2.WatchResponse]:
    return [response_of(frame) for frame in frames]


def keys(response: rpc_pb2.WatchResponse) -> list[bytes]:
    return [event.kv.key for event in response.events]
