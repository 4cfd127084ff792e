"""Each decoder that is written by hand, with valid inputs and a check for any input.

A check fails if the decoder raises an error that its callers do not expect, or differs from protobuf on an input that
it accepts. Decoders may reject more than protobuf. tests/properties/test_net_wire.py covers the server's HTTP.
"""

import datetime as dt
import io
import ssl
import struct
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from google.protobuf.message import DecodeError

from actcd.archive.errors import DamagedSegment
from actcd.archive.format import layout
from actcd.archive.format.segment_writer import SegmentWriter
from actcd.cli.keys.file_reader import BadKeyFile, read_key_file
from actcd.client import columns, http2
from actcd.client.items import events_of
from actcd.client.outcome import WireError
from actcd.core.apply import fast_path
from actcd.core.apply.foreign_entry import decode_like_go
from actcd.core.apply.metrics import operation
from actcd.core.apply.operations import OPERANDS, Delete, Put
from actcd.core.apply.v2_request import decode_v2_request, v2_request
from actcd.core.mvcc import record
from actcd.core.raft.confchange import holds_changes
from actcd.core.raft.entry_codec import decode_entry
from actcd.core.raft.messages import Entry, EntryType, HardState, Message, MessageType
from actcd.core.wire.varint import field
from actcd.net.rafthttp import stream_codec
from actcd.net.rafthttp.messages import EntryEncoder, decode_message, encode_message
from actcd.net.tls import certificates, leniency, name_syntax, pem, syntax
from actcd.net.tls.anchors import anchor_of
from actcd.net.tls.chains import Authorities, Rejected
from actcd.net.tls.decision import authorities_in, certificates_in
from actcd.proto import raft_pb2, wal_pb2
from actcd.proto import rpc_pb2 as pb
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proxy.grpcproxy.kv import revision_of
from actcd.storage.bbolt.load import record_fault
from actcd.storage.records import frame
from actcd.wal import codec
from actcd.wal import record as wal_record
from actcd.wal.errors import WalCorrupt
from tests.fuzz.chains import traits
from tests.fuzz.chains.encoding import element
from tests.fuzz.chains.generator import straight
from tests.fuzz.mutations import nested
from tests.support.encoders import encode_entry
from tests.support.raft_oracle import entry_of, message_of
from tests.support.segments import segment_in

BASE_S, PER_BYTE_S = 1.0, 20e-6
"""Processor time that one input may take: many times that of linear work, and far less than that of quadratic work."""


class Decoder(NamedTuple):
    check: Callable[[bytes], None]
    samples: list[bytes]
    descriptor: Any = None
    """Of the samples, if they are protobuf messages."""

    def run(self, data):
        began_s = time.thread_time()
        self.check(data)
        took_s = time.thread_time() - began_s
        assert took_s < BASE_S + PER_BYTE_S * len(data), f"{took_s:.1f} s for {len(data)} bytes"


DECODERS = {}


def decoder(*samples):
    def register(check):
        encoded = [each if isinstance(each, bytes) else each.SerializeToString() for each in samples]
        DECODERS[check.__name__] = Decoder(check, encoded, getattr(samples[0], "DESCRIPTOR", None))
        return check

    return register


def parsed(kind, data):
    try:
        return kind.FromString(data)
    except DecodeError:
        return None


# -- requests ----------------------------------------------------------------------------------------------------------

PUT = pb.PutRequest(key=b"key", value=b"v" * 130, lease=-7)
GRANT = pb.LeaseGrantRequest(TTL=300, ID=1 << 62)
TXN = pb.TxnRequest(
    compare=[
        pb.Compare(key=b"a", target=pb.Compare.MOD, result=pb.Compare.LESS, mod_revision=300),
        pb.Compare(key=b"b", target=pb.Compare.VALUE, value=b"old"),
    ],
    success=[pb.RequestOp(request_put={"key": b"a", "value": b"new", "lease": 5})],
    failure=[pb.RequestOp(request_range={"key": b"a"})],
)
ENTRIES = [
    InternalRaftRequest(header={"ID": 1 << 63 | 5}, **request)
    for request in ({"put": PUT}, {"txn": TXN}, {"lease_grant": GRANT})
]


