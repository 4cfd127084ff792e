"""The registry of etcd 3.6 and later: keys below ``/_etcd/registry/TOKEN`` in any etcd or actcd.

``_config/size`` must exist before the first member registers.  The Python client chooses the endpoint, and accepts the
certificates that etcd accepts.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.blocking.caller import Login
from actcd.client.blocking.connections import Connections
from actcd.client.cursor import Watched
from actcd.client.endpoints import read_endpoint
from actcd.client.errors import EtcdError
from actcd.client.http2 import LIMITS, Limits
from actcd.client.methods import PUT, RANGE
from actcd.client.settings import Settings
from actcd.core.prefixes import prefix_end
from actcd.core.secret import Secret
from actcd.daemon.discovery.registry import Listing, Registration, Unavailable
from actcd.net.http_proxy import DIRECT, Proxies
from actcd.proto.rpc_pb2 import PutRequest, RangeRequest, RangeResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from google.protobuf.message import Message

    from actcd.daemon.discovery.cancellation import CancellationToken


PREFIX: Final = "/_etcd/registry"

REGISTER: Final = PUT._replace(repeatable=True)
"""A member may register several times."""

SEND_BYTES_MAX: Final = 2 * 1024 * 1024
"""Used if max-request-bytes is 0."""


class Secure(NamedTuple):
    """The settings below ``discovery-config.client.secure``: paths of PEM files, and options."""

    cert: str = ""
    key: str = ""
    cacert: str = ""
    server_name: str = ""
    insecure_transport: bool = True
    insecure_skip_tls_verify: bool = False

    @property
    def wants_tls(self) -> bool:
        """Whether endpoints without a scheme use TLS."""
        files = (self.cert, self.key, self.cacert, self.server_name)
        return any(files) or self.insecure_skip_tls_verify or not self.insecure_transport


class Service(NamedTuple):
    """Addresses of the registry, and credentials.  Durations are in seconds."""

    endpoints: tuple[str, ...]
    secure: Secure
    user: str = ""
    password: Secret = Secret()
    token: Secret = Secret()
    dial_timeout_s: float = 2.0
    request_timeout_s: float = 5.0
    keepalive_time_s: float = 2.0
    keepalive_timeout_s: float = 6.0
    send_bytes_max: int = 0
    receive_bytes_max: int = 0
    proxies: Proxies = DIRECT

    def client_settings(self) -> Settings:
        """Return the settings of the client.  Raises ValueError for an invalid endpoint."""
        secure = self.secure
        return Settings(
            [read_endpoint(each, tls=secure.wants_tls, server_name=secure.server_name) for each in self.endpoints],
            self.user,
            self.password.reveal,
            self.request_timeout_s,
            self.dial_timeout_s,
            secure.cacert or None,
            secure.cert or None,
            secure.key or None,
            verify=not secure.insecure_skip_tls_verify,
            server_name=secure.server_name,
            wants_tls=secure.wants_tls,
            proxies=self.proxies,
            limits=Limits(
                self.keepalive_time_s, max(self.keepalive_time_s, LIMITS.ping_interval_s), self.keepalive_timeout_s
            ),
        )


class V3Registry:
    """A registry in an etcd.  For a single thread."""

    def __init__(self, service: Service, token: str, cancellation: CancellationToken) -> None:
        """Connect on the first call.  Raises ValueError for an invalid endpoint."""
        self.name = ",".join(service.endpoints)
        self._root = f"{PREFIX}/{token.strip('/')}"
        self._members = f"{self._root}/members/".encode()
        self._cancellation = cancellation
        self._send_bytes_max = service.send_bytes_max or SEND_BYTES_MAX
        self._receive_bytes_max = service.receive_bytes_max
        login = Login()
        if not service.user:
            login.token = service.token.reveal()
        self._connections = Connections.of(service.client_settings(), login)

    def size(self) -> str | None:
        """Return the required number of members."""
        answer = self._range(RangeRequest(key=f"{self._root}/_config/size".encode()))
        return answer.kvs[0].value.decode(errors="replace") if answer.kvs else None

    def members(self) -> Listing:
        """Return the registrations."""
        answer = self._range(RangeRequest(key=self._members, range_end=prefix_end(self._members)))
        found = (self._registration(kv.key, kv.value, kv.create_revision) for kv in answer.kvs)
        return Listing(tuple(found), answer.header.revision)

    def register(self, own: str, contents: str) -> None:
        """Register *own*."""
        request = self._checked(PutRequest(key=self._members + own.encode(), value=contents.encode()))
        self._ask(lambda: self._connections.call(REGISTER, request, request.key))

    def later(self, position: int) -> Listing:
        """Wait for the next changes after *position*."""
        watched = Watched(self._members, prefix_end(self._members), without_deletes=True)

        def next_revision() -> Listing:
            with self._connections.watch(watched, position + 1) as watch:
                for events in watch.revisions():
                    found = (self._registration(each.key.encode(), each.value, each.create_revision) for each in events)
                    return Listing(tuple(found), events[-1].revision)
            raise Unavailable("the watch has ended")

        return self._ask(next_revision)

    def close(self) -> None:
        """End the connection."""
        self._connections.close()

    def _range(self, request: RangeRequest) -> RangeResponse:
        self._checked(request)
        answer: RangeResponse = self._ask(lambda: self._connections.call(RANGE, request, request.key))
        if 0 < self._receive_bytes_max < answer.ByteSize():
            raise Unavailable(f"the response has more than {self._receive_bytes_max} bytes")
        return answer

    def _checked[M: Message](self, request: M) -> M:
        if request.ByteSize() > self._send_bytes_max:
            raise Unavailable(f"the request has more than {self._send_bytes_max} bytes")
        return request

    def _registration(self, key: bytes, value: bytes, order: int) -> Registration:
        name = key.removeprefix(self._members).decode(errors="replace").strip()
        return Registration(name, value.decode(errors="replace").strip(), order)

    def _ask[T](self, question: Callable[[], T]) -> T:
        """Wait for the response.  A signal interrupts the wait."""
        try:
            return self._cancellation.wait_for(question)
        except EtcdError as error:
            raise Unavailable(str(error)) from error
