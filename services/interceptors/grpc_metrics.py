"""Metrics of gRPC calls, from the engines' counters."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Final

import actcd.proto.rpc_pb2  # noqa: F401 - registers the descriptors that are looked up here
from actcd.core.metrics import Sample
from actcd.net.rpc import Code
from actcd.proto.descriptor_pool import find
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from actcd.net.rpc import Routes

GO_CODES: Final = {
    code: "Canceled" if code is Code.CANCELLED else "".join(word.capitalize() for word in code.name.split("_"))
    for code in Code
}
"""Go's names of the status codes.  OK differs from the general rule."""
GO_CODES[Code.OK] = "OK"

STREAM_APIS: Final = {PATHS["Watch"]: "watch", PATHS["LeaseKeepAlive"]: "lease-keepalive"}
"""Streams whose failures are counted, with etcd's names for them."""

ORDERLY_ENDS: Final = frozenset((Code.OK, Code.CANCELLED, Code.DEADLINE_EXCEEDED))
"""Status codes of streams that the client has ended."""

PRESET_PREFIXES: Final = ("/etcdserverpb.", "/grpc.health.v1.")
"""Methods of these services are reported even before their first call."""


def kind_of(path: str, *, unary: bool) -> tuple[str, str, str]:
    """Return the labels of a path: type, service and method."""
    service, _, method = path.removeprefix("/").rpartition("/")
    if unary:
        return "unary", service, method
    try:
        described = find(lambda pool: pool.FindMethodByName(f"{service}.{method}"))
    except KeyError:
        return "bidi_stream", service, method  # the service's description is not loaded here
    if not described.client_streaming:
        return "server_stream", service, method
    return "bidi_stream" if described.server_streaming else "client_stream", service, method


@cache
def _zeros(labels: tuple[str, str, str]) -> tuple[Sample, ...]:
    """Return the samples of a method before its first call.  Cached, because they are most of the page."""
    return (
        Sample("grpc_server_started_total", 0, labels),
        Sample("grpc_server_msg_received_total", 0, labels),
        Sample("grpc_server_msg_sent_total", 0, labels),
        *(Sample("grpc_server_handled_total", 0, (*labels, name)) for name in GO_CODES.values()),
    )


def samples(routes: Routes) -> list[Sample]:
    """Return the samples of all calls at *routes*."""
    found: list[Sample] = []
    for path in (*routes.unary, *routes.streams):
        if path.startswith(PRESET_PREFIXES):
            found += _zeros(kind_of(path, unary=path in routes.unary))
    received_bytes = sent_bytes = ranges = 0
    for (path, version), tally in routes.tallies.counts.items():
        unary = path in routes.unary
        labels = kind_of(path, unary=unary)
        ends = {**tally.ended, Code.OK: tally.ended.get(Code.OK, 0) + tally.replied}
        received = tally.started if unary else tally.received
        sent = ends[Code.OK] if unary else tally.sent
        found += [
            Sample("grpc_server_started_total", tally.started, labels),
            Sample("grpc_server_msg_received_total", received, labels),
            Sample("grpc_server_msg_sent_total", sent, labels),
            *(Sample("grpc_server_handled_total", count, (*labels, GO_CODES[Code(c)])) for c, count in ends.items()),
            Sample("etcd_server_client_requests_total", tally.started, ("unary" if unary else "stream", version)),
        ]
        received_bytes += tally.received_bytes
        sent_bytes += tally.sent_bytes
        if path == PATHS["Range"]:
            ranges += ends[Code.OK]
    failures = dict.fromkeys(STREAM_APIS.values(), 0)
    for (path, _), tally in routes.tallies.counts.items():
        if path in STREAM_APIS:
            failures[STREAM_APIS[path]] += sum(n for code, n in tally.ended.items() if code not in ORDERLY_ENDS)
    found += [
        Sample("etcd_network_server_stream_failures_total", count, ("receive", api)) for api, count in failures.items()
    ]
    return [
        *found,
        Sample("etcd_network_client_grpc_received_bytes_total", received_bytes),
        Sample("etcd_network_client_grpc_sent_bytes_total", sent_bytes),
        Sample("etcd_mvcc_range_total", ranges),
        Sample("etcd_debugging_mvcc_range_total", ranges),
    ]
