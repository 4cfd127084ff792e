"""HTTP pages of the proxy: health and metrics of the proxy itself and of the cluster behind it.

The paths and texts are those of etcd's proxy.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, Protocol

from actcd.core.errors import PermissionDenied, UserEmpty
from actcd.net.http_proxy import DIRECT, Proxies
from actcd.net.http_request import send_request
from actcd.net.rpc import Status
from actcd.proto.rpc_pb2 import RangeRequest, WatchCreateRequest, WatchRequest
from actcd.proxy.grpcproxy.upstream.connections import endpoint_of
from actcd.services.http.debug import INDEX, PREFIX, seconds_in
from actcd.services.http.exposition import CONTENT_TYPE, exposition
from actcd.services.http.health import TEXT
from actcd.services.http.status import JSON, NO_SNIFF, PLAIN, reply_health

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.core.metrics import Sample
    from actcd.net.rpc import HttpRequest, HttpResponder
    from actcd.net.tls.context import ClientTls
    from actcd.proxy.grpcproxy.settings import ProxyOptions

PROBED_KEY: Final = b"a"
HEALTH_TIMEOUT_S: Final = 1.0
WATCH_TIMEOUT_S: Final = 3.0
METRICS_TIMEOUT_S: Final = 5.0
PROM_TEXT: Final = ("content-type", "text/plain; version=0.0.4")


class Probes(Protocol):
    """The interface through which the pages use ProxyServerActor."""

    def probe_range(self, body: bytes, timeout_s: float, then: Callable[[bytes | Status], None]) -> None:
        """Send a range request to a member, as a client without a token would."""

    def probe_watch(self, body: bytes, timeout_s: float, then: Callable[[bool], None]) -> None:
        """Create a watcher as a client would.  *then* gets whether it was created in time."""

    def gather(self, then: Callable[[Sequence[Sample]], None]) -> None:
        """Collect the metrics of all actors."""

    @property
    def jobs_count(self) -> int:
        """Number of unfinished jobs."""

    def fetch(self, path: str, then: Callable[[object], None]) -> None:
        """Fetch a page from the members.  *then* gets None if none of them has returned it."""

    def run_in_worker(self, job: Callable[[], object], then: Callable[[object], None]) -> None:
        """Run *job* on a worker thread."""


class ProxyPages:
    """Routes requests to the pages.  Belongs to ProxyServerActor, which sends their requests to the members."""

    def __init__(self, probes: Probes, settings: ProxyOptions) -> None:
        self._probes = probes
        self._profiles = settings.profiles
        self._advertised = bool(settings.advertise_client_url)
        self._pages: dict[str, Callable[[HttpRequest, HttpResponder], None]] = {
            "/health": self._health,
            "/proxy/health": self._proxy_health,
            "/metrics": partial(self._forward, PROM_TEXT),
            "/proxy/metrics": self._proxy_metrics,
        }
        if settings.http is not None:
            self._pages["/version"] = partial(self._forward, JSON)

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        """Answer one request (an HttpHandler)."""
        page = self._pages.get(request.path)
        if page is None and self._profiles and request.path.startswith(PREFIX):
            page = self._profile(request.path.removeprefix(PREFIX))
        if page is None:
            responder.reply(404, [PLAIN, NO_SNIFF], b"404 page not found\n")
        elif request.method != "GET" and request.path.endswith("health"):
            responder.reply(405, [("allow", "GET"), PLAIN, NO_SNIFF], b"Method Not Allowed\n")
        else:
            page(request, responder)

    def _health(self, _request: HttpRequest, responder: HttpResponder) -> None:
        self._probe(partial(reply_health, responder))

    def _probe(self, then: Callable[[str], None]) -> None:
        """Read a key.  *then* gets the reason of a failure, or an empty string."""

        def end(outcome: bytes | Status) -> None:
            # The request has no token.  A member that denies it for that reason is healthy.
            sick = isinstance(outcome, Status) and outcome.message not in {PermissionDenied.text, UserEmpty.text}
            then(f"GET ERROR:{outcome.message}" if sick and isinstance(outcome, Status) else "")

        self._probes.probe_range(RangeRequest(key=PROBED_KEY).SerializeToString(), HEALTH_TIMEOUT_S, end)

    def _proxy_health(self, _request: HttpRequest, responder: HttpResponder) -> None:
        if not self._advertised:
            reply_health(responder, "no connection to proxy")
            return

        def with_range(reason: str) -> None:
            if reason:
                reply_health(responder, reason)
                return
            create = WatchCreateRequest(key=PROBED_KEY)
            self._probes.probe_watch(
                WatchRequest(create_request=create).SerializeToString(),
                WATCH_TIMEOUT_S,
                lambda there: reply_health(responder, "" if there else "WATCH TIMEOUT"),
            )

        self._probe(with_range)

    def _forward(self, content_type: tuple[str, str], request: HttpRequest, responder: HttpResponder) -> None:
        def end(page: object) -> None:
            if isinstance(page, bytes):
                responder.reply(200, [content_type], page)
            else:
                responder.reply(500, [PLAIN, NO_SNIFF], b"Internal server error\n")

        self._probes.fetch(request.path, end)

    def _proxy_metrics(self, _request: HttpRequest, responder: HttpResponder) -> None:
        def write(samples: Sequence[Sample]) -> None:
            def end(page: object) -> None:
                assert isinstance(page, bytes), page
                responder.reply(200, [("content-type", CONTENT_TYPE)], page)

            self._probes.run_in_worker(partial(exposition, samples, zipped=False), end)

        self._probes.gather(write)

    def _profile(self, name: str) -> Callable[[HttpRequest, HttpResponder], None] | None:
        if not name:
            return lambda _request, responder: responder.reply(200, TEXT, INDEX)
        if name == "cmdline":
            return lambda _request, responder: responder.reply(200, TEXT, "\0".join(sys.argv).encode())
        job = self._profiles.get(name)
        if job is None:
            return None

        def run(request: HttpRequest, responder: HttpResponder) -> None:
            def end(page: object) -> None:
                assert isinstance(page, bytes), page
                responder.reply(200, TEXT, page)

            self._probes.run_in_worker(partial(job, seconds_in(request.query)), end)

        return run


def fetch_page(endpoints: Sequence[str], path: str, tls: ClientTls | None, proxies: Proxies = DIRECT) -> bytes | None:
    """Return *path* from the first of *endpoints* that serves it, on the same route as calls.  Blocks for seconds."""
    for text in endpoints:
        with suppress(OSError, ValueError):
            endpoint = endpoint_of(text, tls=tls is not None)
            if endpoint.port is not None:
                return send_request(
                    endpoint.host,
                    endpoint.port,
                    path,
                    timeout_s=METRICS_TIMEOUT_S,
                    context=None if tls is None else tls.context(),
                    tunnel=proxies.for_host(endpoint.host, endpoint.port, secure=True),
                ).page()
    return None
