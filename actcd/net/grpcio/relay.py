"""An HTTP/2 connection that relays its gRPC streams to grpcio.  It serves plain HTTP itself."""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio.relayed_stream import RelayedStream
from actcd.net.http2.connection import Http2Connection
from actcd.net.rpc import Status

if TYPE_CHECKING:
    from actcd.net.grpcio.admission import Admission
    from actcd.net.http2.request import Request
    from actcd.net.server_state import ServerState
    from actcd.net.transport import Transport

WAITING_BYTES_MAX: Final = 8 << 20
"""The client is not read while the headers of its waiting calls are larger.  That allows about 20,000 calls."""
ENCODINGS: Final = frozenset(("identity", "gzip", "deflate"))


class Relay(Http2Connection):
    def __init__(self, admission: Admission, server: ServerState, transport: Transport) -> None:
        self.admission = admission
        self.waiting: OrderedDict[RelayedStream, None] = OrderedDict()
        """The calls that grpcio has not got yet, oldest first."""
        self._waiting_bytes = 0
        super().__init__(server, transport)
        self.caller = self.peername, self.common_name
        self.widen_windows()  # as grpcio's are: a first large request needs no round trip

    def decode_new(self, block: bytes) -> tuple[Request, float | Status | None] | None:
        found = super().decode_new(block)
        if found is not None:
            found[0].quick = False  # the hot path would bypass open_stream
        return found

    def open_stream(self, stream_id: int, request: Request, timeout_s: float | Status | None, ended: bool) -> None:
        is_call = request.grpc and request.refusal is None and request.encoding in ENCODINGS
        if not is_call or isinstance(timeout_s, Status) or timeout_s == 0.0:
            super().open_stream(stream_id, request, timeout_s, ended)  # which serves plain HTTP, and rejects the rest
            return
        self.timeout_s = timeout_s or self.timeout_s
        stream = RelayedStream(self, stream_id, request, timeout_s or 0.0, ended)
        self.streams[stream_id] = stream
        self.waiting[stream] = None
        self._count_waiting(request.size_bytes)
        self.admission.add(self)

    def pass_calls(self, count: int) -> None:
        """Send up to *count* waiting calls to grpcio."""
        now_s = self.server.now()
        while self.waiting and count:
            stream = self.waiting.popitem(last=False)[0]
            self._count_waiting(-stream.request.size_bytes)
            if stream.has_time(now_s):
                self.admission.enter(stream)
                count -= 1

    def withdraw(self, stream: RelayedStream) -> None:
        if stream in self.waiting:
            del self.waiting[stream]
            self._count_waiting(-stream.request.size_bytes)

    def _count_waiting(self, change_bytes: int) -> None:
        was_full = self._waiting_bytes > WAITING_BYTES_MAX
        self._waiting_bytes += change_bytes
        if was_full != (self._waiting_bytes > WAITING_BYTES_MAX) and not self.ended:
            self.update_reading()

    def update_reading(self) -> None:
        if self._waiting_bytes > WAITING_BYTES_MAX:
            self.transport.pause_reading()
        else:
            super().update_reading()
