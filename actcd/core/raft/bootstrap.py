"""The initial log of a new cluster.

Every founding member generates the same entries by itself, as if a leader of term 1 had added the members one by one.
No member has to start first, and the members' addresses are read from the log like those of later members. Raft thesis
section 4.4.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.raft.messages import NO_NODE, ConfState, Entry, EntryType, HardState
from actcd.core.types import Index, Term

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.core.types import MemberId

BOOTSTRAP_TERM = Term(1)


class Bootstrap(NamedTuple):
    """The state to write to an empty log, and to start a RaftNode from, with no entry applied."""

    entries: tuple[Entry, ...]
    hard_state: HardState
    conf_state: ConfState


def bootstrap(changes: Mapping[MemberId, bytes]) -> Bootstrap:
    """Return the initial log of a cluster of these members, given their encoded raftpb.ConfChange (ADD_NODE).

    The configuration is in force from the start. Applying the entries does not change it, but stores the members.
    """
    if not changes:
        raise ValueError("a cluster needs at least one member")
    ids = sorted(changes)
    entries = tuple(
        Entry(BOOTSTRAP_TERM, Index(index), EntryType.CONF_CHANGE, changes[member])
        for index, member in enumerate(ids, 1)
    )
    return Bootstrap(entries, HardState(BOOTSTRAP_TERM, NO_NODE, Index(len(ids))), ConfState(voters=tuple(ids)))
