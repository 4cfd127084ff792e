"""Encoding raft's types: expected bytes written by hand, and comparison with the generated classes."""

from __future__ import annotations

import pytest

from actcd.core.raft.entry_codec import decode_entry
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
    Snapshot,
    SnapshotMetadata,
)
from actcd.core.types import Index, MemberId, Term
from actcd.proto import raft_pb2
from actcd.wal import codec
from tests.support.encoders import encode_conf_change_v2, encode_entry

BIG = (1 << 64) - 1

ENTRIES = {
    "leader's empty entry": (Entry(Term(2), Index(3), EntryType.NORMAL, b""), "0800 1002 1803"),
    "data": (Entry(Term(1), Index(300), EntryType.NORMAL, b"ab"), "0800 1001 18ac02 2202 6162"),
    "conf change": (Entry(Term(1), Index(1), EntryType.CONF_CHANGE, b"c"), "0801 1001 1801 2201 63"),
    "large numbers": (
        Entry(Term(BIG), Index(BIG), EntryType.CONF_CHANGE_V2, b""),
        "0802 10ffffffffffffffffff01 18ffffffffffffffffff01",
    ),
}


@pytest.mark.parametrize(("entry", "encoded"), ENTRIES.values(), ids=ENTRIES)
def test_entries_are_written_as_etcd_3_5_does(entry: Entry, encoded: str) -> None:
    """Type, term and index are written even when zero, but empty data is not."""
    assert encode_entry(entry) == bytes.fromhex(encoded)
    assert decode_entry(bytes.fromhex(encoded)) == entry


@pytest.mark.parametrize(("entry", "encoded"), ENTRIES.values(), ids=ENTRIES)
def test_entries_agree_with_protobuf(entry: Entry, encoded: str) -> None:
    """Any protobuf implementation encodes the same fields in the same way."""
    message = raft_pb2.Entry(Term=entry.term, Index=entry.index, Type=int(entry.type))
    if entry.data:
        message.Data = entry.data
    assert message.SerializeToString() == bytes.fromhex(encoded)


def test_an_entry_without_zeros_is_read() -> None:
    """Etcd 3.7 omits zeros."""
    assert decode_entry(bytes.fromhex("1002 1803")) == Entry(Term(2), Index(3), EntryType.NORMAL, b"")
    assert decode_entry(b"") == Entry(Term(0), Index(0), EntryType.NORMAL, b"")


@pytest.mark.parametrize(
    "encoded",
    ["08", "0880", "2205 61", "0803", "2a00", "0900", "10ffffffffffffffffff02", "10ffffffffffffffffffff01", "22ff"],
)
def test_invalid_entries_are_rejected(encoded: str) -> None:
    """Truncated bytes, unknown types and fields, and numbers above 64 bits all raise ValueError."""
    with pytest.raises(ValueError, match=r"entry|varint"):
        decode_entry(bytes.fromhex(encoded))


def test_hard_states_are_written_with_zeros_and_read_without() -> None:
    """Etcd 3.5 writes all three numbers, and 3.7 omits zeros."""
    state = HardState(Term(5), MemberId(0), Index(0x123))
    assert codec.encode_hard_state(state) == bytes.fromhex("0805 1000 18a302")
    assert codec.decode_hard_state(bytes.fromhex("0805 18a302")) == state


@pytest.mark.parametrize("encoded", ["08", "2001", "0805 1000 1801 2200"])
def test_invalid_hard_states_are_rejected(encoded: str) -> None:
    """After a bit flip in a record's type, the bytes of an entry must not pass for a hard state."""
    with pytest.raises(ValueError, match=r"hard state|varint"):
        codec.decode_hard_state(bytes.fromhex(encoded))


def test_metadata_holds_both_ids() -> None:
    """They identify the owner of the log."""
    metadata = codec.Metadata(MemberId(0x1234), 0)
    assert codec.encode_metadata(metadata) == bytes.fromhex("08b424 1000")
    assert codec.decode_metadata(bytes.fromhex("08b424")) == metadata


CONF_STATE = ConfState((MemberId(1), MemberId(2)), (MemberId(3),), (MemberId(4),), (MemberId(5),), auto_leave=True)


def test_a_conf_state_lists_its_ids_unpacked() -> None:
    """As in proto2, each id has its own tag. auto_leave is written even when false."""
    assert codec.encode_conf_state(ConfState((MemberId(1), MemberId(300)))) == bytes.fromhex("0801 08ac02 2800")
    assert codec.decode_conf_state(bytes.fromhex("0801 08ac02")) == ConfState((MemberId(1), MemberId(300)))
    assert codec.decode_conf_state(codec.encode_conf_state(CONF_STATE)) == CONF_STATE


def test_snapshot_records_may_lack_the_conf_state() -> None:
    """The first record of every log has none, and neither have records of etcd before 3.5."""
    first = codec.SnapshotRecord(Index(0), Term(0), None)
    assert codec.encode_snapshot_record(first) == bytes.fromhex("0800 1000")
    later = codec.SnapshotRecord(Index(9), Term(2), ConfState((MemberId(1),)))
    assert codec.encode_snapshot_record(later) == bytes.fromhex("0809 1002 1a04 0801 2800")
    for record in (first, later):
        assert codec.decode_snapshot_record(codec.encode_snapshot_record(record)) == record


def test_a_snapshot_is_preserved() -> None:
    """Data comes first, then the metadata with its zeros."""
    snapshot = Snapshot(SnapshotMetadata(ConfState(), Index(0), Term(1)), b"x")
    assert codec.encode_snapshot(snapshot) == bytes.fromhex("0a01 78 1208 0a02 2800 1000 1801")
    full = Snapshot(SnapshotMetadata(CONF_STATE, Index(7), Term(1)))
    assert codec.decode_snapshot(codec.encode_snapshot(full)) == full


def test_conf_changes_are_preserved() -> None:
    """They are the data of entries that etcd must be able to read."""
    change = ConfChange(ConfChangeType.ADD_NODE, MemberId(2), 0, b"{}")
    assert codec.encode_conf_change(change) == bytes.fromhex("0800 1000 1802 2202 7b7d")
    removal = ConfChange(ConfChangeType.REMOVE_NODE, MemberId(BIG), 77)
    assert codec.decode_conf_change(codec.encode_conf_change(removal)) == removal
    joint = ConfChangeV2(
        ConfChangeTransition.JOINT_EXPLICIT,
        (
            ConfChangeSingle(ConfChangeType.ADD_LEARNER_NODE, MemberId(1)),
            ConfChangeSingle(ConfChangeType.UPDATE_NODE, MemberId(2)),
        ),
        b"c",
    )
    assert codec.decode_conf_change_v2(encode_conf_change_v2(joint)) == joint
    assert codec.decode_conf_change_v2(b"") == ConfChangeV2()
