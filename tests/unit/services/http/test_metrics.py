"""The page /metrics: Prometheus' text format, sums over listeners, and etcd's names and buckets."""

from __future__ import annotations

import gzip
from typing import TYPE_CHECKING

import pytest
from prometheus_client.parser import text_string_to_metric_families

from actcd.config.feature_gates import parse_gates
from actcd.core.metrics import TTL_BOUNDS_S, Histogram, Sample, exponential
from actcd.daemon.process.metrics import network_samples
from actcd.net.rpc import Code, HttpRequest, Routes
from actcd.net.rpc_counters import UNKNOWN, VERSIONS_MAX, RpcCounters
from actcd.services.http.exposition import exposition, go_float
from actcd.services.http.metric_families import FAMILIES
from actcd.services.http.status import StatusHandler
from actcd.services.interceptors.grpc_metrics import GO_CODES
from actcd.services.interceptors.grpc_metrics import samples as grpc_samples
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeResponder

if TYPE_CHECKING:
    from pathlib import Path


def lines(*samples: Sample) -> list[str]:
    """Return the page's lines without those of the process."""
    text = exposition(samples, zipped=False).decode()
    return [line for line in text.splitlines() if "process_" not in line]


def test_a_histogram_counts_up_to_and_including_its_bounds() -> None:
    """Prometheus' buckets include their bounds. Several observations at once count as often."""
    histogram = Histogram((1, 2))
    for value in (0.5, 1, 1.5, 3):
        histogram.observe(value)
    histogram.observe(2, times=2)
    assert histogram.distribution() == ((1, 2), (2, 3, 1), 10.0)
    histogram.observe_all([])
    histogram.observe_all([1.1, 2.0])
    histogram.observe_all([0.5, 3.0])
    assert histogram.distribution() == ((1, 2), (3, 5, 2), 16.6)
    assert exponential(1, 2, 3) == (1, 2, 4)


def test_the_page_has_etcds_form() -> None:
    """The page has type and buckets of a family. Counters have no suffix that the library would add."""
    histogram = Histogram(exponential(0.001, 2, 2))
    histogram.observe(0.0015)
    assert lines(Sample("etcd_disk_wal_fsync_duration_seconds", histogram.distribution()))[1:] == [
        "# TYPE etcd_disk_wal_fsync_duration_seconds histogram",
        'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 0',
        'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.002"} 1',
        'etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 1',
        "etcd_disk_wal_fsync_duration_seconds_count 1",
        "etcd_disk_wal_fsync_duration_seconds_sum 0.0015",
    ]
    assert lines(Sample("etcd_server_health_failures", 2))[1:] == [
        "# TYPE etcd_server_health_failures counter",
        "etcd_server_health_failures 2",
    ]
    assert [go_float(bound) for bound in (1, 0.5, 1e-4, TTL_BOUNDS_S[20])] == ["1", "0.5", "0.0001", "1.048576e+06"]


def test_any_text_can_be_the_value_of_a_label() -> None:
    text = 'a "b" \\n\nä'
    page = "\n".join(lines(Sample("actcd_build_info", 1, (text, "")), Sample("os_fd_limit", float("inf"))))
    info, limit = (family.samples[0] for family in text_string_to_metric_families(page))
    assert (info.labels, limit.value) == ({"version": text, "commit": ""}, float("inf"))


def test_listeners_are_added_up() -> None:
    """Numbers are added up.

    A health check shows the worst result, because two healthy listeners are not healthier than one.
    """
    histogram = Histogram((1,))
    histogram.observe(5)
    both = [Sample("etcd_disk_wal_fsync_duration_seconds", histogram.distribution())] * 2
    assert "etcd_disk_wal_fsync_duration_seconds_sum 10" in lines(*both)
    assert "etcd_server_proposals_pending 5" in lines(*(Sample("etcd_server_proposals_pending", n) for n in (2, 3)))
    checks = [Sample("etcd_server_healthcheck", well, ("livez", "x")) for well in (1, 0)]
    assert 'etcd_server_healthcheck{name="x",type="livez"} 0' in lines(*checks)


@pytest.mark.parametrize("name", sorted(FAMILIES))
def test_every_family_can_be_shown(name: str) -> None:
    """It has its labels, also in a compressed page, and Prometheus' own parser reads it."""
    family = FAMILIES[name]
    value = Histogram((1,)).distribution() if family.kind == "histogram" else 1
    sample = Sample(name, value, tuple("x" for _ in family.labels))
    page = exposition([sample], zipped=False).decode()
    found = [each for each in text_string_to_metric_families(page) if each.documentation == family.text]
    assert [each.type for each in found] == [family.kind]
    assert gzip.decompress(exposition([sample], zipped=True)).startswith(b"# HELP ")


