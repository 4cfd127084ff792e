"""Additions of extensions to a client listener: their gRPC methods and pages, and the observation of calls.

Callers are identified here, as for the built-in methods.  The extension itself handles the call, which reaches it
through the actor that supervises extensions.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol, override

from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules
from actcd.core.errors import AuthOldRevision, EtcdError, InvalidAuthToken, UserEmpty
from actcd.net.rpc import Code, Routes, Status, StreamHandler
from actcd.services.errors import status_of
from actcd.services.gateway.calls import refuse
from actcd.services.http.access_control import is_cross_site
from actcd.services.interceptors.audit import AuditEvent, AuditInterceptor

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.clock import Clock
    from actcd.net.rpc import (
        Call,
        Context,
        HttpHandler,
        HttpRequest,
        HttpResponder,
        Stream,
        StreamMethod,
        UnaryMethod,
    )
    from actcd.services.interceptors.slow_requests import SlowRequest
    from actcd.services.server import EtcdServer

    States = Sequence[dict[str, object]]

BUILT_IN_SERVICES: Final = ("etcdserverpb.", "v3lockpb.", "v3electionpb.", "grpc.", "v3rpc.", "actcdpb.")
BUILT_IN_PAGES: Final = ("/v3/", "/v3beta/", "/v3alpha/", "/debug/", "/livez/", "/readyz/", "/raft/", "/members/")
"""Prefixes of the server's own pages."""
BUILT_IN_PATHS: Final = frozenset(
    ("/", "/v3", "/health", "/livez", "/readyz", "/version", "/metrics", "/raft", "/members", "/v3beta", "/v3alpha")
)


AUTHOR: Final = "actcd-extension"
"""Metadata of an extension's own calls, which its guards do not check: its number. Calls for a caller lack it."""
VERDICT: Final = "actcd-verdict-"
"""With an extension's number, metadata of a write of `request.client`: the result of that extension's guards."""
LED_TERM: Final = "actcd-led-term"
"""Metadata of an extension's calls: the term that it is bound to. Listeners for clients ignore all three."""

NO_LOGIN: Final = Status(Code.UNAUTHENTICATED, UserEmpty.text)
"""etcd's text, on which its clients log in."""


class Guard(NamedTuple):
    """The prefixes whose writes the extension *number* checks, and the policy of its entry."""

    number: int
    name: str
    prefixes: tuple[bytes, ...]
    timeout_s: float
    allows_on_failure: bool
    report_only: bool


class ExtensionBackend(Protocol):
    """Passes calls from a listener to the extensions, and describes the extensions."""

    def ask_page(
        self,
        number: int,
        request: HttpRequest,
        identity: AuthInfo,
        responder: HttpResponder,
        /,
        *,
        rules: AuthRules,
        is_local: bool,
    ) -> None:
        """Send an HTTP request to the extension *number*.  *is_local*: only this machine can reach the listener."""

    def ask_method(self, number: int, call: Call, payload: bytes, identity: AuthInfo, /) -> None:
        """Send a unary call to the extension *number*."""

    def open_stream(self, number: int, stream: Stream, identity: AuthInfo, /) -> None:
        """Open a stream at the extension *number*."""

    def client_said(self, stream: Stream, message: bytes | None, /) -> None:
        """Forward a client's message; None after its last one."""

    def client_left(self, stream: Stream, status: Status, /) -> None:
        """Report the end of a stream."""

    def saw(self, seen: AuditEvent, /) -> None:
        """Send a completed call to the extensions that observe calls."""

    def note_slow(self, request: SlowRequest, /) -> None:
        """Report a slow request."""

    def describe(self, then: Callable[[States], None], /) -> None:
        """Call *then* with the states of the extensions."""


