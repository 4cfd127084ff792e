"""A call in a relay: it waits there with its frames, until it is passed to grpcio.

Its header block is encoded anew, without HPACK's table.  So a waiting call can be dropped, and grpcio gets the
remaining timeout.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.net.http2 import frames
from actcd.net.http2.grpc_framing import trailers_frame
from actcd.net.http2.grpc_unary import DEADLINE
from actcd.net.http2.headers import encode_literal
from actcd.net.http2.stream import Http2Stream

if TYPE_CHECKING:
    from actcd.net.grpcio.link import Link
    from actcd.net.http2.request import Request
    from actcd.net.rpc import Status

OVERHEAD_BYTES: Final = 64
"""The memory of a waiting frame, beyond its bytes."""
SERVICE_S: Final = 0.1
"""A call with less time left, and less than half of its timeout, is left to expire.  Otherwise an overloaded member
would work only for calls that are about to expire."""
_TIMEOUT: Final = b"grpc-timeout"
_TIMEOUT_VALUE_MAX: Final = 99_999_999


class RelayedStream(Http2Stream):
    def __init__(self, link: Link, stream_id: int, request: Request, timeout_s: float, ended: bool) -> None:
        """*timeout_s* is 0 for a call without a deadline."""
        self.connection = link.relay
        self.stream_id = stream_id
        self.remote_open = not ended
        self._link = link
        self._request = request
        self._flags = frames.END_STREAM if ended else 0
        self._timeout_s = timeout_s
        self._deadline_s = self.connection.last_read_s + timeout_s
        self._frames: list[bytes] | None = []
        """The frames after the header block; None once the call no longer waits."""
        self._buffered_bytes = self._flow_bytes = 0
        if not request.literal_block:
            request.literal_block = b"".join([encode_literal(*each) for each in request.fields if each[0] != _TIMEOUT])
        self._count(len(request.literal_block) + OVERHEAD_BYTES)

    def relay(self, kind: int, flags: int, payload: bytes) -> None:
        """Pass on a frame of the client, now or with the call."""
        frame = frames.frame(kind, flags, self.stream_id, payload)
        if kind == frames.DATA and flags & frames.END_STREAM:
            self.remote_open = False
        if self._frames is None:
            self._link.send(frame)
        else:
            self._frames.append(frame)
            self._flow_bytes += len(payload) if kind == frames.DATA else 0
            self._count(len(frame) + OVERHEAD_BYTES)

    def pass_on(self, now_s: float) -> bool:
        """Send the waiting call to grpcio; return False if it is too late for that."""
        assert self._frames is not None
        block = self._request.literal_block
        if self._timeout_s:
            left_s = self._deadline_s - now_s
            if left_s < min(SERVICE_S, self._timeout_s / 2):
                self.bucket = self.connection.server.deadlines.add(self, self._deadline_s)
                return False
            block += encode_literal(_TIMEOUT, _timeout_text(left_s))
        self._link.send(frames.header_frames(self._flags, self.stream_id, block))
        for frame in self._frames:
            self._link.send(frame)
        self._stop_waiting()
        return True

    def receive(self, payload: bytes, ended: bool) -> None:
        """Pass on trailers, which gRPC's requests do not have, as the end of the request."""
        self.relay(frames.DATA, frames.END_STREAM if ended else 0, payload)

    def expired(self, now_s: float) -> None:
        del now_s
        self.lost(DEADLINE)
        self.finish_with(trailers_frame(self.stream_id, DEADLINE, alone=True))

    def lost(self, status: Status) -> None:
        if self._frames is None:
            self._link.send(frames.reset_frame(self.stream_id, frames.ErrorCode.CANCEL))
            return
        self._request.tally.started += 1
        self._request.tally.end(status.code)
        self._link.relay.waiting.pop(self, None)
        self.connection.receive_window -= self._flow_bytes  # grpcio will not extend the window for these
        self._stop_waiting()
        if self.bucket is not None:
            self.bucket.pop(self, None)
            self.bucket = None

    def _stop_waiting(self) -> None:
        self._frames = None
        self._count(-self._buffered_bytes)

    def _count(self, change_bytes: int) -> None:
        self._buffered_bytes += change_bytes
        self.connection.buffered_bytes += change_bytes


def _timeout_text(timeout_s: float) -> bytes:
    count = int(timeout_s * 1000) + 1
    return b"%dm" % count if count <= _TIMEOUT_VALUE_MAX else b"%dS" % min(count // 1000 + 1, _TIMEOUT_VALUE_MAX)