def test_traffic_is_that_of_the_network_namespace(tmp_path: Path) -> None:
    """The kernel has the counters. Systems without them have no such metrics."""
    counters = tmp_path / "netstat"
    assert network_samples(counters) == []
    counters.write_text("TcpExt: A B\nTcpExt: 1 2\nIpExt: InNoRoutes InOctets OutOctets\nIpExt: 0 5 7\n")
    assert [sample.value for sample in network_samples(counters)] == [5, 7]


def test_stages_of_feature_gates_are_reported() -> None:
    """AllAlpha and AllBeta are gates, too, and only the ones that are given are on."""
    switched = {switch.name: switch.on for switch in parse_gates("AllAlpha=true,AllBeta=false,CompactHashCheck=false")}
    assert switched["AllAlpha"]
    assert "AllBeta" not in switched
    assert switched["PriorityRequest"]
    assert not switched["CompactHashCheck"]


def test_methods_have_counters_before_their_first_call() -> None:
    """A rate needs a zero to start from, for every code of every method of etcd's, but not for other services."""
    routes = Routes(
        {"/etcdserverpb.KV/Put": print, "/grpc.health.v1.Health/Check": print, "/x.Y/Z": print},
        {"/etcdserverpb.Maintenance/Snapshot": print},
    )
    counts = {(sample.family, *sample.labels): sample.value for sample in grpc_samples(routes)}
    for code in GO_CODES.values():
        assert counts["grpc_server_handled_total", "unary", "etcdserverpb.KV", "Put", code] == 0
    assert counts["grpc_server_started_total", "server_stream", "etcdserverpb.Maintenance", "Snapshot"] == 0
    assert counts["grpc_server_started_total", "unary", "grpc.health.v1.Health", "Check"] == 0
    assert not any("x.Y" in labels for labels in counts)
    assert (GO_CODES[Code.OK], GO_CODES[Code.CANCELLED], GO_CODES[Code.DATA_LOSS]) == ("OK", "Canceled", "DataLoss")


def test_ends_of_calls_are_counted_by_code() -> None:
    """Replies on the fast path and on others are both OK. Clients are counted by the version that they send."""
    routes = Routes({"/etcdserverpb.KV/Range": print}, {"/etcdserverpb.Watch/Watch": print})
    tally = routes.tallies.find("/etcdserverpb.KV/Range", "3.5")
    tally.started, tally.replied, tally.received_bytes, tally.sent_bytes = 5, 2, 10, 20
    tally.end(Code.OK)
    tally.end(Code.NOT_FOUND)
    stream = routes.tallies.find("/etcdserverpb.Watch/Watch")
    stream.started, stream.received, stream.sent, stream.received_bytes = 1, 2, 3, 4
    text = "\n".join(lines(*grpc_samples(routes)))
    labels = 'grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"'
    for line in (
        f'grpc_server_handled_total{{grpc_code="OK",{labels}}} 3',
        f'grpc_server_handled_total{{grpc_code="NotFound",{labels}}} 1',
        'grpc_server_msg_sent_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 3',
        'etcd_server_client_requests_total{client_api_version="3.5",type="unary"} 5',
        'etcd_server_client_requests_total{client_api_version="unknown",type="stream"} 1',
        "etcd_network_client_grpc_received_bytes_total 14",
        "etcd_mvcc_range_total 3",
    ):
        assert line in text


def test_versions_of_clients_are_bounded() -> None:
    """Clients choose this text. It must not fill the memory or break the page."""
    tallies = RpcCounters()
    for number in range(3 * VERSIONS_MAX):
        tallies.find("/x", f"3.{number}")
    tallies.find("/x", "a\nb")
    tallies.find("/x", "y" * 1000)
    assert len(tallies.counts) <= VERSIONS_MAX
    assert ("/x", UNKNOWN) in tallies.counts


def test_a_worker_writes_the_page() -> None:
    """The page has thousands of lines, and clients wait for the loop."""
    node, responder = FakeNode(), FakeResponder()
    request = HttpRequest("POST", "/metrics", "", {"accept-encoding": "gzip"}, b"", "192.0.2.1:1", False, None)
    StatusHandler(node).handle(request, responder)
    node.answer([Sample("etcd_server_has_leader", 1)])
    at_once = responder.done
    node.run_jobs()
    assert (at_once, responder.status, responder.headers["content-encoding"]) == (False, 200, "gzip")
    assert b"etcd_server_has_leader 1" in gzip.decompress(responder.body)


def test_numbers_are_spelled_as_in_go():
    texts = ["0", "-1", "999999", "1e+06", "-1.5e+07", "1e-05", "1.7179869184e+10", "1e+21", "+Inf", "-Inf", "NaN"]
    assert [go_float(float(text)) for text in texts] == texts