class ExtensionRoutes(NamedTuple):
    """The additions of this member's extensions.  By default, there are none."""

    backend: ExtensionBackend | None = None
    clock: Clock | None = None
    methods: Mapping[str, int] = {}
    """Numbers of the extensions by the full paths of their unary gRPC methods."""
    streams: Mapping[str, int] = {}
    """Numbers of the extensions by the full paths of their streaming methods."""
    pages: Mapping[str, int] = {}
    """Numbers of the extensions by the paths of their pages.  A path that ends with a slash includes all paths below
    it."""
    observes: bool = False
    """Whether any extension observes calls."""
    closed: frozenset[str] = frozenset()
    """The paths that need a login while authentication is on."""
    guards: tuple[Guard, ...] = ()
    is_inside: bool = False
    """Whether the listener is the one that extensions call."""
    hosts: frozenset[str] = frozenset()
    """Host names under which browsers open the pages, as the console's option `hosts` gives them."""
    required: frozenset[str] = frozenset()
    """The names of the extensions without which the member is not ready."""

    def updated(self, newer: ExtensionRoutes, backend: ExtensionBackend, clock: Clock) -> ExtensionRoutes:
        """Return *newer* for one listener, as an instance of this class."""
        return type(self)(*newer._replace(backend=backend, clock=clock))

    def guarded_prefixes(self) -> tuple[bytes, ...]:
        return tuple(prefix for guard in self.guards for prefix in guard.prefixes)

    def routes(self, node: EtcdServer, routes: Routes) -> Routes:
        """Return *routes* with those of the extensions, observed if any extension wants that."""
        if self.backend is None:
            return routes
        added = {path: self._method(node, self.backend, path) for path in self.methods}
        opened = {path: self._stream(node, self.backend, path) for path in self.streams}
        routes = Routes({**routes.unary, **added}, {**routes.streams, **opened}, routes.tallies)
        if not self.observes:
            return routes
        assert self.clock is not None, "observing calls needs a clock"
        return AuditInterceptor(node, self.clock, self.backend.saw).observed(routes)

    def observe_refusals(self, node: EtcdServer, routes: Routes) -> Routes:
        """Return *routes* such that calls without a valid method are observed, too.

        Apply it after all other wrappers.
        """
        if not self.observes or self.backend is None:
            return routes
        assert self.clock is not None, "observing calls needs a clock"
        return replace(routes, on_refused=AuditInterceptor(node, self.clock, self.backend.saw).refused)

    def page(self, node: EtcdServer, path: str, *, is_local: bool = False) -> HttpHandler | None:
        """Return the handler of *path* if it belongs to an extension.

        *is_local*: only this machine can reach the listener.
        """
        if not self.pages:
            return None
        path = self._declared(path)
        number = self.pages.get(path)
        if number is None or self.backend is None:
            return None
        backend, found = self.backend, number

        def handle(request: HttpRequest, responder: HttpResponder) -> None:
            def then(identity: AuthInfo) -> None:
                backend.ask_page(found, request, identity, responder, rules=node.auth, is_local=is_local)

            _admit(node, _Visit(request), path in self.closed, then, partial(refuse, responder))

        return handle

    def needs_login(self, rules: AuthRules, path: str) -> bool:
        """Whether the page at *path* serves only users."""
        return rules.enabled and self._declared(path) in self.closed

    def _declared(self, path: str) -> str:
        """Return the nearest path of a page that includes *path*, or else the root."""
        while path not in self.pages and len(path) > 1:
            path = path.rstrip("/").rpartition("/")[0] + "/"
        return path

    def for_extensions(self) -> ExtensionRoutes:
        """Return the additions for the listener that extensions call: only guards and the observation of calls."""
        return ExtensionRoutes(self.backend, self.clock, observes=self.observes, guards=self.guards, is_inside=True)

    def note_slow(self, request: SlowRequest) -> None:
        """Report a slow request to the extensions."""
        if self.backend is not None:
            self.backend.note_slow(request)

    def describe(self, then: Callable[[States], None]) -> None:
        """Call *then* with the states of the extensions."""
        if self.backend is None:
            then(())
        else:
            self.backend.describe(then)

    def _stream(self, node: EtcdServer, backend: ExtensionBackend, path: str) -> StreamMethod:
        return lambda stream: _Carried(node, backend, self.streams[path], stream, path in self.closed)

    def _method(self, node: EtcdServer, backend: ExtensionBackend, path: str) -> UnaryMethod:
        def method(call: Call, payload: bytes) -> None:
            ask = partial(backend.ask_method, self.methods[path], call, payload)
            _admit(node, call, path in self.closed, ask, call.fail)

        return method


