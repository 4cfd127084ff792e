"""Finds proof that a leader lacks entries which its follower knows to be committed.

Raft excludes that (paper 5.4), unless a member has lost synced entries and then voted. The follower may then have the
only copy of acknowledged writes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.raft.messages import MessageType

if TYPE_CHECKING:
    from actcd.core.raft.log import RaftLog
    from actcd.core.raft.messages import Entry, Message
    from actcd.core.types import Index, Term


def contradicts(message: Message, log: RaftLog, commit: Index) -> bool:
    """Return whether an append or a snapshot from the current leader contradicts *log* up to *commit*."""
    positions = [(message.index, message.log_term)]
    positions += [(entry.index, entry.term) for entry in message.entries]
    if message.snapshot is not None:
        positions.append((message.snapshot.metadata.index, message.snapshot.metadata.term))
    if any(_is_impossible(index, term, log, commit) for index, term in positions):
        return True
    # A member that has also lost its vote can elect a second leader of the same term.
    of_leader = [entry for entry in message.entries if entry.term == message.term]
    return message.type is MessageType.APPEND and any(_differs(entry, log, commit) for entry in of_leader)


def _is_impossible(index: Index, term: Term, log: RaftLog, commit: Index) -> bool:
    """Return whether no log with the committed entries has *term* at *index*. Terms never decrease along a log."""
    own_term = log.term(max(min(index, commit), log.compacted))
    if not term or not own_term:  # unknown
        return False
    if index > commit:
        return term < own_term
    if index < log.compacted:
        return term > own_term
    return term != own_term


def _differs(entry: Entry, log: RaftLog, commit: Index) -> bool:
    return log.first <= entry.index <= commit and log.entries(entry.index, entry.index + 1) != (entry,)
