"""/metrics as Prometheus reads it, next to the real etcd 3.5.1's: the metrics that dashboards and alerts use."""

import gzip
import re
from collections.abc import Iterator
from typing import Final

import pytest
from prometheus_client.parser import text_string_to_metric_families

from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import Server, actcd, real_etcd, reserve_port, running, wait_for
from tests.e2e.monitoring.scraping import PROMETHEUS, page, samples_of, scrape, use

pytestmark = pytest.mark.e2e

BAD_CODES: Final = "Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"

PEER: Final = {"To": "[0-9a-f]+"}
BUCKET: Final = {"le": ".+"}
UNARY: Final = {"grpc_type": "unary"}
WATCH: Final = {"grpc_service": "etcdserverpb.Watch", "grpc_type": "bidi_stream"}
LEASE: Final = {"grpc_service": "etcdserverpb.Lease", "grpc_type": "bidi_stream"}

RULES: Final[dict[str, tuple[tuple[str, dict[str, str]], ...]]] = {
    "etcdMembersDown": (("etcd_network_peer_sent_failures_total", PEER),),
    "etcdNoLeader": (("etcd_server_has_leader", {}),),
    "etcdHighNumberOfLeaderChanges": (("etcd_server_leader_changes_seen_total", {}),),
    "etcdHighNumberOfFailedGRPCRequests": (("grpc_server_handled_total", {"grpc_code": BAD_CODES}),),
    "etcdGRPCRequestsSlow": (
        ("grpc_server_handling_seconds_bucket", {"grpc_method": "(?!Defragment)"} | UNARY | BUCKET),
    ),
    "etcdMemberCommunicationSlow": (("etcd_network_peer_round_trip_time_seconds_bucket", PEER | BUCKET),),
    "etcdHighNumberOfFailedProposals": (("etcd_server_proposals_failed_total", {}),),
    "etcdHighFsyncDurations": (("etcd_disk_wal_fsync_duration_seconds_bucket", BUCKET),),
    "etcdHighCommitDurations": (("etcd_disk_backend_commit_duration_seconds_bucket", BUCKET),),
    "etcdDatabaseQuotaLowSpace": (("etcd_mvcc_db_total_size_in_bytes", {}), ("etcd_server_quota_backend_bytes", {})),
    "etcdExcessiveDatabaseGrowth": (("etcd_mvcc_db_total_size_in_bytes", {}), ("etcd_server_quota_backend_bytes", {})),
    "etcdDatabaseHighFragmentationRatio": (
        ("etcd_mvcc_db_total_size_in_use_in_bytes", {}),
        ("etcd_mvcc_db_total_size_in_bytes", {}),
    ),
    "failed health checks": (("etcd_server_health_failures", {}), ("etcd_server_health_success", {})),
    "dashboard: up": (("etcd_server_has_leader", {}),),
    "dashboard: RPC rate": (("grpc_server_started_total", UNARY),),
    "dashboard: RPC failed rate": (("grpc_server_handled_total", {"grpc_code": BAD_CODES} | UNARY),),
    "dashboard: watch streams": (("grpc_server_started_total", WATCH), ("grpc_server_handled_total", WATCH)),
    "dashboard: lease streams": (("grpc_server_started_total", LEASE), ("grpc_server_handled_total", LEASE)),
    "dashboard: DB size": (("etcd_mvcc_db_total_size_in_bytes", {}),),
    "dashboard: WAL fsync": (("etcd_disk_wal_fsync_duration_seconds_bucket", BUCKET),),
    "dashboard: DB fsync": (("etcd_disk_backend_commit_duration_seconds_bucket", BUCKET),),
    "dashboard: memory": (("process_resident_memory_bytes", {}),),
    "dashboard: client traffic": (
        ("etcd_network_client_grpc_received_bytes_total", {}),
        ("etcd_network_client_grpc_sent_bytes_total", {}),
    ),
    "dashboard: peer traffic": (
        ("etcd_network_peer_received_bytes_total", {"From": "[0-9a-f]+"}),
        ("etcd_network_peer_sent_bytes_total", PEER),
    ),
    "dashboard: raft proposals": (
        ("etcd_server_proposals_applied_total", {}),
        ("etcd_server_proposals_committed_total", {}),
        ("etcd_server_proposals_pending", {}),
    ),
    "dashboard: peer round trip time": (("etcd_network_peer_round_trip_time_seconds_bucket", PEER | BUCKET),),
}
"""Metrics and label matchers of each rule in etcd's published alerts and dashboard.  Rules on `up` need none."""


