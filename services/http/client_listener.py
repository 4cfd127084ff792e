"""Handles the HTTP requests of a client listener: first the access rules, then the gateway or a page.

Order and texts are those of etcd, which refuses no origin.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.services.extension_routes import NO_ADDITIONS, ExtensionRoutes
from actcd.services.gateway.handler import OLD_PREFIXES, PREFIX, Gateway
from actcd.services.gateway.host import MemberHost
from actcd.services.http.access_control import (
    PLAIN,
    HeaderResponder,
    HttpOptions,
    ListenerRole,
    cors_headers,
    host_in,
    unknown_host,
)
from actcd.services.http.clean_path import clean_path, redirect
from actcd.services.http.origins import (
    is_allowed,
    is_from_own_page,
    may_be_rebound,
    refuse_host,
    refuse_origin,
    without_foreign_cookies,
)
from actcd.services.http.requests import TRACE_PAGES
from actcd.services.http.status import StatusHandler

if TYPE_CHECKING:
    from actcd.core.metrics import Sample
    from actcd.net.rpc import HttpHandler, HttpRequest, HttpResponder, Routes
    from actcd.services.server import EtcdServer

CERTIFICATE_IGNORED = (
    b"CommonName of client sending a request against gateway will be ignored and not used as expected\n"
)


class ClientHttp:
    """Serves HTTP requests on one client listener."""

    def __init__(
        self, node: EtcdServer, routes: Routes, options: HttpOptions, additions: ExtensionRoutes = NO_ADDITIONS
    ) -> None:
        self._node = node
        self._configured = options
        self.set_routes(routes, additions)
        self._pages = StatusHandler(
            node, options.profiles, options.lines, for_metrics=options.serves is ListenerRole.METRICS
        )

    def set_routes(self, routes: Routes, additions: ExtensionRoutes) -> None:
        self._additions = additions
        self._options = self._configured._replace(own_names=self._configured.own_names | additions.hosts)
        host = MemberHost(self._node)
        self._gateway = Gateway(host, routes, self._options.message_bytes_max) if self._options.gateway else None

    def samples(self) -> list[Sample]:
        """Return the metrics of the health and metrics pages."""
        return self._pages.samples()

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        """Handle one request (an HttpHandler)."""
        serves = self._options.serves
        if request.path == "*":
            responder.reply(200, (), b"")  # OPTIONS * concerns the whole server, which has no options
            return
        if serves is ListenerRole.METRICS:
            clean = clean_path(request.path)
            if not is_allowed(request, self._options.origins):
                refuse_origin(request, responder)
            elif clean == request.path or request.method == "CONNECT":
                self._pages.handle(request, responder)
            else:
                redirect(clean, request, responder)
            return
        if serves is ListenerRole.GRPC:
            responder.reply(404, PLAIN, b"404 page not found\n")
            return
        relies = self._relies_on_certificate(request)
        route(self._options, self._gateway, self._page, request, responder, relies_on_certificate=relies)

    def _page(self, request: HttpRequest, responder: HttpResponder) -> None:
        page = self._additions.page(self._node, request.path, is_local=self._options.is_local)
        shows_data = page is not None or request.path in TRACE_PAGES
        if (
            shows_data
            and may_be_rebound(request, self._options.own_names)
            and not self._additions.needs_login(self._node.auth, request.path)  # another site has no token
        ):
            refuse_host(request, responder)
        else:
            (page or self._pages.handle)(request, responder)

    def _relies_on_certificate(self, request: HttpRequest) -> bool:
        """Whether the client relies on its certificate for authentication, which the gateway ignores."""
        return self._options.client_cert_auth and self._node.auth.enabled and bool(request.common_name)


def route(
    options: HttpOptions,
    gateway: Gateway | None,
    pages: HttpHandler,
    request: HttpRequest,
    responder: HttpResponder,
    *,
    relies_on_certificate: bool = False,
) -> None:
    """Apply the access rules, and pass the request to the *gateway* or the *pages*."""
    path = request.path
    for prefix in OLD_PREFIXES:
        if path.startswith(prefix):
            path = PREFIX + path.removeprefix(prefix)
    if not request.secure:
        host = host_in(request)
        if options.hosts and "*" not in options.hosts and host not in options.hosts:
            responder.reply(421, PLAIN, unknown_host(host))
            return
    elif gateway is not None and path.startswith(PREFIX) and relies_on_certificate:
        responder.reply(400, PLAIN, CERTIFICATE_IGNORED)
        return
    if not (is_allowed(request, options.origins) or is_from_own_page(request, options.own_names)):
        refuse_origin(request, responder)
        return
    added = cors_headers(options, request.headers.get("origin", ""))
    if added:
        responder = HeaderResponder(responder, added)
    clean = path if request.method == "CONNECT" else clean_path(path)
    if request.method == "OPTIONS":
        responder.reply(200, (), b"")
    elif gateway is not None and clean + "/" == PREFIX:
        redirect(PREFIX, request, responder)
    elif clean != path:
        redirect(clean, request, responder)
    elif gateway is not None and path.startswith(PREFIX):
        gateway.handle(path, without_foreign_cookies(request, options.origins, options.own_names), responder)
    else:
        pages(request, responder)
