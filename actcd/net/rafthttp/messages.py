"""Encodes raft messages as raftpb.Message, and decodes them.

Messages and entries are encoded by hand, because each put needs several; everything else goes through the generated
classes.  Messages of peers are checked here, so that no other module depends on protobuf: anything that members do not
exchange raises ValueError.  Format: raftpb of etcd 3.5 (zero scalars may be written or missing).
"""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.core.raft.messages import (
    ConfState,
    Entry,
    EntryType,
    Message,
    MessageType,
    Snapshot,
    SnapshotMetadata,
)
from actcd.core.tuples import make_tuple
from actcd.core.types import Index, MemberId, Term
from actcd.core.wire.varint import field, varint
from actcd.proto import raft_pb2

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

_HANDLERS: Final = {int(kind): kind for kind in MessageType}
_ENTRY_TYPES: Final = tuple(EntryType)
_ENTRIES_TAG: Final = b"\x3a"


class EntryEncoder:
    """Encodes entries.  The last batch is cached, because it is usually sent to each follower in turn."""

    def __init__(self) -> None:
        self._last: Sequence[Entry] = ()
        self._encoded: list[bytes] = []
        self._prefix_of: tuple[int, int] = (-1, -1)
        self._prefix = b""

    def encode(self, entries: Sequence[Entry]) -> list[bytes]:
        if entries is self._last or entries == self._last:
            return self._encoded
        self._encoded = [self._encode(entry) for entry in entries]
        self._last = entries
        return self._encoded

    def _encode(self, entry: Entry) -> bytes:
        term, index, kind, data = entry
        if (term, kind) != self._prefix_of:
            self._prefix_of = (term, kind)
            self._prefix = b"\x08%b\x10%b\x18" % (varint(kind), varint(term))
        if not data:
            return self._prefix + varint(index)
        return b'%b%b"%b%b' % (self._prefix, varint(index), varint(len(data)), data)


def decode_entry(data: bytes) -> Entry:
    """Decode a raftpb.Entry.  Raises ValueError."""
    try:
        return _entry(raft_pb2.Entry.FromString(data))
    except DecodeError as error:
        raise ValueError("not a raftpb.Entry") from error


def _entry(entry: raft_pb2.Entry) -> Entry:
    return make_tuple(Entry, (entry.Term, entry.Index, _ENTRY_TYPES[entry.Type], entry.Data))


def encode_message(message: Message, encode_entries: EntryEncoder) -> bytes:
    pieces = [_head(message[:5]), b"\x30", varint(message.index), b"\x40", varint(message.commit)]
    if message.snapshot is not None:
        pieces.append(field(b"\x4a", _snapshot_fields(message.snapshot).SerializeToString()))
    pieces += (b"\x50", varint(int(message.reject)), b"\x58", varint(message.reject_hint))
    if message.context:
        pieces.append(field(b"\x62", message.context))
    if message.entries:
        for entry in encode_entries.encode(message.entries):
            pieces += (_ENTRIES_TAG, varint(len(entry)), entry)
    return b"".join(pieces)


@lru_cache(maxsize=256)
def _head(fields: Sequence[int]) -> bytes:
    """Encode the fields 1 to 5, which rarely change: type, receiver, sender, term and log term."""
    return b"".join([varint(number << 3) + varint(value) for number, value in enumerate(fields, 1)])


def decode_message(data: bytes) -> Message | None:
    """Decode a raftpb.Message; None for a link heartbeat, which has neither sender nor receiver.

    Raises ValueError for malformed messages, and for types that members do not exchange.
    """
    try:
        fields = raft_pb2.Message.FromString(data)
    except DecodeError as error:
        raise ValueError("not a raftpb.Message") from error
    kind = _HANDLERS.get(fields.type)
    if kind is None:
        raise ValueError(f"unexpected message of type {fields.type}")
    to, sender = fields.to, getattr(fields, "from")
    if kind is MessageType.HEARTBEAT and not to and not sender:
        return None
    entries = fields.entries
    decoded = (
        kind,
        to,
        sender,
        fields.term,
        fields.logTerm,
        fields.index,
        tuple([_entry(entry) for entry in entries]) if entries else (),
        fields.commit,
        fields.reject,
        fields.rejectHint,
        fields.context,
        _snapshot(fields.snapshot) if kind is MessageType.SNAPSHOT and fields.HasField("snapshot") else None,
    )
    return make_tuple(Message, decoded)


def decode_message_alone(data: bytes) -> Message | None:
    """Decode as decode_message does, but raise ValueError for a snapshot, whose message is valid only with its file."""
    message = decode_message(data)
    if message is not None and message.type is MessageType.SNAPSHOT:
        raise ValueError("a snapshot message without its file")
    return message


LINK_HEARTBEAT = raft_pb2.Message(type="MsgHeartbeat", to=0, term=0).SerializeToString()
"""Keeps an idle connection alive: a heartbeat without sender and receiver."""


def _snapshot_fields(snapshot: Snapshot) -> raft_pb2.Snapshot:
    metadata = snapshot.metadata
    state = metadata.conf_state
    return raft_pb2.Snapshot(
        data=snapshot.data or None,
        metadata=raft_pb2.SnapshotMetadata(
            conf_state=raft_pb2.ConfState(
                voters=state.voters,
                learners=state.learners,
                voters_outgoing=state.voters_outgoing,
                learners_next=state.learners_next,
                auto_leave=state.auto_leave,
            ),
            index=metadata.index,
            term=metadata.term,
        ),
    )


def _snapshot(fields: raft_pb2.Snapshot) -> Snapshot:
    def ids(numbers: Iterable[int]) -> tuple[MemberId, ...]:
        return tuple(MemberId(number) for number in numbers)

    metadata = fields.metadata
    state = metadata.conf_state
    conf_state = ConfState(
        ids(state.voters),
        ids(state.learners),
        ids(state.voters_outgoing),
        ids(state.learners_next),
        state.auto_leave,
    )
    return Snapshot(SnapshotMetadata(conf_state, Index(metadata.index), Term(metadata.term)), fields.data)