def types(text: str) -> dict[str, str]:
    """Return the type of each family by name, as stated on the page."""
    lines = [line.split() for line in text.splitlines() if line.startswith("# TYPE ")]
    return {name: kind for _, _, name, kind in lines}


def bounds(text: str) -> dict[str, list[str]]:
    """Return the buckets of each histogram without labels."""
    found: dict[str, list[str]] = {}
    for line in text.splitlines():
        name, _, rest = line.partition('_bucket{le="')
        if rest:
            found.setdefault(name, []).append(rest.partition('"')[0])
    return found


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """The reference."""
    with running(Server(real_etcd(), tmp_path_factory.mktemp("etcd"))) as server:
        yield server


@pytest.fixture(scope="module")
def subject(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """The server under test."""
    with running(Server(actcd(), tmp_path_factory.mktemp("actcd"))) as server:
        yield server


def test_every_family_of_etcd_exists(etcd: Server, subject: Server) -> None:
    """Every family of etcd exists with the same name, type and buckets."""
    theirs_text, ours_text = (page(server.client_port).body.decode() for server in (etcd, subject))
    theirs, ours = types(theirs_text), types(ours_text)
    wanted = {name: kind for name, kind in theirs.items() if not name.startswith("go_")}
    assert {name: kind for name, kind in wanted.items() if ours.get(name) != kind} == {}
    their_bounds, our_bounds = bounds(theirs_text), bounds(ours_text)
    shared = their_bounds.keys() & our_bounds.keys()
    assert shared
    assert {name: our_bounds[name] for name in shared} == {name: their_bounds[name] for name in shared}


def test_prometheus_can_parse_the_page(subject: Server) -> None:
    """Prometheus can parse the page, which has each family and each sample once."""
    text = page(subject.client_port).body.decode()
    families = list(text_string_to_metric_families(text))
    names = [line.split()[2] for line in text.splitlines() if line.startswith("# TYPE ")]
    assert len(names) == len(set(names))
    samples = [(sample.name, tuple(sorted(sample.labels.items()))) for each in families for sample in each.samples]
    assert len(samples) == len(set(samples))


@pytest.fixture(scope="module")
def members(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    """Three members, each of which has written a key."""
    with cluster_of(3, tmp_path_factory.mktemp("cluster"), {"metrics": "extensive"}) as cluster:
        for member in cluster.running:
            with connect(member.endpoint) as client:
                client.kv.Put(rpc_pb2.PutRequest(key=b"k", value=b"v"))
        yield cluster.running


@pytest.fixture(scope="module")
def scrapes(members: list[Server]) -> list[str]:
    """One page of each member, for all rules."""
    return [scrape(member) for member in members]


@pytest.mark.parametrize("rule", RULES)
def test_a_rule_finds_its_metrics(members: list[Server], scrapes: list[str], rule: str) -> None:
    """Every member has the metrics and labels that the rule selects, in the format that Prometheus requests."""
    for member, scraped in zip(members, scrapes, strict=True):
        if absent := missing(scraped, rule):
            wait_for(lambda member=member: missing(scrape(member), rule) == [], 20.0, f"the member has {absent}")


def test_calls_are_counted(members: list[Server]) -> None:
    """The counters grow with the calls of clients, on the member that serves them."""
    for member in members:
        assert value(member, "etcd_network_peer_received_bytes_total") > 0
        assert value(member, "grpc_server_handling_seconds_count", grpc_method="Put") == 1
        wait_for(lambda member=member: puts_applied(member) == 3, 20.0, "three puts are applied")


def puts_applied(server: Server) -> float:
    return value(server, "etcd_server_apply_duration_seconds_count", op="Put", success="true", version="v3")


def missing(scraped: str, rule: str) -> list[str]:
    """Return the selectors of *rule* without a matching sample."""
    samples = samples_of(scraped, *(name for name, _ in RULES[rule]))
    return [
        f"{name}{matchers}"
        for name, matchers in RULES[rule]
        if not any(
            sample.name == name
            and all(re.match(wanted, sample.labels.get(label, "")) for label, wanted in matchers.items())
            for sample in samples
        )
    ]


def value(server: Server, name: str, **labels: str) -> float:
    """Return one sample."""
    for sample in samples_of(scrape(server), name):
        if sample.name == name and labels.items() <= sample.labels.items():
            return float(sample.value)
    raise AssertionError((name, labels))


def test_counters_grow_as_in_etcd(etcd: Server, subject: Server) -> None:
    """For the same requests both servers count the same calls, keys, leases, watchers and bytes."""
    counted: tuple[tuple[str, dict[str, str]], ...] = (
        ("etcd_mvcc_put_total", {}),
        ("etcd_mvcc_delete_total", {}),
        ("etcd_mvcc_txn_total", {}),
        ("etcd_mvcc_range_total", {}),
        ("etcd_debugging_lease_granted_total", {}),
        ("etcd_debugging_lease_revoked_total", {}),
        ("etcd_debugging_lease_ttl_total_sum", {}),
        ("etcd_debugging_mvcc_keys_total", {}),
        ("etcd_network_client_grpc_received_bytes_total", {}),
        ("grpc_server_started_total", {"grpc_method": "Put", "grpc_type": "unary"}),
        ("grpc_server_handled_total", {"grpc_method": "Put", "grpc_code": "OK"}),
        ("grpc_server_handled_total", {"grpc_method": "Put", "grpc_code": "InvalidArgument"}),
        ("grpc_server_handled_total", {"grpc_method": "LeaseRevoke", "grpc_code": "NotFound"}),
        ("grpc_server_msg_received_total", {"grpc_method": "LeaseKeepAlive", "grpc_type": "bidi_stream"}),
        ("grpc_server_msg_sent_total", {"grpc_method": "Range", "grpc_service": "etcdserverpb.KV"}),
    )
    grown = []
    for server in (etcd, subject):
        before = [value(server, name, **labels) for name, labels in counted]
        use(server)
        after = [value(server, name, **labels) for name, labels in counted]
        grown.append([new - old for new, old in zip(after, before, strict=True)])
    assert dict(zip(counted_names(counted), grown[1], strict=True)) == dict(
        zip(counted_names(counted), grown[0], strict=True)
    )
    assert all(grown[0])


def test_own_proposals_are_timed(subject: Server) -> None:
    """As in etcd 3.7."""

    def counts():
        samples = samples_of(scrape(subject), "etcd_server_request_duration_seconds_count")
        return {it.labels["type"]: it.value for it in samples if it.labels["success"] == "true"}

    before = counts()
    assert before.keys() >= {"ClusterMemberAttrSet", "ClusterVersionSet"}
    with connect(subject.endpoint) as client:
        client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=1))
    wait_for(lambda: counts().get("LeaseRevoke") == before.get("LeaseRevoke", 0) + 1, 30, "the lease has expired")


