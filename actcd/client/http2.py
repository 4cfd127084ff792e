"""The client's side of gRPC over HTTP/2, without I/O.

Owns the frames, flow control windows and calls of one connection.  The client announces a header table of size zero, so
equal header blocks have equal meanings, and each is decoded once.  Knows no sockets, TLS or etcd; time is an argument.
"""

from __future__ import annotations

import zlib
from collections import deque
from struct import Struct
from typing import Final, NamedTuple

from actcd.client.call import CALL_WINDOW_BYTES, PREFIX, Call, Inbox, TooLargeError
from actcd.client.headers import read_block
from actcd.client.outcome import (
    CANCELLED,
    INTERNAL,
    RESOURCE_EXHAUSTED,
    UNAVAILABLE,
    MismatchError,
    Outcome,
    WireError,
    describe_stranger,
    may_be_settings,
)

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
ACK: Final = 0x1
END_STREAM: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
PRIORITIZED: Final = 0x20

HEADER_TABLE_SIZE: Final = 1
ENABLE_PUSH: Final = 2
MAX_CONCURRENT_STREAMS: Final = 3
INITIAL_WINDOW_SIZE: Final = 4
MAX_FRAME_SIZE: Final = 5

NO_ERROR: Final = 0
CANCEL: Final = 8

FRAME_BYTES_MAX: Final = 16_384
"""Payload of the largest frame that either side may send without asking."""
TABLE_BYTES_DEFAULT: Final = 4096
WINDOW_BYTES_DEFAULT: Final = 65_535
WINDOW_BYTES_MAX: Final = 0x7FFF_FFFF
BLOCKS_MAX: Final = 256
"""Maximum number of decoded header blocks that a connection caches."""

_EMPTY_TABLE: Final = b"\x20"
"""HPACK's update of the table's size to 0."""
_HEAD: Final = Struct(">IBI")
"""Length (24 bits) and type of a frame, flags, stream id."""
_HEAD_AND_PREFIX: Final = Struct(">IBIBI")
_SETTING: Final = Struct(">HI")
_UINT32: Final = Struct(">I")
_RESET: Final = Struct(">IBII")


class Limits(NamedTuple):
    """The limits and keep-alive settings of a connection."""

    ping_after_s: float = 1.0
    """Seconds of silence before a connection with open calls sends a PING.  Checked once per second."""
    ping_interval_s: float = 6.0
    """Minimum seconds between PINGs.  etcd closes connections that send them more often than every 5 s."""
    ping_timeout_s: float = 4.0
    pings_when_idle: bool = False
    """Whether connections without open calls send PINGs, too."""
    message_bytes_max: int = 0x7FFF_FFFF


LIMITS: Final = Limits()


