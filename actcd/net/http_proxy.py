"""Forward proxies in HTTP_PROXY, HTTPS_PROXY and NO_PROXY: which hosts use them, and tunnels through them.

The variables are read by Go's rules.  urllib's differ: they know no networks such as 10.0.0.0/8 in NO_PROXY, and send
loopback through the proxy.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.inputs.addresses import address_of, host_port
from actcd.net.dialing import connect, connect_async

if TYPE_CHECKING:
    import ipaddress
    import socket
    from collections.abc import Callable, Mapping

HEAD_BYTES_MAX: Final = 16 * 1024
"""Longest response to CONNECT."""


class Proxy(NamedTuple):
    """The address of a forward proxy."""

    host: str
    port: int
    headers: tuple[tuple[str, str], ...] = ()
    """Credentials, for each request to the proxy."""

    def __repr__(self) -> str:
        """Omit the credentials."""
        return f"the proxy {host_port(self.host, self.port)}"


class Proxies(NamedTuple):
    """The proxies for URLs without and with TLS.  By default there are none."""

    http: Proxy | None = None
    https: Proxy | None = None
    exceptions: tuple[str, ...] = ()
    """The entries of NO_PROXY."""

    def for_host(self, host: str, port: int, *, secure: bool) -> Proxy | None:
        """Return the proxy for a connection; None for a direct one.  gRPC counts as *secure*, even without TLS."""
        proxy = self.https if secure else self.http
        return None if proxy is None or self.is_exempt(host, port) else proxy

    def is_exempt(self, host: str, port: int) -> bool:
        """Whether *host* is loopback, or NO_PROXY covers it."""
        host, address = host.lower().removesuffix("."), _address(host)
        if host == "localhost" or (address is not None and address.is_loopback):
            return True
        return any(_covers(entry, host, port) for entry in self.exceptions)


DIRECT: Final = Proxies()


def proxies_in(environment: Mapping[str, str]) -> Proxies:
    """Return the proxies that *environment* names.  Raises ValueError for one that cannot be used."""

    def value(name: str) -> str:
        return environment.get(name, "").strip() or environment.get(name.lower(), "").strip()

    http, https = (_parsed(name, value(name)) for name in ("HTTP_PROXY", "HTTPS_PROXY"))
    return Proxies(http, https, tuple(filter(None, map(str.strip, value("NO_PROXY").lower().split(",")))))


def connect_through(proxy: Proxy | None, host: str, port: int, timeout_s: float) -> socket.socket:
    """Return a connection to *host*, which is a tunnel if there is a *proxy*.  Raises OSError."""
    if proxy is None:
        return connect(host, port, timeout_s)
    try:
        made = connect(proxy.host, proxy.port, timeout_s)
    except OSError as error:
        raise _unreachable(proxy, error) from error
    try:
        open_tunnel(made, proxy, host, port)
    except BaseException:
        made.close()
        raise
    return made


def open_tunnel(connected: socket.socket, proxy: Proxy, host: str, port: int) -> None:
    """Turn a connection to *proxy* into one to *host*.  Raises OSError."""
    connected.sendall(_request(proxy, host, port))
    head = bytearray()
    while not _is_established(proxy, head, connected.recv(1)):
        pass


async def connect_proxy(proxy: Proxy, prepare: Callable[[socket.socket], object] = lambda _: None) -> socket.socket:
    """Return a connection to *proxy* itself, as `connect_async` does."""
    try:
        return await connect_async(proxy.host, proxy.port, prepare)
    except OSError as error:
        raise _unreachable(proxy, error) from error


async def tunnel_async(
    proxy: Proxy, host: str, port: int, prepare: Callable[[socket.socket], object] = lambda _: None
) -> socket.socket:
    """Return a connection to *host* through *proxy*, as `connect_async` does."""
    import asyncio  # the blocking client starts faster without it

    loop, made = asyncio.get_running_loop(), await connect_proxy(proxy, prepare)
    try:
        await loop.sock_sendall(made, _request(proxy, host, port))
        head = bytearray()
        while not _is_established(proxy, head, await loop.sock_recv(made, 1)):
            pass
    except BaseException:
        made.close()
        raise
    return made


def _request(proxy: Proxy, host: str, port: int) -> bytes:
    target = host_port(host.encode("idna").decode(), port)
    lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}", *(": ".join(each) for each in proxy.headers), "", ""]
    return "\r\n".join(lines).encode()


def _is_established(proxy: Proxy, head: bytearray, byte: bytes) -> bool:
    """Append the next *byte* of the response to *head*.  Raises OSError if the proxy refuses.

    The response is read in single bytes, because the server's first bytes may follow it at once.
    """
    head += byte
    if not byte or len(head) > HEAD_BYTES_MAX:
        raise ConnectionError(f"{proxy} sent no valid response to CONNECT")
    if not head.endswith((b"\n\r\n", b"\n\n")):
        return False
    latest = head.replace(b"\r", b"").strip().rpartition(b"\n\n")[2]  # interim responses precede it
    status = latest.partition(b"\n")[0].decode("latin-1").partition(" ")[2]
    if not status.startswith(("1", "2")):
        raise ConnectionError(f"{proxy} refuses the connection: {status[:100]!r}")
    return status.startswith("2")


def _unreachable(proxy: Proxy, error: OSError) -> OSError:
    return ConnectionError(f"cannot connect to {proxy}: {error.strerror or error}")


def _parsed(name: str, text: str) -> Proxy | None:
    if not text:
        return None
    from base64 import b64encode  # short commands start faster without them
    from urllib.parse import unquote_to_bytes, urlsplit

    # Messages omit the text, which may contain a password.
    invalid = f"{name} must have the form http://[USER:PASSWORD@]HOST[:PORT]"
    try:
        parts = urlsplit(text if "://" in text else f"http://{text}")
        host, port = address_of(text)
    except ValueError:
        raise ValueError(invalid) from None
    if parts.scheme != "http":
        raise ValueError(f"{invalid}: proxies with TLS or SOCKS are not supported")
    if not host or parts.path.strip("/"):
        raise ValueError(invalid)
    if parts.username is None:
        return Proxy(host, port)
    credentials = b64encode(unquote_to_bytes(f"{parts.username}:{parts.password or ''}")).decode()
    return Proxy(host, port, (("Proxy-Authorization", f"Basic {credentials}"),))


def _covers(entry: str, host: str, port: int) -> bool:
    """Whether an *entry* of NO_PROXY applies: *, a network, or an address or domain with an optional port."""
    if entry == "*":
        return True
    address = _address(host)
    if "/" in entry:
        from ipaddress import ip_network

        try:
            return address is not None and address in ip_network(entry, strict=False)
        except ValueError:
            return False
    if entry.count(":") == 1 or "]:" in entry:
        entry, _, only_port = entry.rpartition(":")
        if only_port not in {"", str(port)}:
            return False
    if address is not None:
        return address == _address(entry.strip("[]"))
    if entry.startswith(("*.", ".")):
        return host.endswith(entry.removeprefix("*"))
    return bool(entry) and f".{host}".endswith(f".{entry}")


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    from ipaddress import ip_address  # short commands start faster without it

    try:
        address = ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
