"""Refuses the requests of web pages, unless `cors` names their origin, or the listener itself has served them.

A browser sends requests for every page that it shows, also to localhost. It adds the header Origin to each request that
can change something, or whose response another site could read. Requests without that header are served,
except that pages with data require a known host name: a GET has no Origin if the site has pointed its name here.
"""

from __future__ import annotations

from ipaddress import ip_address
from typing import TYPE_CHECKING

from actcd.services.http.access_control import ANY, PLAIN, host_in, is_cross_site

if TYPE_CHECKING:
    from collections.abc import Container

    from actcd.net.rpc import HttpHandler, HttpRequest, HttpResponder


def is_allowed(request: HttpRequest, origins: Container[str]) -> bool:
    """Whether the request has no origin, or one of *origins*."""
    origin = request.headers.get("origin")
    return not origin or ANY in origins or origin in origins


def is_from_own_page(request: HttpRequest, own_names: Container[str]) -> bool:
    """Whether a page of this listener has sent the request.

    Another site can point its name at this address, and its pages then have the listener's origin (DNS rebinding). With
    TLS, the certificate prevents that.
    """
    return not is_cross_site(request) and (request.secure or is_own_host(host_in(request), own_names))


def without_foreign_cookies(request: HttpRequest, origins: Container[str], own_names: Container[str]) -> HttpRequest:
    """Remove the cookies from the request of a page that only `cors: '*'` allows.

    A browser adds them to the WebSocket of any site, which would then act with the user's token.
    """
    origin = request.headers.get("origin")
    if not origin or "cookie" not in request.headers or origin in origins or is_from_own_page(request, own_names):
        return request
    return request._replace(headers={name: value for name, value in request.headers.items() if name != "cookie"})


def is_own_host(host: str, own_names: Container[str]) -> bool:
    """Whether *host* certainly means this machine, whatever DNS says: an address, localhost, or one of *own_names*."""
    if (name := host.lower()) == "localhost" or name in own_names:
        return True
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def may_be_rebound(request: HttpRequest, own_names: Container[str]) -> bool:
    """Whether the request may be from a site that has pointed its name at this address."""
    host = host_in(request)
    fits_browser = bool(host) and (request.method in {"GET", "HEAD"} or "origin" in request.headers)
    return fits_browser and not request.secure and not is_own_host(host, own_names)


def refuse_host(request: HttpRequest, responder: HttpResponder) -> None:
    host = host_in(request)
    text = (
        f"{host} is not a name of this member, and any site could point such a name at it.\n"
        f"Use TLS or an address, or add the name to the member's settings: host-whitelist: '*,{host}'\n"
    )
    responder.reply(421, PLAIN, text.encode(errors="replace"))


def refuse_origin(request: HttpRequest, responder: HttpResponder) -> None:
    text = (
        f"The request is from a web page of {request.headers['origin']}, and any site could send such a request.\n"
        "If you trust that origin, add it to a member's setting cors, and call that member: grpc-proxy has no such "
        "setting. Other clients and proxies can omit the header Origin.\n"
    )
    responder.reply(403, PLAIN, text.encode(errors="replace"))


def only_for(origins: Container[str], handler: HttpHandler) -> HttpHandler:
    """Return *handler* with the check of origins, for a listener that has no pages for browsers."""

    def handle(request: HttpRequest, responder: HttpResponder) -> None:
        (handler if is_allowed(request, origins) else refuse_origin)(request, responder)

    return handle
