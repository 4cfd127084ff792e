"""Turning a member into a cluster of its own: which entries remain, and which changes remove the others."""

from __future__ import annotations

import pytest

from actcd.core.membership.change import add_member_change, promote_member_change, remove_member_change
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.force_new_cluster import (
    Applied,
    ForcedCluster,
    ForceNewClusterError,
    entries_of,
    force_new_cluster,
)
from actcd.core.membership.member import Member
from actcd.core.raft.confchange import apply_change
from actcd.core.raft.messages import (
    ConfChange,
    ConfChangeSingle,
    ConfChangeTransition,
    ConfChangeType,
    ConfChangeV2,
    ConfState,
    Entry,
    EntryType,
    HardState,
)
from actcd.core.types import Index, MemberId, Term
from actcd.wal.codec import decode_change, decode_conf_change, encode_conf_change
from tests.support.encoders import encode_conf_change_v2

ONE, TWO, THREE, FOUR = (MemberId(number) for number in (1, 2, 3, 4))


def member(member_id: MemberId, *, is_learner: bool = False) -> Member:
    return Member(member_id, (f"http://m{member_id}:1",), is_learner=is_learner, name="n")


def applied(index: int, voters: tuple[MemberId, ...], learners: tuple[MemberId, ...] = ()) -> Applied:
    """Return the state of a store with these members."""
    members = [*map(member, voters), *(member(each, is_learner=True) for each in learners)]
    return Applied(Index(index), ConfState(voters, learners), Cluster(members))


def normal(index: int) -> Entry:
    return Entry(Term(2), Index(index), EntryType.NORMAL, b"put")


def change(index: int, content: ConfChange) -> Entry:
    return Entry(Term(2), Index(index), EntryType.CONF_CHANGE, encode_conf_change(content))


def force(state: Applied, entries: list[Entry], commit: int, local: MemberId = ONE) -> ForcedCluster:
    return force_new_cluster(local, ("http://own:1",), state, entries, Index(commit), decode_change)


def test_writes_beyond_the_commit_index_are_kept_and_the_others_removed() -> None:
    """The commit index is stored only with later entries, so the last write before a kill may be acknowledged."""
    found = force(applied(4, (ONE, TWO, THREE)), [normal(5), normal(6), normal(7)], commit=6)
    assert found == ForcedCluster(Index(7), (remove_member_change(TWO), remove_member_change(THREE)))


def test_the_log_is_cut_before_an_uncommitted_change() -> None:
    entries = [normal(5), change(6, remove_member_change(ONE)), normal(7)]
    assert force(applied(4, (ONE, TWO)), entries, commit=4) == ForcedCluster(Index(5), (remove_member_change(TWO),))


def test_applied_entries_count_as_committed() -> None:
    """The commit index is stored only with later entries, so it may lag behind acknowledged ones."""
    assert force(applied(6, (ONE, TWO)), [normal(5), normal(6), change(7, remove_member_change(TWO))], 4).last == 6


def test_entries_that_the_store_has_are_skipped() -> None:
    """The log begins at a snapshot, before the store's last entry. Its effects are in the store."""
    state = applied(4, (ONE, TWO))
    entries = [normal(3), change(4, remove_member_change(TWO)), normal(5)]
    assert force(state, entries, commit=4) == ForcedCluster(Index(5), (remove_member_change(TWO),))


def test_changes_between_the_store_and_the_commit_count() -> None:
    """Members that they add must be removed, too. Members that they remove must not be removed twice."""
    entries = [change(5, remove_member_change(THREE)), change(6, add_member_change(member(FOUR))), normal(7)]
    assert force(applied(4, (ONE, TWO, THREE)), entries, commit=6) == ForcedCluster(
        Index(7), (remove_member_change(TWO), remove_member_change(FOUR))
    )


def test_a_change_that_had_no_effect_has_none_here() -> None:
    """The members rejected the change when they applied it, so its member must not appear."""
    entries = [change(5, add_member_change(Member(FOUR, ("http://m2:1",))))]  # an address of member 2
    assert force(applied(4, (ONE, TWO)), entries, commit=5).changes == (remove_member_change(TWO),)


