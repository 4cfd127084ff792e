"""A connected socket on an asyncio loop, with or without TLS, which behaves the same in both cases.

asyncio's own transports take twice as long for a small exchange with TLS, cannot close half of a TLS connection, and
stay in reference cycles that only a full garbage collection would free (daemon/process/memory.py).
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from mypy_extensions import mypyc_attr

from actcd.files.withheld import withhold_socket
from actcd.net import supervision

if TYPE_CHECKING:
    from actcd.net.tls.codec import TlsCodec

READ_BYTES: Final = 64 << 10
"""Most bytes of one read.  The C library would map a new buffer for each larger one."""
READS_A_TURN: Final = 8
"""Reads of a full socket in one turn of the loop, unless its protocol pauses."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Receiver:
    """The protocol that a transport calls, like `asyncio.Protocol`.  Its exceptions end only this connection."""

    def connection_made(self, transport: Transport) -> None: ...

    def data_received(self, data: bytes) -> None: ...

    def eof_received(self) -> bool:
        """Return whether the output stays open, although the input has ended."""
        return False

    def pause_writing(self) -> None:
        """Stop writing: the unsent bytes are above their high limit."""

    def resume_writing(self) -> None:
        """Continue to write: the unsent bytes are down to their low limit."""

    def connection_lost(self, exc: Exception | None) -> None: ...


