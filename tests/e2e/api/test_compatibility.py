"""What docs/compatibility.md says about pages and metrics is observed on running members."""

import json
import os
import re
from collections import Counter
from contextlib import suppress

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e import releases
from tests.e2e.client import connect
from tests.e2e.cluster import cluster_of, lengthen_log
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.monitoring.scraping import page, samples_of, scrape, use
from tools.genfeatures import ALWAYS, ETCD, IN_PROXY, metric_rows

pytestmark = pytest.mark.e2e

OF_ETCD = json.loads(ETCD.read_text())
PATIENCE_S = 60.0
DURATIONS = "etcd_server_request_duration_seconds_count"


@pytest.mark.extended
def test_every_page_of_etcd_is_served(tmp_path):
    """Raft's pages reject a plain GET, but not in the way in which an unknown path is rejected."""
    with cluster_of(1, tmp_path) as cluster:
        [member] = cluster.members
        member.kill()
        member.settings = {**member.settings, "enable-pprof": True, "log-level": "debug"}
        cluster.restart(member)
        ports = (member.client_port, member.peer_port)
        assert [page(port, "/unknown").status for port in ports] == [404, 404]
        unknown = {page(port, "/unknown").body for port in ports}
        assert [path for path in OF_ETCD["pages"] if {page(port, path).body for port in ports} <= unknown] == []


def request_counts(server):
    samples = samples_of(scrape(server), DURATIONS)
    return Counter({(each.labels["type"], each.labels["success"]): each.value for each in samples})


@pytest.mark.reference
@pytest.mark.skipif(bool(releases.missing(releases.NEWEST)), reason="needs make reference")
def test_durations_of_requests_have_etcds_series_except_for_own_proposals(tmp_path):
    counts = []
    for program in (releases.etcd(), actcd()):
        with running(Server(program, tmp_path / program.name)) as server:
            before = request_counts(server)
            use(server)
            with connect(server.endpoint) as client:
                client.maintenance.Alarm(pb.AlarmRequest(action=pb.AlarmRequest.GET))
            counts.append(request_counts(server) - before)
    assert counts[1] == {labels: count for labels, count in counts[0].items() if not labels[0].startswith("Cluster")}
    assert counts[1]["LeaseRevoke", "true"] == 2, "the second one was applied, too, but found no lease"


NEED_AN_INSTANT = {
    "etcd_network_snapshot_receive_failures",
    "etcd_network_snapshot_receive_inflights_total",
    "etcd_network_snapshot_send_failures",
    "etcd_network_snapshot_send_inflights_total",
    "etcd_server_snapshot_apply_in_progress_total",
    "etcd_server_heartbeat_send_failures_total",
}
"""These need a snapshot that stops halfway, or a leader that is late by a certain time. The test provokes neither."""