def counted_names(counted: tuple[tuple[str, dict[str, str]], ...]) -> list[str]:
    return [f"{name}{labels}" for name, labels in counted]


def test_the_listener_for_metrics_cannot_change_data(tmp_path_factory: pytest.TempPathFactory) -> None:
    """The listener of listen-metrics-urls serves metrics and health, and nothing that can change data."""
    with reserve_port() as reservation:
        port = int(reservation.getsockname()[1])
        settings = {"listen-metrics-urls": f"http://127.0.0.1:{port}"}
        with running(Server(actcd(), tmp_path_factory.mktemp("metrics"), settings)):
            assert b"etcd_server_has_leader 1" in page(port).body
            assert page(port, "/health").body == b'{"health":"true","reason":""}'
            for path, status in (("/readyz", 200), ("/livez", 200), ("/version", 404), ("/v3/kv/range", 404)):
                assert page(port, path).status == status, path


def test_names_are_etcds_in_every_format(subject: Server) -> None:
    """OpenMetrics adds _total to counters, so etcd and actcd answer in the older format, whatever is requested."""
    answer = page(subject.client_port, **PROMETHEUS)
    assert answer.headers["content-type"].startswith("text/plain; version=0.0.4")
    assert b"\netcd_server_health_failures 0" in answer.body
    zipped = page(subject.client_port, **{"Accept-Encoding": "gzip"})
    assert zipped.headers["content-encoding"] == "gzip"
    assert b"etcd_server_has_leader 1" in gzip.decompress(zipped.body)