@mypyc_attr(allow_interpreted_subclasses=True)
class Transport:
    """Owns the *connected* socket.  *peer* is the address from accept(), which a reset socket no longer has."""

    def __init__(self, connected: socket.socket, protocol: Receiver, peer: object = None) -> None:
        self._info: dict[str, Any] = {"socket": connected, "peername": peer}
        with suppress(OSError):  # a Unix socket has no TCP_NODELAY, and macOS rejects these calls after a reset
            self._info |= {"sockname": connected.getsockname(), "peername": peer or connected.getpeername()}
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connected.setblocking(False)
        self._socket, self._descriptor = withhold_socket(connected), connected.fileno()
        self._loop = asyncio.get_running_loop()
        self._protocol = protocol
        self._tls: TlsCodec | None = None
        self._unsent = bytearray()
        self._high_bytes, self._low_bytes = 64 << 10, 16 << 10
        self._is_full = self._is_reading = self._is_closing = self._is_lost = False
        self._has_input = self._has_output = True
        """Whether the input, and the output, have not ended yet."""

    def start(self) -> None:
        """Pass the connection to its protocol."""
        self.resume_reading()
        supervision.run(self.abort, self._protocol.connection_made, self)

    def start_tls(self, tls: TlsCodec) -> None:
        """Encrypt all further bytes with *tls*, whose handshake is complete."""
        self._tls = tls
        self._info |= {"ssl_object": tls.session, "peercert": tls.session.getpeercert()}
        self._decrypt(tls, b"")  # the end of the input may have arrived with the handshake

    def get_extra_info(self, name: str) -> Any:
        """Return `socket`, `sockname` or `peername`, and with TLS `ssl_object` or `peercert`; else None."""
        return self._info.get(name)

    def set_protocol(self, protocol: Receiver) -> None:
        self._protocol = protocol

    # -- input ---------------------------------------------------------------------------------------------------------

    def is_reading(self) -> bool:
        return self._is_reading

    def pause_reading(self) -> None:
        if self._is_reading:
            self._is_reading = False
            self._loop.remove_reader(self._descriptor)

    def resume_reading(self) -> None:
        if not self._is_reading and self._has_input and not self._is_closing:
            self._is_reading = True
            self._loop.add_reader(self._descriptor, self._on_readable)

    def _on_readable(self) -> None:
        try:
            reads_count = 1
            while self._read() and self._is_reading and reads_count < READS_A_TURN:
                reads_count += 1
        except Exception as error:  # noqa: BLE001 - the boundary
            supervision.contain(self.abort, error)

    def _read(self) -> bool:
        """Pass one read to the protocol; return whether the socket may have more."""
        tls = self._tls
        try:
            received = b"" if tls is not None and tls.has_ended else self._socket.recv(READ_BYTES)
            data = received if tls is None else self._decrypt(tls, received)
        except BlockingIOError:
            return False
        except OSError as error:
            self._lose(error)
            return False
        if data:
            self._protocol.data_received(data)
        elif not received:
            self.pause_reading()
            self._has_input = False
            if not (self._protocol.eof_received() and self._has_output):
                self.close()
        return len(received) == READ_BYTES

    def _decrypt(self, tls: TlsCodec, received: bytes) -> bytes:
        data = tls.decrypt(received)
        if tls.has_ended:
            with suppress(OSError):  # the socket stays readable, so the protocol gets the end once it reads on
                self._socket.shutdown(socket.SHUT_RD)
        elif tls.has_output:
            self._send(tls.encrypt(b""))
        return data

    # -- output --------------------------------------------------------------------------------------------------------

    def set_write_buffer_limits(self, high: int, low: int) -> None:
        self._high_bytes, self._low_bytes = high, low

    def get_write_buffer_size(self) -> int:
        return len(self._unsent)

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send *data*, unless the output has ended."""
        if self._has_output:
            self._send(data if self._tls is None else self._tls.encrypt(data))

    def _send(self, data: bytes | bytearray | memoryview) -> None:
        if not self._unsent:
            sent_bytes = self._try_to_send(data)
            if sent_bytes == len(data) or self._is_lost:
                return
            data = memoryview(data)[sent_bytes:]
            self._loop.add_writer(self._descriptor, supervision.run, self.abort, self._on_writable)
        self._unsent += data
        if not self._is_full and len(self._unsent) > self._high_bytes:
            self._is_full = True
            self._protocol.pause_writing()

    def _try_to_send(self, data: bytes | bytearray | memoryview) -> int:
        try:
            return self._socket.send(data)
        except BlockingIOError:
            pass
        except OSError as error:
            self._lose(error)
        return 0

    def _on_writable(self) -> None:
        del self._unsent[: self._try_to_send(self._unsent)]
        if not self._unsent:
            self._loop.remove_writer(self._descriptor)
            self._finish_output()
        if self._is_full and len(self._unsent) <= self._low_bytes and not self._is_lost:
            self._is_full = False
            self._protocol.resume_writing()

    # -- the end -------------------------------------------------------------------------------------------------------

    def is_closing(self) -> bool:
        return self._is_closing

    def write_eof(self) -> None:
        """End the output after the buffered bytes.  The connection closes when the input has ended, too."""
        if self._has_output and self._tls is not None:
            self._send(self._tls.end())
        self._has_output = False
        self._finish_output()

    def close(self) -> None:
        """Stop reading, and close after the buffered bytes."""
        self._is_closing = True
        self.pause_reading()
        self.write_eof()

    def abort(self) -> None:
        self._lose(None)

    def _finish_output(self) -> None:
        if self._has_output or self._unsent or self._is_lost:
            return
        if self._is_closing or not self._has_input:
            self.abort()
            return
        try:
            self._socket.shutdown(socket.SHUT_WR)
        except OSError as error:
            self._lose(error)

    def _lose(self, error: OSError | None) -> None:
        """Drop the buffered bytes, and tell the protocol in the next turn."""
        if self._is_lost:
            return
        self._is_lost = self._is_closing = True
        self._has_output = False
        self.pause_reading()
        if self._unsent:
            self._unsent = bytearray()
            self._loop.remove_writer(self._descriptor)
        self._loop.call_soon(self._end, error)

    def _end(self, error: OSError | None) -> None:
        protocol, self._protocol = self._protocol, Receiver()
        supervision.drop_tracebacks(error)
        with self._socket:
            protocol.connection_lost(error)
