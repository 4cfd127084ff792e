"""The handwritten codecs of varints, entries and messages agree with protobuf, on seeded inputs."""

from contextlib import suppress
from random import Random

import pytest
from google.protobuf.message import DecodeError

from actcd.core.raft.entry_codec import decode_entry, encode_entry
from actcd.core.raft.messages import EntryType, MessageType
from actcd.core.wire.varint import field, read_uint64, read_varint, varint, varint_size
from actcd.net.rafthttp.messages import EntryEncoder, decode_message, encode_message
from actcd.proto import raft_pb2
from tests.support.raft_oracle import entry_of, message_of

BOUNDS = sorted({max(2**bits + offset, 0) for bits in range(64) for offset in (-1, 0, 1)} | {2**64 - 1})
SEEDS = range(4)


def some_entry(random):
    """Return the fields of an entry, each encoded by protobuf."""
    values = {
        "Term": random.choice(BOUNDS),
        "Index": random.choice(BOUNDS),
        "Type": int(random.choice(list(EntryType))),
        "Data": random.randbytes(random.choice([0, 1, 127, 128, 300])),
    }
    return [raft_pb2.Entry(**{name: value}).SerializeToString() for name, value in values.items()]


def some_message(random):
    """Return a message with its fields in any order. Some are missing, some repeated, and some not used by actcd."""
    numbers = ("to", "from", "term", "logTerm", "index", "commit", "rejectHint")
    values = {name: random.choice(BOUNDS) for name in numbers} | {"reject": random.random() < 0.5, "context": b"c"}
    fields = [raft_pb2.Message(**{name: value}).SerializeToString() for name, value in values.items()]
    fields += [field(b"\x3a", b"".join(random.choices(some_entry(random), k=4))) for _ in range(3)]
    fields += [b"\x60\x01", b"\x68\x05", field(b"\x72", b"\x08\x04"), b"\xa0\x06\x01"]
    fields = random.choices(fields, k=len(fields))
    fields.append(raft_pb2.Message(type=int(random.choice(list(MessageType)))).SerializeToString())
    if random.random() < 0.5:
        metadata = {"index": random.choice(BOUNDS), "conf_state": {"voters": [1, 2**63], "auto_leave": True}}
        fields.append(raft_pb2.Message(snapshot={"data": b"d", "metadata": metadata}).SerializeToString())
    random.shuffle(fields)
    return b"".join(fields)


def test_varints_of_each_length():
    for number in BOUNDS:
        encoded = raft_pb2.Entry(Term=number).SerializeToString()[1:]
        assert (varint(number), varint_size(number)) == (encoded, len(encoded))
        assert read_uint64(b"x" + encoded + b"y", 1) == (number, len(encoded) + 1)
    assert varint(-1) == varint(2**64 - 1)
    assert varint(-(2**63)) == varint(2**63)


def test_a_varint_ends_within_ten_bytes_and_64_bits():
    assert read_varint(b"\x80" * 9 + b"\x02", 0) == (2**64, 10)
    for data in (b"\x80" * 9 + b"\x02", b"\x80" * 10 + b"\x00", b"\x80" * 9, b"\x80", b""):
        with pytest.raises(ValueError, match="a varint"):
            read_uint64(data, 0)


@pytest.mark.parametrize("seed", SEEDS)
def test_valid_messages_are_read_and_written_as_by_protobuf(seed):
    random = Random(seed)
    for _ in range(100):
        data = some_message(random)
        expected = message_of(raft_pb2.Message.FromString(data))
        assert decode_message(data) == expected
        if expected is not None:
            assert message_of(raft_pb2.Message.FromString(encode_message(expected, EntryEncoder()))) == expected
            assert [entry_of(raft_pb2.Entry.FromString(encode_entry(each))) for each in expected.entries] == [
                *expected.entries
            ]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_changed_message_is_refused_or_read_as_by_protobuf(seed):
    random = Random(seed)
    for _ in range(10):
        data = some_message(random)
        for at in random.sample(range(len(data)), min(len(data), 50)):
            changed = data[:at] + random.randbytes(1) + data[at + 1 :]
            with suppress(ValueError, DecodeError):
                found, fields = decode_message(changed), raft_pb2.Message.FromString(changed)
                assert found == message_of(fields)


def test_a_message_that_is_cut_within_a_field_is_refused():
    data = some_message(Random(0))
    for end in range(len(data)):
        try:
            raft_pb2.Message.FromString(data[:end])
        except DecodeError:
            with pytest.raises(ValueError, match=r"varint|raftpb"):
                decode_message(data[:end])


@pytest.mark.parametrize(
    "entry",
    [b"\x22\x02a", b"\x22", b"\x10\x80", b"\x22" + varint(2**64 - 1), b"\x08\x03", b"\x28\x01"],
    ids=["data", "length", "term", "huge length", "unknown type", "unknown field"],
)
def test_an_invalid_entry_is_refused_although_its_message_goes_on(entry):
    with pytest.raises(ValueError, match="entry"):
        decode_message(b"\x08\x03" + field(b"\x3a", entry) + b"\x10\x01\x18\x02")
    with pytest.raises(ValueError, match=r"entry|varint"):
        decode_entry(entry)
