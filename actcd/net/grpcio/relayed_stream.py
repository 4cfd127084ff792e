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


class RelayedStream(Http2Stream):
    def __init__(self, relay: Relay, stream_id: int, request: Request, timeout_s: float, ended: bool) -> None:
        """*timeout_s* is 0 for a call without a deadline."""
        self.connection = self.relay = relay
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
        self._timeout_s = timeout_s
        self._input: list[bytes] = []
        self._prefix = self._envelope_prefix = b""
        self._message_bytes_left = self._envelope_bytes_left = 0
        """For requests and for envelopes: the start of a prefix, and the bytes before the next prefix."""
        self._owes_end = ended
        self._ungranted_bytes = 0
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
        data, at = self._prefix + payload if self._prefix else payload, self._message_bytes_left
        while at + 5 <= len(data) and data[at] <= 1:
            at += 5 + MESSAGE_PREFIX.unpack_from(data, at)[1]
        if at < len(data) and data[at] > 1:
            self.abort(Status(Code.INTERNAL, f"grpc: received unexpected payload format {data[at]}"))
            return False
        self._prefix, self._message_bytes_left = data[at:], max(at - len(data), 0)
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
            self._send_contents(self._envelope_prefix + payload)
        else:
            self.send_data(payload)
        if not self.unsent_bytes:
            self.drained()

    def _send_contents(self, data: bytes) -> None:
        """Send *data* without the prefixes of envelopes (calls.py)."""
        at = 0
        while True:
            if size_bytes := min(self._envelope_bytes_left, len(data) - at):
                self.send_data(data[at : at + size_bytes])
                self._envelope_bytes_left -= size_bytes
                at += size_bytes
            if at + 5 > len(data):
                self._envelope_prefix = data[at:]
                return
            self._envelope_bytes_left = MESSAGE_PREFIX.unpack_from(data, at)[1]
            at += 5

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
            self.link.send(frames.reset_frame(self.link_id, frames.ErrorCode.CANCEL))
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
        self.bucket = self.link = self.call = None