def assert_same_request(plain, request):
    """Compare the result of a fast path with protobuf's message, which must have nothing else."""
    if isinstance(plain, Put):
        assert request == pb.PutRequest(key=plain.key, value=plain.value, lease=plain.lease)
    elif isinstance(plain, Delete):
        assert request == pb.DeleteRangeRequest(key=plain.key)
    else:
        found = [(c.result, c.target, c.key, c.range_end, getattr(c, OPERANDS[c.target])) for c in request.compare]
        assert plain.compares == found
        for ops, messages in ((plain.success, request.success), (plain.failure, request.failure)):
            for op, message in zip(ops, messages, strict=True):
                if isinstance(op, bytes):
                    assert message == pb.RequestOp(request_range={"key": op})
                elif isinstance(op, pb.RangeRequest):
                    assert message == pb.RequestOp(request_range=op)
                else:
                    assert_same_request(op, message.request_put)


def check_request(parse, kind, data):
    plain = parse(data, 0, len(data))
    if plain is not None:
        assert_same_request(plain, kind.FromString(data))


@decoder(PUT, pb.PutRequest(key=b"k"))
def put(data):
    check_request(fast_path.parse_put, pb.PutRequest, data)


@decoder(pb.DeleteRangeRequest(key=b"key"))
def delete(data):
    check_request(fast_path.parse_delete, pb.DeleteRangeRequest, data)


OWNER = pb.RangeRequest(key=b"lock/", range_end=b"lock0", limit=1, sort_order="ASCEND", sort_target="CREATE")


@decoder(TXN, pb.TxnRequest(success=[{"request_put": PUT}, {"request_range": OWNER}]))
def txn(data):
    check_request(fast_path.parse_txn, pb.TxnRequest, data)


@decoder(pb.RangeRequest(key=b"key"), pb.RangeRequest(key=b"k" * 130, serializable=True))
def get(data):
    plain = fast_path.parse_get(data)
    if plain is not None:
        assert pb.RangeRequest.FromString(data) == pb.RangeRequest(key=plain[0], serializable=plain[1])


@decoder(*ENTRIES)
def entry(data):
    operation(data)
    plain = fast_path.parse_entry(data)
    if plain is not None:
        [(_, request), (_, header)] = InternalRaftRequest.FromString(data).ListFields()
        assert plain[1] == header.ID
        assert_same_request(plain[0], request)


@decoder(
    ENTRIES[1],
    InternalRaftRequest(txn=pb.TxnRequest.FromString(nested(5))),
    InternalRaftRequest(header={"username": "zoë"}, auth_role_grant_permission={"name": "r", "perm": {"permType": 2}}),
    InternalRaftRequest(cluster_member_attr_set={"member_ID": 7, "member_attributes": {"client_urls": ["a", "b"]}}),
)
def foreign_entry(data):
    """This decoder accepts more than protobuf."""
    expected = parsed(InternalRaftRequest, data)
    try:
        found = decode_like_go(InternalRaftRequest, data)
    except DecodeError:
        assert expected is None
        return
    if expected is not None and b"\x22" * 30 not in bytes(sorted(data)):  # deeper unknown fields are not discarded
        expected.DiscardUnknownFields()
        assert found == expected


@decoder(b"\x08\x07\x12\x03PUT" + field(b"\x1a", b"/0/members/a1/attributes") + field(b"\x22", b'{"name":"a"}'))
def v2_entry(data):
    if data and (request := v2_request(data)) is not None:
        decode_v2_request(request)


@decoder(pb.PutResponse(header={"cluster_id": 1 << 63, "revision": 300}))
def proxied_response(data):
    revision_of(data)


# -- records -----------------------------------------------------------------------------------------------------------

RECORD_KEY = (300).to_bytes(8) + b"_" + bytes(8)
KV = KeyValue(key=b"key", create_revision=2, mod_revision=300, version=200, value=b"v" * 130, lease=-5)


