"""Members that have lost their data, or are forced by mistake, stop; the members that have the data go on."""

import json
import shutil

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, Writer, expect_all, members_of
from tests.e2e.harness import actcd, real_etcd, wait_for

pytestmark = pytest.mark.e2e

PATIENCE_S = 60.0


@pytest.fixture
def cluster(tmp_path, request):
    made = Cluster(tmp_path, programs=getattr(request, "param", ()), proxied=False)
    try:
        made.found(3)
        yield made
    finally:
        made.close()


def write(member, prefix):
    writer = Writer([member.endpoint], prefix)
    try:
        writer.wait_for_more(3, PATIENCE_S)
    finally:
        writer.stop()
    return writer.acknowledged


def last_words(member):
    assert member.process.wait(PATIENCE_S) == 1
    fatal = [line for line in member.log_path.read_text().splitlines() if line.startswith('{"level":"fatal"')]
    return json.loads(fatal[-1])["error"]


def has_logged(member, text, count=1):
    wait_for(lambda: member.log_path.read_text().count(text) >= count, PATIENCE_S, text)


def is_connected(member):
    lines = member.page("/metrics")[1].splitlines()
    return any(line.startswith(b"etcd_network_active_peers") and float(line.split()[-1]) for line in lines)


def empty(member):
    member.kill()
    shutil.rmtree(member.data_dir)
    member.log_path.write_text("")


@pytest.mark.parametrize("cluster", [(), (real_etcd(), actcd(), real_etcd())], ids=["actcd", "etcd"], indirect=True)
def test_an_emptied_member_that_starts_first_does_not_vote(cluster):
    a, b, c = cluster.members
    write(c, b"all")
    wait_for(lambda: all(each.clientURLs for each in members_of(c)), PATIENCE_S, "c knows all members")
    c.stop()
    acknowledged = write(a, b"without c")
    a.kill()
    empty(b)
    b.launch()
    has_logged(b, "serving peer traffic")
    c.launch()
    assert "knows it from an earlier start" in last_words(b)
    cluster.restart(a)
    c.wait_until_ready()
    expect_all(c, acknowledged)


def test_the_member_with_the_only_copy_names_the_younger_ones_and_can_be_forced(cluster):
    a, *others = cluster.members
    acknowledged = write(a, b"first cluster")
    a.stop()
    for member in others:
        empty(member)
    for member in others:
        member.launch()
    for member in others:
        member.wait_until_ready()
    a.launch()
    words = last_words(a)
    assert words.startswith("the other members are younger")
    assert "do not empty it" in words

    a.settings = {**a.settings, "force-new-cluster": True}
    a.launch()
    assert "a majority of this one is running" in last_words(a)
    for member in others:
        member.kill()
    cluster.restart(a)
    expect_all(a, acknowledged)


@pytest.mark.extended
def test_a_majority_outlives_a_member_that_was_forced_while_it_was_down(cluster):
    a, b, c = cluster.members
    for member in cluster.members:
        member.kill()
    a.settings = {**a.settings, "force-new-cluster": True}
    cluster.restart(a)
    for member in (b, c):
        member.launch()
    for member in (b, c):
        has_logged(member, "a peer says that this member was removed")
    write(b, b"majority")
    assert all("was removed from the cluster and stops" not in member.log_path.read_text() for member in (b, c))


@pytest.mark.extended
def test_a_dead_learner_is_not_promoted_and_stops_if_its_disk_is_put_back(tmp_path):
    """Only the leader that got the acknowledgements can notice their loss. A sole voter stays the leader."""
    cluster = Cluster(tmp_path, proxied=False)
    try:
        cluster.found(1)
        [leader] = cluster.members
        learner = cluster.join(learner=True)
        has_logged(learner, "ready to serve client requests")
        learner.kill()
        shutil.copytree(learner.data_dir, tmp_path / "copy")
        write(leader, b"later")
        learner.launch()
        has_logged(learner, "ready to serve client requests", 2)
        learner.kill()
        with connect(leader.endpoint) as client:
            [learner_id] = [each.ID for each in members_of(leader) if each.isLearner]
            wait_for(lambda: not is_connected(leader), PATIENCE_S, "the leader has lost the learner")
            with pytest.raises(grpc.RpcError, match="can only promote a learner member which is in sync"):
                client.cluster.MemberPromote(pb.MemberPromoteRequest(ID=learner_id), timeout=CALL_TIMEOUT_S)
        shutil.rmtree(learner.data_dir)
        shutil.copytree(tmp_path / "copy", learner.data_dir)
        learner.launch()
        assert "was put back to an earlier state" in last_words(learner)
    finally:
        cluster.close()


def test_the_corrupt_alarm_of_a_member_ends_with_its_removal(tmp_path):
    cluster = Cluster(tmp_path, proxied=False)
    try:
        cluster.found(1)
        [member] = cluster.members
        cluster.add(learner=True)
        [learner_id] = [each.ID for each in members_of(member) if each.isLearner]
        with connect(member.endpoint) as client:
            alarm = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=learner_id, alarm=pb.CORRUPT)
            client.maintenance.Alarm(alarm, timeout=CALL_TIMEOUT_S)
            client.cluster.MemberRemove(pb.MemberRemoveRequest(ID=learner_id), timeout=CALL_TIMEOUT_S)
        write(member, b"after")
    finally:
        cluster.close()
