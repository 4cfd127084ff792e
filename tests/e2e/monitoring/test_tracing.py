"""Spans as a collector receives them: their calls and parents, and no content of the requests."""

import signal
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.proto.trace.v1 import trace_pb2

from actcd.net.ports import reserve_port
from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, running, wait_for

pytestmark = pytest.mark.e2e

SAMPLED = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
NOT_SAMPLED = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"


class Collector(trace_service_pb2_grpc.TraceServiceServicer):
    """Stores all requests."""

    def __init__(self) -> None:
        self.requests: list[trace_service_pb2.ExportTraceServiceRequest] = []

    def Export(  # noqa: N802 - gRPC's name
        self, request: trace_service_pb2.ExportTraceServiceRequest, context: grpc.ServicerContext
    ) -> trace_service_pb2.ExportTraceServiceResponse:
        """Store the spans."""
        del context
        self.requests.append(request)
        return trace_service_pb2.ExportTraceServiceResponse()

    def spans(self) -> list[trace_pb2.Span]:
        return [
            span
            for request in list(self.requests)
            for resource in request.resource_spans
            for scope in resource.scope_spans
            for span in scope.spans
        ]


@pytest.fixture
def collector() -> Iterator[tuple[Collector, int]]:
    """A running collector, and its port."""
    kept = Collector()
    server = grpc.server(ThreadPoolExecutor(2))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(kept, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    yield kept, port
    server.stop(None)


def test_calls_are_child_spans_of_sampled_clients(collector: tuple[Collector, int], tmp_path: Path) -> None:
    """A call has a child span of the client's span if that is sampled, and none otherwise.

    Spans have no content of the requests.
    """
    kept, port = collector
    settings = {
        "enable-distributed-tracing": True,
        "distributed-tracing-address": f"127.0.0.1:{port}",
        "distributed-tracing-service-name": "shop",
        "distributed-tracing-instance-id": "one",
        "distributed-tracing-sampling-rate": 0,
    }
    server = Server(actcd(), tmp_path, settings)
    with running(server), connect(server.endpoint) as client:
        request = rpc_pb2.PutRequest(key=b"unmistakable-key", value=b"unmistakable-value")
        client.kv.Put(request)
        client.kv.Put(request, metadata=[("traceparent", NOT_SAMPLED)])
        client.kv.Put(request, metadata=[("traceparent", "nonsense")])
        client.kv.Put(request, metadata=[("traceparent", SAMPLED), ("token", "unmistakable-token")])
        with pytest.raises(grpc.RpcError):
            client.kv.Put(rpc_pb2.PutRequest(), metadata=[("traceparent", SAMPLED)])
        user = rpc_pb2.AuthUserAddRequest(name="unmistakable-user", password="unmistakable-password")
        client.auth.UserAdd(user, metadata=[("traceparent", SAMPLED)])
        renewals = client.lease.LeaseKeepAlive(
            iter([rpc_pb2.LeaseKeepAliveRequest(ID=5)]), metadata=[("traceparent", SAMPLED)]
        )
        assert len(list(renewals)) == 1
        server.stop()  # sends the last spans
    wait_for(lambda: len(kept.spans()) == 4, 10.0, "the spans")
    spans = {(span.name, attribute(span, "rpc.grpc.status_code")): span for span in kept.spans()}
    assert spans.keys() == {
        ("etcdserverpb.KV/Put", 0),
        ("etcdserverpb.KV/Put", 3),
        ("etcdserverpb.Auth/UserAdd", 0),
        ("etcdserverpb.Lease/LeaseKeepAlive", 0),
    }
    for span in spans.values():
        assert span.trace_id.hex() == SAMPLED.split("-")[1]
        assert span.parent_span_id.hex() == SAMPLED.split("-")[2]
        assert span.kind == trace_pb2.Span.SPAN_KIND_SERVER
        assert {each.key: each.value.string_value for each in span.attributes}["rpc.system.name"] == "grpc"
        assert span.end_time_unix_nano > span.start_time_unix_nano
    resource = {each.key: each.value.string_value for each in kept.requests[0].resource_spans[0].resource.attributes}
    assert (resource["service.name"], resource["service.instance.id"]) == ("shop", "one")
    assert not any(b"unmistakable" in request.SerializeToString() for request in kept.requests)


def attribute(span: trace_pb2.Span, key: str) -> int:
    """Return a numeric attribute of the span."""
    return next(each.value.int_value for each in span.attributes if each.key == key)


def test_calls_without_a_parent_are_sampled_at_the_rate(collector: tuple[Collector, int], tmp_path: Path) -> None:
    """Calls without a parent span are sampled at the configured rate, here a million per million."""
    kept, port = collector
    server = Server(actcd(), tmp_path, tracing_all(port))
    with running(server), connect(server.endpoint) as client:
        for _ in range(3):
            client.kv.Put(rpc_pb2.PutRequest(key=b"k"))
        wait_for(lambda: sum(span.name == "etcdserverpb.KV/Put" for span in kept.spans()) == 3, 15.0, "three spans")


def tracing_all(port: int) -> dict[str, object]:
    return {
        "enable-distributed-tracing": True,
        "distributed-tracing-address": f"127.0.0.1:{port}",
        "distributed-tracing-sampling-rate": 1_000_000,
    }


def test_spans_arrive_with_the_standard_variables_and_a_proxy(collector: tuple[Collector, int], tmp_path: Path) -> None:
    """The library alone would fail at each of the first four, and send the spans for this machine to the proxy."""
    kept, port = collector
    with reserve_port() as proxy:
        environment = {
            "OTEL_EXPORTER_OTLP_COMPRESSION": "none",
            "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT": "",
            "OTEL_BSP_MAX_QUEUE_SIZE": "256",
            "OTEL_BSP_SCHEDULE_DELAY": "0",
            "OTEL_RESOURCE_ATTRIBUTES": "region=north",
            "grpc_proxy": f"http://127.0.0.1:{proxy.getsockname()[1]}",
            "no_grpc_proxy": "",
        }
        server = Server(actcd(), tmp_path, tracing_all(port), environment=environment)
        with running(server), connect(server.endpoint) as client:
            client.kv.Put(rpc_pb2.PutRequest(key=b"k"))
            wait_for(lambda: "etcdserverpb.KV/Put" in {span.name for span in kept.spans()}, 30.0, "the span")
    resource = {each.key: each.value.string_value for each in kept.requests[0].resource_spans[0].resource.attributes}
    assert resource["region"] == "north"


@pytest.mark.extended
def test_a_silent_collector_does_not_hold_up_a_stop(tmp_path: Path) -> None:
    """The library would wait for 30 s, which is longer than the harness waits."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        environment = {"OTEL_EXPORTER_OTLP_TIMEOUT": "600000", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": "1"}
        server = Server(actcd(), tmp_path, tracing_all(silent.getsockname()[1]), environment=environment)
        with running(server), connect(server.endpoint) as client:
            for _ in range(10):
                client.kv.Put(rpc_pb2.PutRequest(key=b"k"))
            assert server.stop() in {0, -signal.SIGTERM}
