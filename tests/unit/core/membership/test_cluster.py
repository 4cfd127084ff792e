"""Cluster: valid membership changes and their effects."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.core.errors import (
    EtcdError,
    MemberExists,
    MemberNotFound,
    MemberNotLearner,
    PeerUrlExists,
    TooManyLearners,
)
from actcd.core.membership.change import (
    add_member_change,
    promote_member_change,
    remove_member_change,
    update_member_change,
)
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.member import MalformedMember, Member
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.raft.messages import ConfChange, ConfChangeType
from actcd.core.types import MemberId

if TYPE_CHECKING:
    from collections.abc import Iterable


def member(number: int, *, is_learner: bool = False, name: str = "n") -> Member:
    return Member(MemberId(number), (f"http://m{number}:1",), is_learner=is_learner, name=name)


def cluster() -> Cluster:
    """Return voters 1 and 2, learner 3, and 9, which was removed."""
    return Cluster([member(2), member(1), member(3, is_learner=True)], [MemberId(9)])


def test_members_are_listed_by_id() -> None:
    """MemberList is sorted, in whatever order the members joined."""
    assert [each.id for each in cluster().members] == [1, 2, 3]
    assert [each.id for each in cluster().voters] == [1, 2]


def test_add() -> None:
    """The change's context describes the new member."""
    members = cluster()
    new = member(4, name="")
    assert members.apply(add_member_change(new)) == new
    assert members.member(MemberId(4)) == new


def test_add_learner() -> None:
    """There may be as many as learners_max."""
    members = Cluster([member(1)], learners_max=2)
    for number in (2, 3):
        added = members.apply(add_member_change(member(number, is_learner=True)))
        assert added is not None
        assert added.is_learner
    with pytest.raises(TooManyLearners):
        members.validate(add_member_change(member(4, is_learner=True)))


def test_a_removed_member_cannot_return() -> None:
    """A removed member that returned under its id would bring a log that the others have moved past."""
    members = cluster()
    assert members.apply(remove_member_change(MemberId(2))) is None
    assert [each.id for each in members.members] == [1, 3]
    assert members.is_removed(MemberId(2))
    assert not members.is_removed(MemberId(1))
    with pytest.raises(MemberNotFound):
        members.validate(add_member_change(member(2)))


def test_update_changes_the_peer_urls_only() -> None:
    """A member publishes its own name and client URLs."""
    members = cluster()
    updated = members.apply(update_member_change(MemberId(1), ("http://new:1",)))
    assert updated == Member(MemberId(1), ("http://new:1",), name="n")
    assert members.apply(update_member_change(MemberId(1), ("http://new:1",))) == updated


def test_promote_makes_a_voter() -> None:
    """The learner's other attributes stay."""
    members = cluster()
    assert members.apply(promote_member_change(MemberId(3))) == member(3)
    assert [each.id for each in members.voters] == [1, 2, 3]


def test_attributes() -> None:
    """A member publishes its name and client URLs. Those of a removed member are ignored."""
    members = cluster()
    published = members.set_attributes(MemberId(1), "new", ("http://c:1",))
    assert published == Member(MemberId(1), ("http://m1:1",), name="new", client_urls=("http://c:1",))
    assert members.member(MemberId(1)) == published
    assert members.set_attributes(MemberId(9), "ghost", ()) is None


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (add_member_change(member(1)), MemberExists),
        (add_member_change(member(3, is_learner=True)), MemberExists),
        (add_member_change(Member(MemberId(4), ("http://m2:1",))), PeerUrlExists),
        (add_member_change(member(4, is_learner=True)), TooManyLearners),
        (add_member_change(member(9)), MemberNotFound),
        (remove_member_change(MemberId(4)), MemberNotFound),
        (remove_member_change(MemberId(9)), MemberNotFound),
        (update_member_change(MemberId(4), ("http://x:1",)), MemberNotFound),
        (update_member_change(MemberId(1), ("http://m2:1",)), PeerUrlExists),
        (promote_member_change(MemberId(1)), MemberNotLearner),
        (promote_member_change(MemberId(4)), MemberNotFound),
    ],
)
def test_an_invalid_change_is_rejected_without_effect(change: ConfChange, error: type[EtcdError]) -> None:
    """The error is the same before the proposal and, if another change came first, when it is applied."""
    members = cluster()
    before = members.to_json()
    with pytest.raises(error):
        members.validate(change)
    with pytest.raises(error):
        members.apply(change)
    assert members.to_json() == before


