"""A part of ServeActor: the gRPC methods and HTTP pages of a listener, and the interceptors around them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.net.rpc import Routes
from actcd.services.http.access_control import ListenerRole
from actcd.services.http.client_listener import ClientHttp
from actcd.services.interceptors.grpc_metrics import samples as grpc_samples
from actcd.services.interceptors.latency import HandlingTimes, MaintenanceTimes
from actcd.services.interceptors.on_behalf import on_behalf
from actcd.services.interceptors.tracing import tracing_interceptor
from actcd.services.routes import client_routes
from actcd.services.rpc.health import Health
from actcd.services.rpc.reflection import with_reflection
from actcd.services.rpc.usage import with_usage

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.serve.options import ServerOptions
    from actcd.actors.serve.usage import ListenerUsage
    from actcd.core.metrics import Sample
    from actcd.services.extension_routes import ExtensionRoutes
    from actcd.services.interceptors.long_running import LongRunningStreams
    from actcd.services.interceptors.tracing import StartSpan
    from actcd.services.server import EtcdServer


class Routing:
    """Builds the routes of *server*, and builds them again when its extensions change."""

    def __init__(
        self,
        server: EtcdServer,
        options: ServerOptions,
        additions: ExtensionRoutes,
        usage: ListenerUsage,
        streams: LongRunningStreams,
        trace: StartSpan | None,
        now_s: Callable[[], float],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self._server = server
        self._http = options.http
        self._usage = usage
        self._streams = streams
        self._trace = trace
        self._maintenance_times = MaintenanceTimes(now_s)
        self._times = HandlingTimes(now_s) if options.http.timed else None
        self._own_routes = client_routes(server, Health(stops_on_defragment=options.stops_on_defragment, log=logger))
        self.additions = additions
        """The routes, pages and observers of extensions."""
        self.routes = self._intercepted()
        """All methods. The JSON gateway and extensions call them, too."""
        self.pages = ClientHttp(server, self.routes, options.http, additions)

    def for_grpc(self) -> Routes:
        """Return the methods that clients may call by gRPC: none at a listener for HTTP or metrics."""
        return self.routes if self._http.serves in {ListenerRole.ALL, ListenerRole.GRPC} else Routes({}, {})

    def set_additions(self, additions: ExtensionRoutes) -> None:
        self.additions = additions
        self.routes.become(self._intercepted())
        self.pages.set_routes(self.routes, additions)

    def samples(self) -> list[Sample]:
        return [
            *grpc_samples(self.routes),
            *(() if self._times is None else self._times.samples()),
            *self.pages.samples(),
            *self._maintenance_times.samples(),
        ]

    def _intercepted(self) -> Routes:
        """Return the routes with all interceptors. The last one added is the first to process a call."""
        server = self._server
        routes = self.additions.routes(server, with_usage(server, self._own_routes, self._usage.measure))
        if self._http.reflection:
            routes = with_reflection(routes)
        routes = self._maintenance_times.timed(routes)
        if self._trace is not None:
            routes = tracing_interceptor(routes, self._trace)
        if self._times is not None:
            routes = self._times.timed(routes)
        routes = self.additions.observe_refusals(server, self._streams.followed(routes))
        return on_behalf(routes) if self.additions.is_inside else routes
