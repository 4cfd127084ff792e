"""Raft's messages and entries as protobuf's generated classes decode them."""

from actcd.core.raft.messages import ConfState, Entry, EntryType, Message, MessageType, Snapshot, SnapshotMetadata


def entry_of(fields):
    return Entry(fields.Term, fields.Index, EntryType(fields.Type), fields.Data)


def message_of(fields):
    """Return the raftpb.Message *fields* as a Message; None for the heartbeat of a link."""
    kind, sender = MessageType(fields.type), getattr(fields, "from")
    if kind is MessageType.HEARTBEAT and not fields.to and not sender:
        return None
    snapshot = _snapshot_of(fields.snapshot) if kind is MessageType.SNAPSHOT and fields.HasField("snapshot") else None
    numbers = fields.to, sender, fields.term, fields.logTerm, fields.index
    entries = tuple(map(entry_of, fields.entries))
    return Message(kind, *numbers, entries, fields.commit, fields.reject, fields.rejectHint, fields.context, snapshot)


def _snapshot_of(fields):
    at, state = fields.metadata, fields.metadata.conf_state
    members = map(tuple, (state.voters, state.learners, state.voters_outgoing, state.learners_next))
    return Snapshot(SnapshotMetadata(ConfState(*members, state.auto_leave), at.index, at.term), fields.data)
