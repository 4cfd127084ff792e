"""A leader election with an isolated leader: there must be a new one, and never two."""

import etcd3gw
import pytest
from etcd3gw.exceptions import Etcd3Exception


class Candidate:
    """Your program: a candidate in a leader election."""

    def __init__(self, name, etcd):
        self.name = name
        self.client = etcd3gw.client(port=etcd.port, api_path="/v3/", timeout=1)

    def campaign(self):
        """Return whether this candidate was elected."""
        self.lease = self.client.lease(ttl=10)
        return self.client.create("/leader", self.name, lease=self.lease)

    def leads(self):
        """Return whether this candidate still leads.  Without a connection it must assume that it does not."""
        try:
            return self.client.get("/leader") == [self.name.encode()]
        except Etcd3Exception:
            return False


@pytest.fixture
def candidates(etcd_cluster):
    """One candidate per member."""
    return [Candidate(f"candidate {node.name}", node) for node in etcd_cluster.nodes]


def test_one_leads(candidates):
    assert [each.campaign() for each in candidates] == [True, False, False]


def test_a_partitioned_candidate_does_not_lead(etcd_cluster, candidates):
    old, new, _ = candidates
    assert old.campaign()
    with etcd_cluster.partition(etcd_cluster.nodes[0]):
        assert not old.leads()
        assert etcd_cluster.leader  # waits until the majority has a leader
        assert not new.campaign()  # the old leader's lease has some seconds left
        etcd_cluster.leader.expire(old.lease.id)
        assert new.campaign()
        assert [each.leads() for each in candidates] == [False, True, False]
    assert [each.leads() for each in candidates] == [False, True, False]


def test_the_election_outlives_a_member(etcd_cluster, candidates):
    assert candidates[0].campaign()
    with etcd_cluster.nodes[0].kill():
        assert etcd_cluster.leader  # waits until the cluster has a leader
        assert not candidates[1].campaign()
    assert candidates[0].leads()
