"""Which connections a client or proxy admits, by their cluster ids."""

import pytest

from actcd.client.kept_cluster import ChangedClusterError, KeptCluster, OtherClusterError, Place

OURS, OTHER, THIRD = 1, 2, 3
RECOVERED = 1 << 32 | OURS
A, B, C = Place("a"), Place("b"), Place("c")


class Connection:
    pass


def at(address, listed):
    return Place("name", address, listed)


@pytest.mark.parametrize(
    "steps",
    {
        "another cluster": [(A, OURS, True), (B, OTHER, False), (B, OTHER, False), (C, OURS, True)],
        "a refused endpoint that changes": [(A, OURS, True), (B, OTHER, False), (B, THIRD, False), (B, OURS, True)],
        "an unknown id": [(B, 0, True), (A, OURS, True), (B, 0, True), (B, OTHER, False)],
        "a restore in place": [(A, OURS, True), (B, OTHER, False), (A, OTHER, True), (B, OTHER, True)],
        "two restores": [(A, OURS, True), (B, OURS, True), (A, OTHER, True), (B, THIRD, True), (C, OTHER, False)],
        "a recovery elsewhere": [(A, OURS, True), (B, RECOVERED, True), (C, OURS << 32, False), (A, OURS, True)],
        "a stray address": [(at("a", "ax"), OURS, True), (at("x", "ax"), OTHER, False), (at("a", "ax"), OTHER, True)],
        "one of two used addresses is left": [
            (at("a", "ab"), OURS, True),
            (at("b", "ab"), OURS, True),
            (at("x", "ax"), OTHER, False),
        ],
        "new pods": [(at("a", "ab"), OURS, True), (at("x", "xy"), OTHER, True), (at("y", "xy"), OTHER, True)],
        "a name of one host": [(at("a", ""), OURS, True), (at("x", ""), OTHER, True)],
    }.items(),
    ids=lambda each: each[0],
)
def test_only_the_kept_cluster_and_its_restores_are_admitted(steps):
    cluster = KeptCluster()
    for place, cluster_id, is_admitted in steps[1]:
        if is_admitted:
            cluster.admit(Connection(), cluster_id, place, is_gone=True)
        else:
            with pytest.raises(OtherClusterError, match=f"its id is {cluster_id:x}, not "):
                cluster.admit(Connection(), cluster_id, place, is_gone=True)


def test_a_restore_ends_the_connections_to_the_former_cluster_once():
    cluster, (former, recovered, restored, further) = KeptCluster(), (Connection() for _ in range(4))
    assert cluster.admit(former, OURS, A, is_gone=True) == cluster.admit(recovered, RECOVERED, B, is_gone=True) == []
    assert cluster.admit(restored, OTHER, A, is_gone=True) == [former, recovered]
    assert cluster.admit(further, OTHER, C, is_gone=True) == []


def test_only_an_endpoint_that_has_not_had_the_kept_id_could_be_refused():
    cluster = KeptCluster()
    assert not cluster.could_refuse(A)
    cluster.admit(Connection(), OURS, A, is_gone=True)
    assert [cluster.could_refuse(A), cluster.could_refuse(B)] == [False, True]
    cluster.admit(Connection(), OURS, B, is_gone=True)
    cluster.admit(Connection(), OTHER, B, is_gone=True)
    assert [cluster.could_refuse(A), cluster.could_refuse(B)] == [True, False]


def test_no_endpoint_changes_the_id_while_another_one_has_it():
    """After a stray member has been followed in an outage, its end leads back to the cluster."""
    cluster = KeptCluster()
    for place in (A, B):
        cluster.admit(Connection(), OURS, place, is_gone=False)
    for place, cluster_id in ((A, OTHER), (B, OURS)):
        with pytest.raises(ChangedClusterError, match="only if no other endpoint"):
            cluster.admit(Connection(), cluster_id, place, is_gone=False)
        cluster.admit(Connection(), cluster_id, place, is_gone=True)
        assert cluster.id == cluster_id