class Connection:
    """One HTTP/2 connection.  Belongs to one thread at a time; take_output() is to be sent after each method."""

    def __init__(self, limits: Limits = LIMITS) -> None:
        self.limits = limits
        self.calls: dict[int, Call] = {}
        self.progressed: list[Inbox] = []
        """Calls and watchers that have progressed since the driver cleared the list."""
        self.is_ready = False
        """Whether the server's SETTINGS have arrived."""
        self.is_open = True
        """Whether new calls may begin."""
        self.closed = ""
        """Why the connection is closed; empty while it is not."""
        self.has_given_up = False
        """Whether the handshake or a call was cancelled or lost.  Its bytes may still be on the way."""
        self.output: list[bytes] = []
        """Frames to be sent."""
        self._rest = b""
        self._next_id = 1
        self._waiting: deque[Call] = deque()
        self._calls_max = 0x7FFF_FFFF
        self._call_window_bytes = WINDOW_BYTES_DEFAULT
        self._send_window = WINDOW_BYTES_DEFAULT
        self._received_bytes = 0
        self._owes_table_size = False
        """Whether the server has reduced its table.  We use none, but must confirm it (RFC 7541, section 4.2)."""
        self._blocks: dict[bytes, tuple[bool, Outcome]] = {}
        """Decoded header blocks: whether each refuses the call, and the outcome if it is the last one."""
        self._unfinished: tuple[int, int, bytes] | None = None
        self._quiet_since_s: float | None = None
        """The start of the server's silence; None until the first check after input."""
        self._pinged_s = 0.0
        self._awaits_ping = False
        self._awaits_input = False
        """Whether a call has begun since the last input.  The silence then adds up over calls that time out."""
        settings = ((HEADER_TABLE_SIZE, 0), (ENABLE_PUSH, 0), (INITIAL_WINDOW_SIZE, CALL_WINDOW_BYTES))
        payload = b"".join(_SETTING.pack(name, value) for name, value in settings)
        self.output.append(PREFACE + _HEAD.pack(len(payload) << 8 | SETTINGS, 0, 0) + payload)
        self.output.append(_RESET.pack(4 << 8 | WINDOW_UPDATE, 0, 0, WINDOW_BYTES_MAX - WINDOW_BYTES_DEFAULT))

    def start(self, block: bytes, message: bytes | None, *, last: bool) -> Call:
        """Begin a call; raises WireError if the connection is closed.

        Its first *message* may be the *last*.  None: it follows.
        """
        if not self.is_open:
            raise WireError(self.closed or "the server takes no more calls on this connection")
        call = Call(self, block)
        if len(self.calls) >= self._calls_max:
            self._waiting.append(call)
        else:
            self._begin(call)
        if message is None:
            return call
        size = len(message) + 5
        if call.id and size <= FRAME_BYTES_MAX and size <= self._send_window and size <= call.send_window:
            self._send_window -= size
            call.send_window -= size
            call.is_sent = last
            head = _HEAD.pack(size << 8 | DATA, END_STREAM if last else 0, call.id)
            self.output.append(head + PREFIX.pack(0, len(message)) + message)
        else:
            self.send(call, message, last=last)
        return call

    def send(self, call: Call, message: bytes, *, last: bool = False) -> None:
        """Send a further message, as far as the server's windows allow; the rest follows."""
        if call.outcome is None:
            call.unsent += PREFIX.pack(0, len(message)) + message
            call.unsent_end = last
            self._send_data(call)

    def finish(self, call: Call) -> None:
        """End the requests of *call*; responses may still arrive."""
        if call.outcome is None:
            call.unsent_end = True
            self._send_data(call)

    def cancel(self, call: Call) -> None:
        """End *call* in any state; its outcome is CANCELLED unless it has one."""
        if call.outcome is None:
            if call.id:
                self.has_given_up = True
                self._reset(call)
            self._end(call, CANCELLED)

    def grant(self, call: Call) -> None:
        """Extend the flow control window by the received bytes, if they are many and the reader keeps up."""
        if call.owed_bytes >= CALL_WINDOW_BYTES // 4 and call.outcome is None and not call.is_backlogged:
            self.output.append(_RESET.pack(4 << 8 | WINDOW_UPDATE, 0, call.id, call.owed_bytes))
            call.owed_bytes = 0

    def take_output(self) -> bytes:
        """Return and clear the pending output."""
        output = b"".join(self.output)
        self.output.clear()
        return output

    def close(self, reason: str) -> None:
        """End all calls, as lost: the connection is closed."""
        self.closed = self.closed or reason
        self.has_given_up |= bool(self.calls)
        self._refuse_waiting(self.closed)
        for call in list(self.calls.values()):
            self._end(call, Outcome(UNAVAILABLE, self.closed, lost=True))

    def retire(self) -> None:
        """Begin no further calls.  Those that have begun continue."""
        self._refuse_waiting("the connection is no longer used")

    def keep_alive(self, now_s: float) -> float:
        """Send a PING if the server is silent, and return the seconds until the next check; raises WireError."""
        if self._quiet_since_s is None:
            self._quiet_since_s = now_s
        quiet_s = now_s - self._quiet_since_s
        if self._awaits_ping:
            if now_s >= self._pinged_s + self.limits.ping_timeout_s:
                raise WireError(f"the server has been silent for {max(quiet_s, now_s - self._pinged_s):.0f} s")
            return self._pinged_s + self.limits.ping_timeout_s - now_s
        due_s = max(self._quiet_since_s + self.limits.ping_after_s, self._pinged_s + self.limits.ping_interval_s)
        if now_s < due_s or not (self.calls or self.limits.pings_when_idle):
            return max(due_s - now_s, 1.0)
        self._pinged_s = now_s
        self._awaits_ping = True
        self.output.append(_HEAD.pack(8 << 8 | PING, 0, 0) + bytes(8))
        return self.limits.ping_timeout_s

    def receive(self, data: bytes) -> None:
        """Process received bytes; raises WireError if they are not HTTP/2."""
        self._quiet_since_s = None
        self._awaits_ping = self._awaits_input = False
        if self._rest:
            data = self._rest + data
        elif 14 <= len(data) <= FRAME_BYTES_MAX and self._take_lone_message(data):
            return
        position, end = 0, len(data)
        while end - position >= 9:
            head, flags, stream_id = _HEAD.unpack_from(data, position)
            if not self.is_ready and (head & 0xFF != SETTINGS or stream_id or head >> 8 > FRAME_BYTES_MAX):
                raise MismatchError(describe_stranger(data))
            start = position + 9
            stop = start + (head >> 8)
            if stop > end:
                break
            position = stop
            kind = head & 0xFF
            call = self.calls.get(stream_id)
            if kind == DATA:
                self._received_bytes += stop - start
                if call is not None:
                    self._data(call, flags, memoryview(data)[start:stop])
            elif kind == HEADERS:
                self._headers(call, flags, stream_id, data[start:stop])
            else:
                self._control(kind, flags, stream_id, data[start:stop])
        self._rest = data[position:]
        if not self.is_ready and self._rest and not may_be_settings(self._rest):
            raise MismatchError(describe_stranger(self._rest))
        if self._received_bytes >= WINDOW_BYTES_MAX // 4:
            self.output.append(_RESET.pack(4 << 8 | WINDOW_UPDATE, 0, 0, self._received_bytes))
            self._received_bytes = 0

    def _take_lone_message(self, data: bytes) -> bool:
        """Take *data* if it is one frame with one plain message, as a live event is, and no window is due."""
        head, flags, stream_id, compressed, size = _HEAD_AND_PREFIX.unpack_from(data)
        if size != len(data) - 14 or head != (size + 5) << 8 | DATA or flags or compressed:
            return False
        call = self.calls.get(stream_id)
        if (
            call is None
            or call.is_partial
            or size > self.limits.message_bytes_max
            or call.owed_bytes >= CALL_WINDOW_BYTES // 4
            or self._received_bytes >= WINDOW_BYTES_MAX // 4
        ):
            return False
        self._received_bytes += size + 5
        call.owed_bytes += size + 5
        call.held_bytes += size
        call.messages.append(data[14:])
        call.deliver()
        return True

    def _data(self, call: Call, flags: int, payload: memoryview) -> None:
        call.owed_bytes += len(payload)
        if flags & PADDED and payload:
            payload = payload[1 : len(payload) - payload[0]]
        try:
            call.feed(payload)
        except zlib.error as error:
            raise WireError(f"cannot decompress a message: {error}") from error
        except TooLargeError as error:
            self._reset(call)
            self._end(call, Outcome(RESOURCE_EXHAUSTED, str(error)))
            return
        if call.messages:
            call.deliver()
        if flags & END_STREAM:
            if not call.is_sent:
                self._reset(call)
            self._end(call, Outcome(INTERNAL, "the server ended the call without a status"))
        elif call.owed_bytes >= CALL_WINDOW_BYTES // 4:
            self.grant(call)

    def _headers(self, call: Call | None, flags: int, stream_id: int, payload: bytes) -> None:
        if flags & PADDED and payload:
            payload = payload[1 : len(payload) - payload[0]]
        if flags & PRIORITIZED:
            payload = payload[5:]
        if not flags & END_HEADERS:
            self._unfinished = (stream_id, flags, payload)
            return
        meaning = self._blocks.get(payload)
        if meaning is None:
            if len(self._blocks) >= BLOCKS_MAX:
                self._blocks.clear()
            meaning = self._blocks[payload] = read_block(payload)
        if call is None:
            return
        is_failure, outcome = meaning
        if flags & END_STREAM:
            if call.is_partial and not outcome.code:
                outcome = Outcome(INTERNAL, "the server ended the call within a message")
            if not call.is_sent:
                self._reset(call)
            self._end(call, outcome)
        elif is_failure:
            self._reset(call)
            self._end(call, outcome)

    def _control(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if (kind in {WINDOW_UPDATE, RST_STREAM} and len(payload) != 4) or (kind == GOAWAY and len(payload) < 8):
            raise WireError(f"the server sent a frame of type {kind} with {len(payload)} bytes")
        if kind == CONTINUATION and self._unfinished is not None:
            stream_id, first_flags, block = self._unfinished
            self._unfinished = None
            self._headers(
                self.calls.get(stream_id),
                first_flags & END_STREAM | flags & END_HEADERS,
                stream_id,
                block + payload,
            )
        elif kind == WINDOW_UPDATE:
            self._widen(stream_id, _UINT32.unpack(payload)[0])
        elif kind == PING and not flags & ACK:
            self.output.append(_HEAD.pack(8 << 8 | PING, ACK, 0) + payload)
        elif kind == SETTINGS and not flags & ACK:
            self._take_settings(payload)
        elif kind == RST_STREAM and (call := self.calls.get(stream_id)) is not None:
            code = _UINT32.unpack(payload)[0]
            text = f"the server reset the call (HTTP/2 error {code})"
            # REFUSED_STREAM proves nothing: HAProxy sends it for requests that it has already forwarded.
            self._end(call, Outcome(UNAVAILABLE, text, lost=True))
        elif kind == GOAWAY:
            self._go_away(payload)

    def _take_settings(self, payload: bytes) -> None:
        for name, value in _SETTING.iter_unpack(payload[: len(payload) // 6 * 6]):
            if name == MAX_CONCURRENT_STREAMS:
                self._calls_max = value
            elif name == HEADER_TABLE_SIZE and value < TABLE_BYTES_DEFAULT:
                self._owes_table_size = True
            elif name == INITIAL_WINDOW_SIZE:
                for call in self.calls.values():
                    call.send_window += value - self._call_window_bytes
                self._call_window_bytes = value
        self.is_ready = True
        self.output.append(_HEAD.pack(SETTINGS, ACK, 0))
        self._begin_waiting()
        for call in list(self.calls.values()):
            self._send_data(call)

    def _go_away(self, payload: bytes) -> None:
        last_id = _UINT32.unpack_from(payload)[0] & 0x7FFF_FFFF
        text = payload[8:].decode(errors="replace") or "the server is shutting down"
        self._refuse_waiting(text)
        for call in [call for call in self.calls.values() if call.id > last_id]:
            self._end(call, Outcome(UNAVAILABLE, text, refused=True, lost=True))

    def _refuse_waiting(self, reason: str) -> None:
        self.is_open = False
        while self._waiting:
            self._end(self._waiting.popleft(), Outcome(UNAVAILABLE, reason, refused=True, lost=True))

    def _widen(self, stream_id: int, increment: int) -> None:
        if not stream_id:
            self._send_window += increment
            for call in list(self.calls.values()):
                if call.unsent:
                    self._send_data(call)
        elif (call_ := self.calls.get(stream_id)) is not None:
            call_.send_window += increment
            self._send_data(call_)

    def _send_data(self, call: Call) -> None:
        while call.id and (call.unsent or call.unsent_end):
            size = max(min(len(call.unsent), FRAME_BYTES_MAX, self._send_window, call.send_window), 0)
            if call.unsent and not size:
                return
            is_last = call.unsent_end and size == len(call.unsent)
            self.output.append(_HEAD.pack(size << 8 | DATA, END_STREAM if is_last else 0, call.id) + call.unsent[:size])
            del call.unsent[:size]
            self._send_window -= size
            call.send_window -= size
            if is_last:
                call.unsent_end, call.is_sent = False, True

    def _begin(self, call: Call) -> None:
        if not self.calls and not self._awaits_input:
            self._quiet_since_s = None  # an idle connection may be silent
        self._awaits_input = True
        stream_id = self._next_id
        self._next_id += 2
        self.is_open = stream_id < 0x7FFF_FFFD
        self.calls[stream_id] = call
        call.id, call.send_window = stream_id, self._call_window_bytes
        kind, block = HEADERS, call.block
        if self._owes_table_size:
            block, self._owes_table_size = _EMPTY_TABLE + block, False
        while len(block) > FRAME_BYTES_MAX:
            self.output.append(_HEAD.pack(FRAME_BYTES_MAX << 8 | kind, 0, stream_id) + block[:FRAME_BYTES_MAX])
            kind, block = CONTINUATION, block[FRAME_BYTES_MAX:]
        self.output.append(_HEAD.pack(len(block) << 8 | kind, END_HEADERS, stream_id) + block)

    def _begin_waiting(self) -> None:
        while self._waiting and self.is_open and len(self.calls) < self._calls_max:
            call = self._waiting.popleft()
            if call.outcome is None:
                self._begin(call)
                self._send_data(call)

    def _reset(self, call: Call) -> None:
        """Close a stream that is open in any direction, before `_end` lets a waiting call take its place."""
        self.output.append(_RESET.pack(4 << 8 | RST_STREAM, 0, call.id, CANCEL))

    def _end(self, call: Call, outcome: Outcome) -> None:
        call.outcome = outcome
        call.unsent.clear()
        call.unsent_end = False
        self.calls.pop(call.id, None)
        call.deliver()
        if self._waiting:
            self._begin_waiting()
