"""Access rules for HTTP requests: the host names that they may address, and the origins that browsers may call from.

Both protect users whose browser is tricked into calling a server that trusts its network.  Spec: etcd's options
host-whitelist and cors; the Fetch standard for the meaning of the headers.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Final, NamedTuple, override

from actcd.net.rpc import HttpResponder, Limits

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.http1.websocket import WebSocket
    from actcd.net.rpc import HttpRequest
    from actcd.services.http.requests import LogLines

    Profile = Callable[[float], bytes]
    """Records a profile for this many seconds and returns it."""

PLAIN: Final = (("content-type", "text/plain; charset=utf-8"), ("x-content-type-options", "nosniff"))
ANY: Final = "*"


class ListenerRole(Enum):
    """The purpose of a listener."""

    ALL = "all"
    GRPC = "gRPC"
    HTTP = "HTTP"
    METRICS = "metrics"
    """Metrics and health only."""


class HttpOptions(NamedTuple):
    """HTTP options of one client listener, from the configuration."""

    serves: ListenerRole = ListenerRole.ALL
    gateway: bool = True
    """Whether the JSON gateway is served."""
    origins: frozenset[str] = frozenset()
    """Origins from which browsers may call, besides the listener's own."""
    own_names: frozenset[str] = frozenset()
    """Host names that the configuration gives to this member."""
    hosts: frozenset[str] = frozenset((ANY,))
    """Host names that requests may address; empty for any."""
    profiles: Mapping[str, Profile] = {}
    """Profile pages by name; empty for none."""
    lines: LogLines | None = None
    """Returns the newest lines of the log for the trace pages; None disables these pages."""
    timed: bool = False
    """Whether the duration of each call is measured."""
    client_cert_auth: bool = False
    """Whether certificates authenticate users of gRPC.  The gateway does not support this, and rejects affected
    requests."""
    message_bytes_max: int = Limits().receive_message_bytes_max
    """Most bytes of a request's protobuf message after its conversion from JSON."""
    reflection: bool = False
    """Whether gRPC server reflection is served."""
    is_local: bool = False
    """Whether only this machine can connect to the listener."""


def host_in(request: HttpRequest) -> str:
    """Return the host name in the Host header, without the port."""
    host = request.headers.get("host", "")
    if host.startswith("["):
        return host[1:].partition("]")[0]
    name, colon, port = host.rpartition(":")
    return name if colon and ":" not in name and port.isdigit() else host


def is_cross_site(request: HttpRequest) -> bool:
    """Whether the browser sends the request for another site's page, without an action of the user."""
    site = request.headers.get("sec-fetch-site")
    if site is not None:
        return site not in {"same-origin", "none"}
    origin = request.headers.get("origin")
    return origin is not None and origin.partition("://")[2] != request.headers.get("host")


def unknown_host(host: str) -> bytes:
    """Return the error page for a request with an unknown host name."""
    return (
        "\netcd received your request, but the Host header was unrecognized.\n\n"
        "Without TLS only known names are served, so that no page in a browser can rebind its own name to this "
        f'address (CVE-2018-5702).\nEither use TLS, or add the name: host-whitelist: "{host}"\n'
    ).encode()


class HeaderResponder(HttpResponder):
    """Adds headers to the response of another HttpResponder."""

    def __init__(self, responder: HttpResponder, headers: Sequence[tuple[str, str]]) -> None:
        self._responder = responder
        self._headers = headers

    @property
    @override
    def done(self) -> bool:
        return self._responder.done

    @property
    @override
    def unsent_bytes(self) -> int:
        return self._responder.unsent_bytes

    @override
    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        self._responder.follow(on_drained, on_closed, allows_eof=allows_eof)

    @override
    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        self._responder.reply(status, [*self._headers, *headers], body)

    @override
    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        self._responder.start(status, [*self._headers, *headers])

    @override
    def write(self, chunk: bytes) -> None:
        self._responder.write(chunk)

    @override
    def end(self) -> None:
        self._responder.end()

    @override
    def upgrade(
        self,
        headers: Sequence[tuple[str, str]],
        on_message: Callable[[bytes], None],
        on_drained: Callable[[], None],
        on_closed: Callable[[], None],
    ) -> WebSocket | None:
        return self._responder.upgrade([*self._headers, *headers], on_message, on_drained, on_closed)


def cors_headers(options: HttpOptions, origin: str) -> tuple[tuple[str, str], ...]:
    """Return the CORS headers for *origin*; none if it is not allowed."""
    if ANY in options.origins:
        origin = ANY
    elif origin not in options.origins:
        return ()
    return (
        ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
        ("access-control-allow-origin", origin),
        ("access-control-allow-headers", "accept, content-type, authorization"),
    )