def test_a_single_voter_keeps_its_whole_log() -> None:
    """A single voter commits by writing, so acknowledged entries may lie beyond the commit index on disk."""
    found = force(applied(4, (ONE,), (TWO,)), [normal(5), normal(6)], commit=4)
    assert found == ForcedCluster(Index(6), (remove_member_change(TWO),))


def test_a_single_voter_keeps_its_changes_up_to_the_second_voter() -> None:
    """After that, a change needed the other voter's acknowledgement, which is not known."""
    entries = [normal(5), change(6, add_member_change(member(TWO))), change(7, add_member_change(member(THREE)))]
    assert force(applied(4, (ONE,)), entries, commit=4) == ForcedCluster(Index(6), (remove_member_change(TWO),))


def test_a_learner_becomes_the_voter() -> None:
    """In etcd the change would remove all voters, and the process would crash."""
    found = force(applied(4, (TWO,), (ONE,)), [], commit=4)
    assert found.changes == (promote_member_change(ONE), remove_member_change(TWO))


def test_a_member_that_the_store_does_not_know_is_added_first() -> None:
    """It joined and stopped before it applied its own addition. The cluster must have a voter at any time."""
    found = force(applied(4, (TWO,)), [], commit=4)
    assert found.changes == (add_member_change(Member(ONE, ("http://own:1",))), remove_member_change(TWO))


def test_a_removed_member_is_refused() -> None:
    """Its id is barred forever, so it could never lead. An early error is better."""
    state = applied(4, (TWO, THREE))
    state.cluster.apply(remove_member_change(THREE))
    with pytest.raises(ForceNewClusterError, match=r"member 3 was removed .* `actcd snapshot restore`"):
        force(state._replace(conf_state=ConfState((TWO,))), [], commit=4, local=THREE)


def test_changes_of_several_members_count_too() -> None:
    """They count if their joint configuration was left. Otherwise single changes are invalid, and the start fails."""
    singles = (ConfChangeSingle(ConfChangeType.REMOVE_NODE, THREE), ConfChangeSingle(ConfChangeType.REMOVE_NODE, TWO))
    joint = encode_conf_change_v2(ConfChangeV2(ConfChangeTransition.JOINT_EXPLICIT, singles))
    entered = Entry(Term(2), Index(5), EntryType.CONF_CHANGE_V2, joint)
    left = Entry(Term(2), Index(6), EntryType.CONF_CHANGE_V2, b"")
    state = applied(4, (ONE, TWO, THREE, FOUR))
    assert force(state, [entered, left, normal(7)], commit=6) == ForcedCluster(Index(7), (remove_member_change(FOUR),))
    with pytest.raises(ForceNewClusterError, match="was removed"):
        force(state, [entered, left], commit=6, local=TWO)
    state = applied(4, (ONE, TWO, THREE))
    with pytest.raises(ForceNewClusterError, match="a change of several members has not finished"):
        force(state, [entered, left, normal(7)], commit=5)


def test_the_entries_leave_this_member_alone() -> None:
    """Applied in order, they never leave the cluster without a voter. All of them are committed."""
    found = force(applied(4, (TWO, THREE), (ONE,)), [normal(5)], commit=5)
    entries, hard_state = entries_of(found, HardState(Term(7), TWO, Index(4)), encode_conf_change)
    assert [(entry.term, entry.index) for entry in entries] == [(7, 6), (7, 7), (7, 8)]
    assert hard_state == (7, TWO, 8)
    conf_state = ConfState((TWO, THREE), (ONE,))
    for entry in entries:
        conf_state = apply_change(conf_state, decode_conf_change(entry.data))
    assert conf_state == ConfState((ONE,))


def test_a_log_without_a_term_gets_the_first() -> None:
    """Raft rejects entries of term 0."""
    entries, hard_state = entries_of(
        force(applied(0, ()), [], commit=0), HardState(Term(0), MemberId(0), Index(0)), encode_conf_change
    )
    assert [(entry.term, entry.index) for entry in entries] == [(1, 1)]
    assert hard_state == (1, 0, 1)
