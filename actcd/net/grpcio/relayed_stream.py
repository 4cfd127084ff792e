"""A client's gRPC stream, which continues as a stream of the link to grpcio.

Its messages pass unread in both directions.  Each side gets more window only when the other has taken all bytes so far.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.net.http2 import frames
from actcd.net.http2.grpc_framing import MESSAGE_PREFIX, trailers_frame
from actcd.net.http2.grpc_unary import DEADLINE
from actcd.net.http2.stream import Http2Stream
from actcd.net.rpc import Code, Status

if TYPE_CHECKING:
    from actcd.net.grpcio.calls import GrpcioCall
    from actcd.net.grpcio.link import Link
    from actcd.net.grpcio.relay import Relay
    from actcd.net.http2.request import Request

RESPONSE_WINDOW_BYTES: Final = 256 << 10
"""How far grpcio may be ahead of the client on one stream."""
SERVICE_S: Final = 0.1
"""A waiting call with less time left, and less than half of its timeout, is left to expire.  Otherwise an overloaded
member would work only for calls that are about to expire."""

_PREFIX_BYTES: Final = MESSAGE_PREFIX.size
_COMPRESSED: Final = 1
"""The highest valid flag, which is the first byte of a message's prefix."""


class RelayedStream(Http2Stream):
    def __init__(self, relay: Relay, stream_id: int, request: Request, timeout_s: float, ended: bool) -> None:
        """*timeout_s* is 0 for a call without a deadline."""
        self.connection = relay
        self.relay = relay
        self.stream_id = stream_id
        self.request = request
        self.remote_open = not ended
        self.body_bytes_left = request.content_length
        self.deadline_s = relay.last_read_s + timeout_s if timeout_s else None
        self.number = b""
        """The name of this call in grpcio, once it is admitted."""
        self.call: GrpcioCall | None = None
        """Set once grpcio has delivered the call."""
        self.link: Link | None = None
        self.link_id = 0
        self.link_window_delta = 0
        """The window for the request, minus the link's initial one."""
        self.has_envelopes = request.unary is None
        """Whether the response arrives in envelopes (envelopes.py)."""
        self._timeout_s = timeout_s
        self._input: list[bytes] = []
        """The payloads of the request that grpcio has not got yet."""
        self._prefix = b""
        """The start of a request's prefix whose end has not arrived."""
        self._message_bytes_left = 0
        """The bytes of the request before its next prefix."""
        self._envelope_prefix = b""
        """The start of an envelope's prefix whose end has not arrived."""
        self._envelope_bytes_left = 0
        """The bytes of the response before the next envelope."""
        self._owes_end = ended
        """Whether the client has ended its request, and grpcio has not been notified."""
        self._ungranted_bytes = 0
        """The bytes of the response since the last window update to grpcio."""
        if request.unary is None:
            self.counted_bytes_max = 0
        if self.deadline_s is not None:
            self.bucket = relay.server.deadlines.add(self, self.deadline_s)

    def has_time(self, now_s: float) -> bool:
        return self.deadline_s is None or self.deadline_s - now_s >= min(SERVICE_S, self._timeout_s / 2)

    # -- the request ---------------------------------------------------------------------------------------------------

    def receive(self, payload: bytes, ended: bool) -> None:
        if not self.done and self._check_prefixes(payload):
            if self._input and len(self._input[-1]) + len(payload) <= frames.PAYLOAD_BYTES_DEFAULT:
                self._input[-1] += payload
            else:
                self._input.append(payload)
            self._owes_end = ended
            self.relay.buffered_bytes += len(payload)
            if self.link is not None:
                self.link.enqueue(self)

    def _check_prefixes(self, payload: bytes) -> bool:
        """Abort the call and return False if a message has an unknown flag.  grpcio would deliver it as empty."""
        data = self._prefix + payload if self._prefix else payload
        at = self._message_bytes_left
        while at + _PREFIX_BYTES <= len(data) and data[at] <= _COMPRESSED:
            at += _PREFIX_BYTES + _size_in_prefix(data, at)
        if at < len(data) and data[at] > _COMPRESSED:
            self.abort(Status(Code.INTERNAL, f"grpc: received unexpected payload format {data[at]}"))
            return False
        self._prefix = data[at:]
        self._message_bytes_left = max(at - len(data), 0)
        return True

    def upload(self) -> tuple[int, int]:
        return 0, 0

    def send_input(self, link: Link, room_bytes: int) -> bool:
        """Send a frame with at most *room_bytes* of the request; return whether more of it waits."""
        payload = self._input.pop(0) if self._input else b""
        if len(payload) > room_bytes:
            self._input.insert(0, payload[room_bytes:])
            payload = payload[:room_bytes]
        self.relay.buffered_bytes -= len(payload)
        is_last = self._owes_end and not self._input
        if payload or is_last:
            link.send_data(self, payload, frames.END_STREAM if is_last else 0)
        if self._input:
            return True
        self._owes_end = False
        self.grant()
        return False

    # -- the response --------------------------------------------------------------------------------------------------

    def pass_headers(self, block: bytes, is_last: bool) -> None:
        if is_last:
            self._detach()
            self.finish_with(frames.header_frames(frames.END_STREAM, self.stream_id, block))
        else:
            self.headers_sent = True
            self.relay.out.append(frames.header_frames(0, self.stream_id, block))
            self.relay.schedule_flush()

    def pass_data(self, payload: bytes) -> None:
        self._ungranted_bytes += len(payload)
        if self.has_envelopes:
            self._send_contents(self._envelope_prefix + payload if self._envelope_prefix else payload)
        else:
            self.send_data(payload)
        if not self.unsent_bytes:
            self.drained()

    def _send_contents(self, data: bytes) -> None:
        """Send *data* without the prefixes of envelopes."""
        at = 0
        while True:
            size_bytes = min(self._envelope_bytes_left, len(data) - at)
            if size_bytes:
                self.send_data(data[at : at + size_bytes])
                self._envelope_bytes_left -= size_bytes
                at += size_bytes
            if at + _PREFIX_BYTES > len(data):
                self._envelope_prefix = data[at:]
                return
            self._envelope_bytes_left = _size_in_prefix(data, at)
            at += _PREFIX_BYTES

    def drained(self) -> None:
        if self.link is not None and self._ungranted_bytes >= RESPONSE_WINDOW_BYTES // 2:
            self.link.send(frames.window_update_frame(self.link_id, self._ungranted_bytes))
            self._ungranted_bytes = 0
        super().drained()

    # -- the end -------------------------------------------------------------------------------------------------------

    def expired(self, now_s: float) -> None:
        del now_s
        self.abort(DEADLINE)

    def abort(self, status: Status) -> None:
        """End the stream without grpcio; queued data is dropped."""
        self.lost(status)
        self.drop_queue()
        self.finish_with(trailers_frame(self.stream_id, status, alone=not self.headers_sent))

    def lost(self, status: Status) -> None:
        if self.done:
            return
        if self.link is not None:
            self.link.reset(self)
        if self.call is None:
            self.relay.withdraw(self)
            self.request.tally.started += 1
            self.request.tally.end(status.code)
        self._detach()

    def _detach(self) -> None:
        self.done = True
        while self._input:
            self.relay.buffered_bytes -= len(self._input.pop())
        if self.bucket is not None:
            self.bucket.pop(self, None)
        if self.link is not None:
            self.link.remove(self)
        if self.call is None:
            self.relay.admission.end(self.number)
        else:
            self.call.follow()
        self.bucket = None
        self.link = None
        self.call = None


def _size_in_prefix(data: bytes, at: int) -> int:
    size_bytes: int = MESSAGE_PREFIX.unpack_from(data, at)[1]
    return size_bytes