@decoder(KV, KeyValue(key=b"k" * 130, create_revision=300, mod_revision=300, version=1))
def stored_record(data):
    """The readers trust the store, which only records without a fault enter."""
    if not data or record_fault(RECORD_KEY, data):
        for read in (record.decode_kv, record.key_of, record.mod_revision_of, record.untagged):
            with suppress(IndexError):
                read(data)
        return
    kv = KeyValue.FromString(data)
    assert record.decode_kv(data) == (kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease)
    assert (record.key_of(data), record.mod_revision_of(data)) == (kv.key, kv.mod_revision)
    assert (record.number_of(data, 0x20), record.number_of(data, 0x30)) == (kv.version, kv.lease)
    assert record.numbers_of(data) == (kv.create_revision, kv.version, kv.lease)


@decoder(frame.encode_frame(b"r" + RECORD_KEY, KV.SerializeToString()) * 2)
def record_file(data):
    if frame.are_intact(data):
        assert b"".join(frame.encode_frame(*each) for each in frame.decode_frames(data)) == data
    with suppress(IndexError):
        frame.split_frames(data)


# -- raft --------------------------------------------------------------------------------------------------------------

LOG = (Entry(3, 300, EntryType.NORMAL, b"data"), Entry(3, 301, EntryType.CONF_CHANGE, b""))
APPEND = Message(MessageType.APPEND, 1, 2, 3, 3, 299, LOG, 298)


@decoder(*(raft_pb2.Entry.FromString(encode_entry(each)) for each in LOG))
def raft_entry(data):
    with suppress(ValueError):
        found = decode_entry(data)
        expected = parsed(raft_pb2.Entry, data)  # it rejects lengths that are padded to more than five bytes
        assert expected is None or found == entry_of(expected)


@decoder(
    encode_message(APPEND._replace(context=b"c", reject=True, reject_hint=1 << 63), EntryEncoder()),
    raft_pb2.Message(type="MsgSnap", to=1, snapshot={"metadata": {"index": 300, "conf_state": {"voters": [1, 2]}}}),
)
def raft_message(data):
    with suppress(ValueError):
        found, expected = decode_message(data), parsed(raft_pb2.Message, data)
        assert expected is None or found == message_of(expected)


@decoder(raft_pb2.HardState.FromString(codec.encode_hard_state(HardState(3, 1 << 63, 300))))
def hard_state(data):
    with suppress(ValueError):
        found, expected = codec.decode_hard_state(data), raft_pb2.HardState.FromString(data)
        assert found == (expected.term, expected.vote, expected.commit)


@decoder(raft_pb2.ConfChangeV2(transition=1, context=b"abc"), raft_pb2.ConfChangeV2(changes=[{"node_id": 5}]))
def conf_change(data):
    expected = parsed(raft_pb2.ConfChangeV2, data)
    assert holds_changes(data) or expected is None or not expected.changes


@decoder(wal_pb2.Record(type=2, crc=0xFFFF_FFF0, data=b"d" * 20), wal_pb2.Record(type=2, crc=1 << 30, data=b"d" * 130))
def log_record(data):
    with suppress(ValueError):
        kind, crc, start, end = wal_record._parse(data, 0, len(data))
        expected = parsed(wal_pb2.Record, data)
        assert expected is None or (kind, crc, data[start:end]) == (expected.type % 2**64, expected.crc, expected.data)


@decoder(b"".join(wal_record.frame_entries(LOG, 0)[0]))
def log_file(data):
    reader = wal_record.RecordReader("segment", data, 0)
    with suppress(WalCorrupt):
        while reader.next() is not None:
            pass
    with suppress(ValueError):
        list(wal_record.peek_records(data, frozenset({2})))


def check_stream(make_decoder, data):
    """The messages do not depend on how the bytes arrive."""
    outcomes = []
    for size in (len(data) + 1, 37):
        stream = make_decoder()
        try:
            outcomes.append([each for at in range(0, len(data), size) for each in stream.feed(data[at : at + size])])
        except ValueError:
            outcomes.append(None)
    assert outcomes[0] == outcomes[1]