def lacks_login(rules: AuthRules, identity: AuthInfo) -> bool:
    """Whether a closed route refuses the caller. A certificate or a signed token may name a user who does not exist."""
    return rules.enabled and identity.user not in rules.users


def _admit(
    node: EtcdServer,
    context: Context,
    is_closed: bool,
    then: Callable[[AuthInfo], None],
    fail: Callable[[Status], None],
) -> None:
    def reject(error: EtcdError) -> None:
        node.note_refusal(context, error)
        fail(NO_LOGIN if isinstance(error, UserEmpty) else status_of(error))

    def check(identity: AuthInfo) -> None:
        if is_closed and lacks_login(node.auth, identity):
            reject(UserEmpty())
        elif node.auth.enabled and identity != ANONYMOUS and identity.revision < node.auth.revision:
            reject(AuthOldRevision())  # a signed token, which may be from before a change of its password
        else:
            then(identity)

    if node.auth.enabled:
        node.identify(context, check, reject)
    else:
        then(ANONYMOUS)


class _Carried(StreamHandler):
    """Forwards a stream to an extension, after the caller has been identified, and while its password holds."""

    def __init__(
        self, node: EtcdServer, backend: ExtensionBackend, number: int, stream: Stream, is_closed: bool
    ) -> None:
        self._node = node
        self._user = ""
        self._password: bytes | None = None
        self._backend = backend
        self._number = number
        self._stream = stream
        self._early: list[bytes | None] = []
        self._opened = self._closed = False
        if node.auth.enabled:
            stream.pause_reading()
        _admit(node, stream, is_closed, self._open, stream.finish)

    @override
    def on_message(self, message: bytes) -> None:
        self._say(message)

    @override
    def on_half_close(self) -> None:
        self._say(None)

    @override
    def on_drained(self) -> None:
        pass

    @override
    def on_closed(self, status: Status) -> None:
        self._closed = True
        if self._opened:
            self._backend.client_left(self._stream, status)

    def _open(self, identity: AuthInfo) -> None:
        if self._closed:
            return
        self._opened = True
        self._user = identity.user
        self._password = self._current_password()
        self._backend.open_stream(self._number, self._stream, identity)
        self._stream.resume_reading()
        for message in self._early:
            self._backend.client_said(self._stream, message)
        self._early.clear()

    def _say(self, message: bytes | None) -> None:
        if not self._opened:
            self._early.append(message)
        elif self._node.auth.enabled and self._current_password() != self._password:
            self._node.note_refusal(self._stream, InvalidAuthToken())
            self._stream.finish(status_of(InvalidAuthToken()))
        else:
            self._backend.client_said(self._stream, message)

    def _current_password(self) -> bytes | None:
        user = self._node.auth.users.get(self._user)
        return None if user is None else user.password


class _Visit:
    """The caller of a page, in the form that identify() expects: with a token or a certificate."""

    deadline_s: float | None = None

    def __init__(self, request: HttpRequest) -> None:
        self.method = request.path
        self.peer = request.peer
        self.common_name = None if is_cross_site(request) else request.common_name
        token = request.headers.get("authorization")
        self.metadata: Mapping[str, Sequence[str]] = {} if token is None else {"authorization": (token,)}


def method_fault(path: str) -> str | None:
    """Return why an extension cannot have this gRPC method; None if it can."""
    service, _, name = path.removeprefix("/").partition("/")
    if not path.startswith("/") or not service or not name or "/" in name:
        return f"{path} is not a gRPC method: it must look like /package.Service/Method"
    if service.startswith(BUILT_IN_SERVICES):
        return f"{path} belongs to a service of the server itself"
    return None


def page_fault(path: str) -> str | None:
    """Return why an extension cannot have this page; None if it can."""
    if not path.startswith("/") or "?" in path or "//" in path:
        return f"{path} is not a path: it must begin with a slash, and have no query"
    if path in BUILT_IN_PATHS or f"{path}/" in BUILT_IN_PATHS or path.startswith(BUILT_IN_PAGES):
        return f"{path} is a page of the server itself"
    return None


NO_ADDITIONS: Final = ExtensionRoutes()