@pytest.mark.parametrize(
    "change",
    [
        ConfChange(ConfChangeType.ADD_NODE, MemberId(4)),
        ConfChange(ConfChangeType.ADD_NODE, MemberId(4), context=member(5).to_json()),
        ConfChange(ConfChangeType.ADD_NODE, MemberId(4), context=member(4, is_learner=True).to_json()),
        ConfChange(ConfChangeType.UPDATE_NODE, MemberId(1), context=b"nonsense"),
    ],
)
def test_a_malformed_change_is_named(change: ConfChange) -> None:
    """No member proposes such a change, so its meaning is not guessed."""
    with pytest.raises(MalformedMember):
        cluster().apply(change)


def test_a_change_that_raft_refused_does_nothing() -> None:
    """Raft sets its member id to 0."""
    members = cluster()
    before = members.to_json()
    assert members.apply(ConfChange(ConfChangeType.ADD_NODE, MemberId(0))) is None
    assert members.to_json() == before


def test_contexts_are_etcds() -> None:
    """Members of etcd must read our changes, and we must read theirs."""
    assert promote_member_change(MemberId(3)).context == b'{"id":3,"peerURLs":null,"isPromote":true}'
    assert update_member_change(MemberId(3), ("http://a:1",)).context == b'{"id":3,"peerURLs":["http://a:1"]}'
    assert remove_member_change(MemberId(3)).context == b""
    theirs = ConfChange(
        ConfChangeType.ADD_NODE, MemberId(4), context=b'{"id":4,"peerURLs":["http://x:1"],"isPromote":false}'
    )
    assert cluster().apply(theirs) == Member(MemberId(4), ("http://x:1",))


def test_load_reads_the_buckets() -> None:
    """The stored buckets describe the cluster at the applied index."""
    rows = {
        Bucket.MEMBERS: [(b"2", member(2).to_json()), (b"1", member(1).to_json())],
        Bucket.MEMBERS_REMOVED: [(b"9", b"removed"), (b"ff", b"removed")],
        Bucket.CLUSTER: [(b"clusterVersion", b"3.5.0"), (b"downgrade", b"{}")],
    }
    loaded = Cluster.load(lambda bucket: rows[bucket])
    assert loaded.members == [member(1), member(2)]
    assert loaded.is_removed(MemberId(9))
    assert loaded.is_removed(MemberId(255))
    assert loaded.version == "3.5.0"


def test_load_of_an_empty_store() -> None:
    """A member that will learn of the others from the log does not know any yet."""

    def nothing(_: Bucket) -> Iterable[tuple[bytes, bytes]]:
        return ()

    loaded = Cluster.load(nothing)
    assert (loaded.members, loaded.version, loaded.to_json()) == ([], "", b"[]")


def test_load_rejects_malformed_buckets() -> None:
    """No member writes such a bucket, so it is corrupt."""
    with pytest.raises(MalformedMember):
        Cluster.load(lambda bucket: [(b"x", b"removed")] if bucket is Bucket.MEMBERS_REMOVED else [])


def test_list_for_peers() -> None:
    """This is the body of /members, which peers read."""
    assert Cluster([member(2, name=""), member(1)]).to_json() == (
        b'[{"id":1,"peerURLs":["http://m1:1"],"name":"n"},{"id":2,"peerURLs":["http://m2:1"]}]'
    )