def frames(encoder):
    empty = tuple(Entry(3, 302 + each, EntryType.NORMAL, b"") for each in range(2))
    return encoder.encode(APPEND) + encoder.heartbeat() + encoder.encode(APPEND._replace(index=301, entries=empty))


@decoder(frames(stream_codec.MessageEncoder(EntryEncoder())))
def message_stream(data):
    check_stream(stream_codec.MessageDecoder, data)


@decoder(frames(stream_codec.MsgAppV2Encoder(EntryEncoder())))
def append_stream(data):
    check_stream(lambda: stream_codec.MsgAppV2Decoder(1, 2), data)


# -- archives ----------------------------------------------------------------------------------------------------------

ROWS = [layout.Row(each, 0, False, record.encode_kv(b"k", 2, each, 1, b"v", 0)) for each in (2, 3)]


def written_segment():
    out = io.BytesIO()
    writer = SegmentWriter(out.write, compact_revision=1)
    for row in ROWS:
        writer.add(*row)
    writer.finish()
    return out.getvalue()


@decoder(written_segment())
def archive_segment(data):
    with suppress(DamagedSegment):
        segment = segment_in(data)
        assert list(segment.rows()) == ROWS
        segment.check()


@decoder(layout.encode_rows(ROWS))
def archive_block(data):
    """A checksum protects blocks, so only the time matters."""
    with suppress(ValueError, struct.error):
        list(layout.decode_rows(data))


# -- the client --------------------------------------------------------------------------------------------------------

SHORT_KV = KeyValue(key=b"k", create_revision=2, mod_revision=3, version=2, value=b"v")


@decoder(pb.WatchResponse(events=[{"kv": SHORT_KV}] * 3))
def client_events(data):
    """Columns rely on what all servers do: each field is written once, and each event has a revision."""
    found = [event for part in columns.uniform_batches(data) for event in part]
    expected = parsed(pb.WatchResponse, data)
    is_usual = expected is not None and all(each.kv.mod_revision and each.type in {0, 1} for each in expected.events)
    if is_usual:
        expected.DiscardUnknownFields()
    if found and is_usual and expected.SerializeToString() == data:
        assert found == events_of(expected.events, with_previous=False)


def http2_frame(kind, flags, stream, payload):
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


@decoder(
    http2_frame(4, 0, 0, b"\x00\x04\x00\x01\x00\x00")
    + http2_frame(1, 4, 1, b"\x88\x00\x0ccontent-type\x10application/grpc")
    + http2_frame(0, 0, 1, b"\x00\x00\x00\x00\x02hi")
    + http2_frame(8, 0, 0, (5).to_bytes(4))
    + http2_frame(1, 5, 1, b"\x00\x0bgrpc-status\x010")
    + http2_frame(7, 0, 0, bytes(8))
)
def client_connection(data):
    connection = http2.Connection()
    connection.start(b"", b"request", last=True)
    with suppress(WireError):
        connection.receive(data[:15])
        connection.receive(data[15:])


# -- TLS ---------------------------------------------------------------------------------------------------------------

# Fixed dates, and a key with deterministic signatures, give the same samples in each run.
FIXED = {"key": "Ed25519"} | traits.TRAITS["since 1950"] | traits.TRAITS["never expires"]
CHAIN = straight(
    FIXED
    | traits.names("mail:a@b.test", "uri:x://b.test", "ip:::1")
    | traits.TRAITS["usage 0520"]
    | {"key": "SECP256R1"},
    FIXED | traits.limits(["dns:b.test", "ip:::/0"], ["mail:b@b.test"]) | traits.policies("a") | traits.mappings("ab"),
    FIXED,
)


def vector(length_bytes, content):
    return len(content).to_bytes(length_bytes) + content


