"""Sends spans to a collector over OTLP, with OpenTelemetry's packages.

These are an extra (``pip install 'actcd[tracing]'``), and are imported only if tracing is enabled.  A thread of that
library sends the spans in batches, some seconds later.  Calls never wait for it: spans that do not fit into its queue
are dropped.  Settings and sampling are those of etcd: a span with a sampled parent is always sampled, others by the
rate.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.version import SERVER_VERSION
from actcd.net.rpc import Code
from actcd.override import override
from actcd.services.interceptors.tracing import Span

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from opentelemetry import trace

    from actcd.config.schema import Tracing
    from actcd.services.interceptors.tracing import StartSpan

MISSING: Final = (
    "enable-distributed-tracing needs OpenTelemetry's packages, which are not installed: pip install 'actcd[tracing]'"
)
MILLION: Final = 1_000_000
SERVER_FAULTS: Final = frozenset(
    (Code.UNKNOWN, Code.DEADLINE_EXCEEDED, Code.UNIMPLEMENTED, Code.INTERNAL, Code.UNAVAILABLE, Code.DATA_LOSS)
)
"""Codes that count as errors of the server, by OpenTelemetry's conventions for gRPC."""


class NoTracing(Exception):
    """The packages are not installed.  The text says how to install them."""


def start_tracing(settings: Tracing) -> tuple[StartSpan, Callable[[], None]]:
    """Return a function that starts spans, and one that sends the remaining ones.  Raises NoTracing."""
    try:
        from opentelemetry import trace  # an optional dependency
        from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
        from opentelemetry.sdk.resources import Resource
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import BatchSpanProcessor
        from opentelemetry.sdk.trace.sampling import ParentBased, TraceIdRatioBased
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
    except ImportError:
        raise NoTracing(MISSING) from None
    described = {
        "service.name": settings.distributed_tracing_service_name,
        "service.version": SERVER_VERSION,
    }
    if settings.distributed_tracing_instance_id:
        described["service.instance.id"] = settings.distributed_tracing_instance_id
    sampler = ParentBased(TraceIdRatioBased(settings.distributed_tracing_sampling_rate / MILLION))
    provider = TracerProvider(sampler=sampler, resource=Resource.create(described), shutdown_on_exit=False)
    exporter = OTLPSpanExporter(endpoint=settings.distributed_tracing_address, insecure=True)
    provider.add_span_processor(BatchSpanProcessor(exporter))
    tracer, propagator = provider.get_tracer("actcd", SERVER_VERSION), TraceContextTextMapPropagator()

    def start(method: str, metadata: Mapping[str, Sequence[str]]) -> Span | None:
        carrier = {name: metadata[name][0] for name in ("traceparent", "tracestate") if metadata.get(name)}
        service, _, name = method[1:].partition("/")
        span = tracer.start_span(
            method[1:],
            context=propagator.extract(carrier) if carrier else None,
            kind=trace.SpanKind.SERVER,
            attributes={"rpc.system": "grpc", "rpc.service": service, "rpc.method": name},
        )
        return _Span(span, trace.Status(trace.StatusCode.ERROR)) if span.is_recording() else None

    return start, provider.shutdown


class _Span(Span):
    """A span of OpenTelemetry, with the interface for services."""

    def __init__(self, span: trace.Span, fault: trace.Status) -> None:
        self._span = span
        self._fault = fault

    @override
    def end(self, code: Code) -> None:
        self._span.set_attribute("rpc.grpc.status_code", int(code))
        if code in SERVER_FAULTS:
            self._span.set_status(self._fault)
        self._span.end()