class Observer:
    """Collects the families of which any member has had a sample other than 0."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.seen = set()

    def look(self):
        for member in self.cluster.running:
            self.seen.update(
                re.findall(r"^(\w+?)(?:_bucket)?(?:\{.*\})? (?!0(?:\.0)?$)\S+$", scrape(member), re.MULTILINE)
            )
        return self.seen

    def until(self, *families, repeating=lambda: None):
        def has_all():
            repeating()
            return self.look() >= {f"etcd_{family}" for family in families}

        wait_for(has_all, PATIENCE_S, f"{families} have values")


@pytest.mark.extended
def test_every_metric_that_works_gets_a_value(tmp_path):
    settings = {
        "metrics": "extensive",
        "snapshot-count": 20,
        "snapshot-catchup-entries": 5,
        "watch-progress-notify-interval": 100_000_000,
        "warning-apply-duration": "1ns",
    }
    with cluster_of(3, tmp_path, settings) as cluster:
        observer = Observer(cluster)
        for provoke in (maintain, watch, catch_up_by_snapshot, promote, lose_the_majority):
            with connect(cluster.leader().endpoint) as client:
                provoke(cluster, client, observer)
    states = dict(metric_rows(OF_ETCD["metrics"]))
    constant = {name for name, state in states.items() if state.startswith((ALWAYS, IN_PROXY))}
    assert states.keys() - observer.seen - NEED_AN_INSTANT == constant


def maintain(cluster, client, observer):
    use(cluster.leader())
    client.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=1))
    client.kv.Compact(pb.CompactionRequest(revision=cluster.revision(), physical=True))
    client.maintenance.Hash(pb.HashRequest())
    client.maintenance.HashKV(pb.HashKVRequest())
    list(client.maintenance.Snapshot(pb.SnapshotRequest()))
    cluster.leader().page("/readyz")
    with pytest.raises(grpc.RpcError):  # an oversized message breaks the stream
        list(client.watch.Watch(iter([pb.WatchRequest(create_request=pb.WatchCreateRequest(key=bytes(3 << 20)))])))
    client.maintenance.Alarm(pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=1, alarm=pb.NOSPACE))
    observer.until("debugging_server_alarms", "debugging_server_lease_expired_total")
    cluster.leader().page("/health")
    client.maintenance.Alarm(pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=1, alarm=pb.NOSPACE))


def watch(cluster, client, observer):
    """A client that does not read falls behind with its watch, and keeps its snapshot open."""
    create = pb.WatchCreateRequest(key=b"large", progress_notify=True)
    responses = client.watch.Watch(iter([pb.WatchRequest(create_request=create)]))
    observer.until("debugging_server_watch_send_loop_progress_duration_seconds")
    large = pb.PutRequest(key=b"large", value=os.urandom(1 << 20))
    observer.until("debugging_mvcc_slow_watcher_total", repeating=lambda: [client.kv.Put(large) for _ in range(4)])
    responses.cancel()
    snapshots = []

    def open_a_larger_snapshot():  # until one does not fit into the client's window
        client.kv.Put(large)
        snapshots.append(client.maintenance.Snapshot(pb.SnapshotRequest()))

    observer.until("mvcc_db_open_read_transactions", repeating=open_a_larger_snapshot)
    for snapshot in snapshots:
        snapshot.cancel()
    client.kv.Compact(pb.CompactionRequest(revision=cluster.revision(), physical=True))


def catch_up_by_snapshot(cluster, _client, observer):
    follower = cluster.followers()[0]
    observer.look()
    follower.kill()
    lengthen_log(cluster.leader(), 200)
    follower.environment = {"GOFAIL_FAILPOINTS": 'defragBeforeCopy=sleep("1s")'}
    cluster.restart(follower)
    cluster.wait_until_equal()
    with connect(follower.endpoint) as client:
        calls = []
        defragment = client.maintenance.Defragment.future
        observer.until("disk_defrag_inflight", repeating=lambda: calls.append(defragment(pb.DefragmentRequest())))
        for call in calls:
            call.result()


def promote(cluster, client, observer):
    with suppress(grpc.RpcError):
        client.cluster.MemberPromote(pb.MemberPromoteRequest(ID=cluster.member_id(cluster.leader())))
    learner = cluster.add(learner=True)
    cluster.restart(learner)
    observer.until("server_is_learner", "server_learner_promote_failures")

    def try_promotion():
        with suppress(grpc.RpcError):  # until the learner has caught up
            client.cluster.MemberPromote(pb.MemberPromoteRequest(ID=cluster.member_id(learner)))

    observer.until("server_learner_promote_successes", repeating=try_promotion)


def lose_the_majority(cluster, client, observer):
    for follower in cluster.followers():
        follower.kill()
    calls = []

    def call():
        calls.extend([client.kv.Put.future(pb.PutRequest(key=b"k")), client.kv.Range.future(pb.RangeRequest(key=b"k"))])

    failing = ("proposals_pending", "proposals_failed_total", "slow_read_indexes_total", "read_indexes_failed_total")
    observer.until(*(f"server_{family}" for family in failing), repeating=call)
