"""HTTP/1.1 client for requests to other members.

Connections are reused after a complete response.  Used on one event loop only.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, NamedTuple, override
from urllib.parse import urlsplit

from actcd.files.withheld import withhold_socket
from actcd.inputs.addresses import address_of
from actcd.net.dialing import connect_any_async, connect_async
from actcd.net.http1.chunks import LAST_CHUNK, BodyFault, chunk
from actcd.net.http1.response_reader import ResponseReader
from actcd.net.http_proxy import DIRECT, Proxies, connect_proxy, tunnel_async
from actcd.net.rafthttp.causes import cause_after_handshake, cause_of
from actcd.net.supervision import drop_tracebacks
from actcd.net.tls.codec import TlsCodec
from actcd.net.tls.context import TlsConfigurationError
from actcd.net.transport import READ_BYTES, Receiver, Transport

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Sequence

    from actcd.net.tls.context import ClientTls

ANSWER_BYTES_MAX = 64 << 20
"""Longest response body that is accepted; bodies are buffered whole."""

IDLE_PER_URL_MAX = 2
"""Idle connections kept per URL, as in Go.  With more, a cluster in one process could exceed 256 descriptors."""

TIMEOUT_S_MIN = 5.0
"""Shortest read or write timeout.  Peers send heartbeats every third of it (BEAT_S in net.rafthttp.peer)."""


class Answer(NamedTuple):
    """A complete response."""

    status: int
    headers: dict[str, str]
    """Lower-case names."""
    body: bytes


class PeerUnreachable(Exception):
    """The peer did not respond; the message says why."""


async def dial[P: Receiver](
    url: str,
    make: Callable[[], P],
    tls: ClientTls | None,
    timeout_s: float,
    local_address: str = "",
    proxies: Proxies = DIRECT,
) -> P:
    """Connect a new protocol to the peer at *url*, or to its proxy.  Raises PeerUnreachable.

    The connection starts from the IP *local_address*, if that is set.  With TLS, the peer has passed every check of
    *tls* before the protocol's connection_made is called.
    """

    def bind(outgoing: socket.socket) -> None:
        if local_address:
            outgoing.bind(socket.getaddrinfo(local_address, 0)[0][4])  # a pair would lose a zone

    try:
        parts = urlsplit(url)
        is_unix = parts.scheme in {"unix", "unixs"}
        host, port = (parts.hostname or "", 0) if is_unix else address_of(url)
        codec = None
        if parts.scheme in {"https", "unixs"}:
            if tls is None:
                raise PeerUnreachable(f"{url} requires TLS, but no TLS files are configured for peers")
            codec = TlsCodec(tls.context(), tls.server_name or host or "localhost")
        async with asyncio.timeout(timeout_s):
            if is_unix:
                path = parts.netloc + parts.path
                outgoing, _ = await connect_any_async([(socket.AF_UNIX, socket.SOCK_STREAM, 0, "", path)])
            elif (proxy := proxies.for_host(host, port, secure=codec is not None)) is None:
                outgoing = await connect_async(host, port, bind, timeout_s=timeout_s)
            elif codec is None:
                outgoing = await connect_proxy(proxy, bind)
            else:
                outgoing = await tunnel_async(proxy, host, port, bind)
            if codec is not None:
                await _shake_hands(withhold_socket(outgoing), codec)
    except (OSError, ValueError, TimeoutError, TlsConfigurationError) as error:
        drop_tracebacks(error)
        raise PeerUnreachable(f"{url}: {cause_of(error)}") from error
    protocol = make()
    transport = Transport(outgoing, protocol)
    if codec is not None:
        transport.start_tls(codec)
    transport.start()
    return protocol


async def _shake_hands(connected: socket.socket, codec: TlsCodec) -> None:
    """Complete the handshake, or close the socket.  Raises OSError."""
    loop, received = asyncio.get_running_loop(), b""
    with ExitStack() as failed:
        failed.enter_context(connected)
        while True:
            codec.decrypt(received)
            await loop.sock_sendall(connected, codec.encrypt(b""))
            if codec.is_ready:
                break
            if codec.has_ended or not (received := await loop.sock_recv(connected, READ_BYTES)):
                raise ConnectionResetError
        failed.pop_all()


def request_head(
    method: str, path: str, url: str, headers: Sequence[tuple[str, str]], proxies: Proxies = DIRECT
) -> bytes:
    """Encode the head of a request to the peer at *url*.  Without TLS, a proxy gets the whole URL, as from etcd."""
    host = ""
    with suppress(ValueError):  # an invalid URL, which dial reports
        parts = urlsplit(url)
        host = parts.netloc
        if (
            proxies.http is not None
            and parts.scheme == "http"
            and proxies.for_host(*address_of(url), secure=False) is not None
        ):
            path, headers = f"http://{host}{path}", (*headers, *proxies.http.headers)
    fields = (f"{name}: {value}" for name, value in headers)
    lines = [f"{method} {path} HTTP/1.1", f"Host: {host}", *fields, "", ""]
    return "\r\n".join(lines).encode("utf-8", "replace")


class _Exchange(Receiver):
    """A connection that carries one request at a time."""

    def __init__(self) -> None:
        self.transport: Transport | None = None
        self._reader = ResponseReader()
        self._body: list[bytes] = []
        self._size_bytes = 0
        self._answered: asyncio.Future[Answer | str] | None = None
        self._follows_handshake = False
        self._writable = asyncio.Event()
        self._writable.set()

    @property
    def usable(self) -> bool:
        """Whether the next request can be sent on this connection."""
        return self.transport is not None and not self.transport.is_closing()

    def begin(self) -> asyncio.Future[Answer | str]:
        """Prepare for a new request, and return the future of its response, or of the reason why there is none.

        An exception in the future would form a cycle with the frame that awaits it.
        """
        self._reader, self._body, self._size_bytes = ResponseReader(), [], 0
        self._answered = asyncio.get_running_loop().create_future()
        return self._answered

    def write(self, data: bytes) -> None:
        assert self.transport is not None, "not connected"
        self.transport.write(data)

    async def drained(self) -> None:
        """Wait until the peer has read enough of the sent data."""
        await self._writable.wait()

    def close(self) -> None:
        """Close the connection immediately; unsent data is lost."""
        if self.transport is not None:
            self.transport.abort()

    @override
    def connection_made(self, transport: Transport) -> None:
        self.transport = transport
        self._follows_handshake = transport.get_extra_info("ssl_object") is not None

    @override
    def data_received(self, data: bytes) -> None:
        self._follows_handshake = False
        try:
            piece = self._reader.feed(data)
        except BodyFault as fault:
            self._fail(str(fault))
            return
        self._size_bytes += len(piece)
        if self._size_bytes > ANSWER_BYTES_MAX:
            self._fail(f"the response is longer than {ANSWER_BYTES_MAX} bytes")
            return
        self._body.append(piece)
        if self._reader.done:
            self._succeed()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._writable.set()
        if self._reader.done:
            return
        try:
            self._reader.end()
        except BodyFault as fault:
            self._fail(cause_after_handshake(exc) if self._follows_handshake else cause_of(exc or fault))
        else:
            self._succeed()

    @override
    def pause_writing(self) -> None:
        self._writable.clear()

    @override
    def resume_writing(self) -> None:
        self._writable.set()

    def _succeed(self) -> None:
        answered, self._answered = self._answered, None
        if not self._reader.keeps_alive:
            self.close()
        if answered is not None and not answered.done():
            answered.set_result(Answer(self._reader.status, self._reader.headers, b"".join(self._body)))

    def _fail(self, reason: str) -> None:
        answered, self._answered = self._answered, None
        self.close()
        if answered is not None and not answered.done():
            answered.set_result(reason)


def _answer_in(outcome: Answer | str) -> Answer:
    if isinstance(outcome, str):
        raise PeerUnreachable(outcome)
    return outcome


class PeerClient:
    """Sends requests to peers.  Methods raise PeerUnreachable if no response arrives in time."""

    def __init__(
        self,
        tls: ClientTls | None,
        dial_timeout_s: float,
        *,
        read_timeout_s: float = TIMEOUT_S_MIN,
        write_timeout_s: float = TIMEOUT_S_MIN,
        local_address: str = "",
        proxies: Proxies = DIRECT,
    ) -> None:
        """Configure timeouts, the source address and proxies.

        A connection counts as broken if nothing is received for *read_timeout_s*, or if the peer reads nothing for
        *write_timeout_s*.  *local_address* replaces the source address that the system would choose.
        """
        self.read_timeout_s = read_timeout_s
        self.write_timeout_s = write_timeout_s
        self.proxies = proxies
        self._tls = tls
        self._dial_timeout_s = dial_timeout_s
        self._local_address = local_address
        self._idle: dict[str, list[_Exchange]] = {}
        self._is_closed = False

    async def dial[P: Receiver](self, url: str, make: Callable[[], P]) -> P:
        """Connect a new protocol to the peer at *url*."""
        return await dial(url, make, self._tls, self._dial_timeout_s, self._local_address, self.proxies)

    def encode(self, url: str, method: str, path: str, headers: Sequence[tuple[str, str]], body: bytes) -> bytes:
        """Encode a whole request to the peer at *url*."""
        sized = [*headers, ("Content-Length", str(len(body)))] if body or method == "POST" else headers
        return request_head(method, path, url, sized, self.proxies) + body

    async def ask(
        self,
        url: str,
        method: str,
        path: str,
        headers: Sequence[tuple[str, str]],
        body: bytes,
        timeout_s: float,
        *,
        may_repeat: bool = True,
    ) -> Answer:
        """Send one request and return its response.

        If a reused connection turns out closed, and the peer *may_repeat* the request, a new one is tried.  A timeout
        is final, or the wait would double.
        """
        question = self.encode(url, method, path, headers, body)
        idle = self._idle.setdefault(url, [])
        while idle:
            exchange = idle.pop()
            if exchange.usable:
                try:
                    return await self._ask(exchange, url, question, timeout_s)
                except PeerUnreachable as error:
                    if not may_repeat or isinstance(error.__cause__, TimeoutError):
                        raise
                    break
        exchange = await self.dial(url, _Exchange)
        return await self._ask(exchange, url, question, timeout_s)

    async def upload(
        self,
        url: str,
        path: str,
        headers: Sequence[tuple[str, str]],
        pieces: AsyncIterator[bytes],
        timeout_s: float,
        answer_timeout_s: float,
    ) -> Answer:
        """POST *pieces* as they become available, on a connection of their own.

        The peer has *timeout_s* to read each piece, and *answer_timeout_s* to respond after the last one.
        """
        exchange = await self.dial(url, _Exchange)
        try:
            answered = exchange.begin()
            chunked = [*headers, ("Transfer-Encoding", "chunked"), ("Connection", "close")]
            exchange.write(request_head("POST", path, url, chunked, self.proxies))
            async for piece in pieces:
                if answered.done() or not exchange.usable:
                    break  # rejected or disconnected
                exchange.write(chunk(piece))
                async with asyncio.timeout(timeout_s):
                    await exchange.drained()
            if not answered.done() and exchange.usable:
                exchange.write(LAST_CHUNK)
            async with asyncio.timeout(answer_timeout_s):
                return _answer_in(await answered)
        except TimeoutError as error:
            raise PeerUnreachable(f"{url}: no response in time") from error
        finally:
            exchange.close()

    def close(self) -> None:
        """Close the idle connections now, and the others when their requests end."""
        self._is_closed = True
        for url in list(self._idle):
            self.close_idle(url)

    def close_idle(self, url: str) -> None:
        for exchange in self._idle.pop(url, ()):
            exchange.close()

    async def _ask(self, exchange: _Exchange, url: str, question: bytes, timeout_s: float) -> Answer:
        answered = exchange.begin()
        exchange.write(question)
        try:
            async with asyncio.timeout(timeout_s):
                answer = _answer_in(await answered)
        except TimeoutError as error:
            exchange.close()
            raise PeerUnreachable(f"{url}: no response within {timeout_s} s") from error
        except asyncio.CancelledError:
            exchange.close()
            raise
        idle = self._idle.setdefault(url, [])
        if exchange.usable and not self._is_closed and len(idle) < IDLE_PER_URL_MAX:
            idle.append(exchange)
        else:
            exchange.close()
        return answer