def take_vector(stream, length_bytes):
    length = stream.read(length_bytes)
    content = stream.read(int.from_bytes(length))
    if (len(length), len(content)) != (length_bytes, int.from_bytes(length)):
        raise EOFError
    return content


@decoder(
    b"\x0b" + vector(3, vector(3, vector(3, b"leaf") + vector(3, b"issuer"))),
    b"\x0b" + vector(3, vector(1, b"id") + vector(3, (vector(3, b"leaf") + vector(2, b"more")) * 2)),
)
def certificate_message(data):
    """The result is that of a reader of the RFCs' grammar. OpenSSL checks the message's type and length."""
    for version, context_bytes, extensions_bytes in ((0x0303, 0, 0), (0x0304, 1, 2)):
        stream, expected = io.BytesIO(data[4:]), []
        try:
            take_vector(stream, context_bytes)
            listed = take_vector(stream, 3)
            entries = io.BytesIO(listed)
            while entries.tell() < len(listed):
                expected.append(take_vector(entries, 3))
                take_vector(entries, extensions_bytes)
        except EOFError:
            expected = []
        assert certificates_in(data, version) == (() if stream.read() else tuple(expected))


@decoder(*CHAIN.shown)
def certificate(data):
    """No changed certificate is accepted. As a trusted one it needs no signature, and so reaches the later checks."""
    now = dt.datetime.now(dt.UTC)
    with suppress(Rejected):
        Authorities(CHAIN.trusted).verify([data, CHAIN.shown[1]], "client", now)
        assert data in CHAIN.shown + CHAIN.trusted
    for leaf in (data, CHAIN.shown[0]):
        with suppress(Rejected):
            chain = Authorities([data]).verify([leaf], "client", now)
            anchor_of(chain, "client")
            certificates.names_host(chain.shown[0].names(), traits.HOST)


@decoder(element(4, bytes(130)) + element(5), element(0x30, element(0x30, element(6, b"a") * 2)))
def der_elements(data):
    with suppress(ValueError):
        found = syntax.elements(data)
        assert len(data) > 0xFFFF or b"".join(element(*each) for each in found) == data
        syntax.mappings_in(data)


@decoder(b"https://a:b@b.test:80/%20?a#b", b"x://[::1%25a]:80", b'"a\\ b"@b.test', b"a.b@b.test", b"*.b.test")
def certificate_name(data):
    """`make fuzz-chains` compares the results with Go's."""
    text = data.decode("latin-1")
    for parse in (name_syntax.host_in, name_syntax.mailbox_in):
        with suppress(ValueError):
            parse(text)
            assert text.isascii()
    if certificates.names_host({"subjectAltName": [("DNS", text), ("IP Address", text)]}, traits.HOST):
        assert text.lower() in {traits.HOST, "*.b.test"}
    certificates.address_in(text)


@decoder(
    ssl.DER_cert_to_PEM_cert(CHAIN.shown[0]).encode(),
    b"text\r\n-----BEGIN CERTIFICATE-----\nName: value\n\n YWJj\r\n-----END CERTIFICATE-----",
)
def pem_file(data):
    """OpenSSL gets the same certificates as actcd reads."""
    tidied = pem.tidy(data)
    leniency._is_ec_without_signatures(pem.Pair(data, b""))
    with suppress(ValueError, Rejected):
        assert pem.blocks(data, pem.CERTIFICATE) == pem.blocks(tidied, pem.CERTIFICATE)
        authorities_in(data)


@decoder(
    b'# actcd export:\na: &x |\n b\n? !!binary /w==\n: *x\nc: "\\xff\\\n  d"\ne: {value_base64: ""}\n# end of export\n',
    b'{"a": 1.10, "b": {"key_base64": "/w==", "value_base64": ""}}',
    b'{"header": {"revision": 2}, "kvs": [{"key": "YQ==", "value": "/w==", "lease": 7}, {"key": "Yg=="}], "count": 2}',
)
def key_files(data):
    with suppress(BadKeyFile):
        assert all(key and isinstance(value, bytes) for key, value, _ in read_key_file(data, "file").entries)
