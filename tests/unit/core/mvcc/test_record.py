"""Our own encodings, compared with protobuf's, and keys whose byte order must match their logical order."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from actcd.core.apply.range import _piece
from actcd.core.mvcc.key_encoding import key_of_place, place_of_key, record_key, record_revision
from actcd.core.mvcc.record import (
    decode_kv,
    encode_deleted,
    encode_key_only,
    encode_kv,
    key_of,
    mod_revision_of,
    numbers_of,
    tagged,
    untagged,
    valueless_record,
    without_value,
)
from actcd.core.wire.varint import read_varint, signed, varint
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import RangeResponse

NUMBERS = st.one_of(st.integers(1, 300), st.integers(1, 2**63 - 1))
KEYS = st.one_of(
    st.binary(min_size=1, max_size=40), st.sampled_from([b"k" * 127, b"k" * 128, b"k" * 16384, b"k" * 2**21])
)
KEY_VALUES = st.builds(
    KeyValue,
    key=KEYS,
    create_revision=NUMBERS,
    mod_revision=NUMBERS,
    version=NUMBERS,
    value=st.one_of(st.binary(max_size=200), st.just(b"v" * 20_000)),
    lease=st.one_of(st.just(0), st.integers(-(2**63), 2**63 - 1)),
)


def _encoded(kv: KeyValue) -> bytes:
    return encode_kv(kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease)


@given(kv=KEY_VALUES)
def test_key_values_are_encoded_and_read_as_protobuf_does(kv: KeyValue) -> None:
    """Clients parse these bytes and etcd hashes them, so they must be the canonical encoding."""
    encoded = _encoded(kv)
    assert encoded == kv.SerializeToString()
    assert decode_kv(encoded) == (kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease)
    assert key_of(encoded) == kv.key
    assert mod_revision_of(encoded) == kv.mod_revision
    assert numbers_of(encoded) == (kv.create_revision, kv.version, kv.lease)


def _key_only(kv: KeyValue) -> KeyValue:
    shown = KeyValue()
    shown.CopyFrom(kv)
    shown.ClearField("value")
    return shown


@given(kv=KEY_VALUES)
def test_records_are_fields_of_a_response(kv: KeyValue) -> None:
    """The response to a range is a concatenation of records, so each record must be a whole field of RangeResponse."""
    record = tagged(_encoded(kv))
    assert RangeResponse.FromString(record + record).kvs == [kv, kv]
    assert untagged(record) == _encoded(kv)
    valueless = valueless_record(kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.lease)
    assert valueless == without_value(record) == RangeResponse(kvs=[_key_only(kv)]).SerializeToString()
    assert _piece([record, record], keys_only=True) == RangeResponse(kvs=[_key_only(kv)] * 2).SerializeToString()


@given(key=KEYS, main=NUMBERS)
def test_deletions_are_encoded_as_protobuf_does(key: bytes, main: int) -> None:
    """The record of a tombstone has only the key. Its event also has the revision."""
    assert encode_key_only(key) == KeyValue(key=key).SerializeToString()
    assert encode_deleted(key, varint(main)) == KeyValue(key=key, mod_revision=main).SerializeToString()


@given(number=st.one_of(st.integers(-(2**63), 2**63 - 1), st.sampled_from([0, 127, 128, 16383, 16384])))
def test_varints_round_trip(number: int) -> None:
    """Lease ids may be negative. The tables for small numbers must agree with the loop."""
    encoded = varint(number)
    unsigned, end = read_varint(b"\x00" + encoded, 1)
    assert (signed(unsigned), end) == (number, len(encoded) + 1)


@given(main=st.integers(0, 2**63 - 1), sub=st.integers(0, 2**31 - 1))
def test_revision_and_place_lead_to_the_record(main: int, sub: int) -> None:
    """The key index names records by these two numbers."""
    record = record_key(main, sub)
    assert [key_of_place(main, 2 * sub), key_of_place(main, 2 * sub + 1)] == [record, record + b"t"]
    assert [place_of_key(record), place_of_key(record + b"t")] == [(main, 2 * sub), (main, 2 * sub + 1)]
    assert record_revision(record) == (main, sub, False)
    assert record_revision(record + b"t") == (main, sub, True)
