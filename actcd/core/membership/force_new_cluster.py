"""Turn the data of one member into a cluster of one: choose the entries to keep, and remove the other members.

Entries beyond the known commit index are kept: that index is written late, so they may be acknowledged writes. The log
is cut before an uncommitted change of members, unless this member was the only voter. This is a pure function of the
log and of the applied members. Behaviour: etcd's ``--force-new-cluster``, except that etcd drops all entries beyond
the commit index, and does not work for learners.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.errors import EtcdError
from actcd.core.membership.change import add_member_change, promote_member_change, remove_member_change
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.member import MalformedMember, Member
from actcd.core.membership.strict_reconfig import quorum
from actcd.core.raft.confchange import InvalidConfChangeError, apply_change, members, simplified
from actcd.core.raft.messages import ConfChange, ConfChangeV2, ConfState, Entry, EntryType, HardState
from actcd.core.types import Index, MemberId, Term

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence


class ForceNewClusterError(Exception):
    """The data cannot be turned into a cluster of one. The text is for the operator."""


class Applied(NamedTuple):
    """The state of the store."""

    up_to: Index
    conf_state: ConfState
    cluster: Cluster


class ForcedCluster(NamedTuple):
    """The last log index to keep, and the changes to append. All of them count as committed."""

    last: Index
    changes: tuple[ConfChange, ...]


def force_new_cluster(
    local: MemberId,
    peer_urls: tuple[str, ...],
    applied: Applied,
    entries: Sequence[Entry],
    commit: Index,
    decode: Callable[[Entry], ConfChange | ConfChangeV2],
) -> ForcedCluster:
    """Return how *local* continues as the only member. Raises ForceNewClusterError.

    *entries* is the log, starting before *applied*. *commit* is the last known commit index. *peer_urls* are for a
    member that the store does not contain yet.
    """
    last = committed = Index(max(commit, applied.up_to))
    conf_state = applied.conf_state
    cluster = Cluster(applied.cluster.members, applied.cluster.removed)
    for entry in entries:
        if entry.index <= applied.up_to:
            continue
        if entry.index > committed and entry.type is not EntryType.NORMAL and not _alone(conf_state, local):
            break
        last = Index(max(last, entry.index))
        if entry.type is not EntryType.NORMAL:
            conf_state = _after(conf_state, cluster, decode(entry))
    if cluster.is_removed(local):
        raise ForceNewClusterError(
            f"member {local:x} was removed from the cluster permanently: create a new cluster from a "
            "snapshot with `actcd snapshot restore`"
        )
    if conf_state.voters_outgoing:
        raise ForceNewClusterError(
            "a change of several members has not finished: start the others until it has, or create a new "
            "cluster from a snapshot with `actcd snapshot restore`"
        )
    return ForcedCluster(last, (*_joining(conf_state, local, peer_urls), *_leaving(conf_state, local)))


def entries_of(
    forced: ForcedCluster, hard_state: HardState, encode: Callable[[ConfChange], bytes]
) -> tuple[tuple[Entry, ...], HardState]:
    """Return the entries to append after *forced.last*, and the hard state that commits them."""
    term = Term(max(hard_state.term, 1))
    entries = tuple(
        Entry(term, Index(index), EntryType.CONF_CHANGE, encode(change))
        for index, change in enumerate(forced.changes, forced.last + 1)
    )
    return entries, HardState(term, hard_state.vote, Index(forced.last + len(entries)))


def _alone(conf_state: ConfState, local: MemberId) -> bool:
    return conf_state.voters == (local,) and not conf_state.voters_outgoing


def _after(conf_state: ConfState, cluster: Cluster, change: ConfChange | ConfChangeV2) -> ConfState:
    """Return the configuration after *change*, and apply it to *cluster*. An invalid change has no effect."""
    change = simplified(change)
    try:
        after = apply_change(conf_state, change)
        if isinstance(change, ConfChangeV2):
            cluster.settle(members(conf_state), members(after), after.learners)
        else:
            cluster.apply(change)
    except EtcdError, MalformedMember, InvalidConfChangeError:
        return conf_state
    return after


def _joining(conf_state: ConfState, local: MemberId, peer_urls: tuple[str, ...]) -> tuple[ConfChange, ...]:
    # This change is the first one, because there must always be a voter.
    if local in conf_state.voters:
        return ()
    if local in conf_state.learners:
        return (promote_member_change(local),)
    return (add_member_change(Member(local, peer_urls)),)


def _leaving(conf_state: ConfState, local: MemberId) -> tuple[ConfChange, ...]:
    return tuple(remove_member_change(member) for member in members(conf_state) if member != local)


def is_removal_credible(voters: Collection[MemberId], reporters: Collection[MemberId]) -> bool:
    """Return whether a member may stop because *reporters* say that it was removed.

    A member that has forced a new cluster says this of all others. So the report counts only if the remaining *voters*
    cannot form a majority.
    """
    return len(set(voters) - set(reporters)) < quorum(len(voters))
