"""Entries are exchanged with etcd, whose protobuf library accepts other bytes than ours."""

from random import Random

import pytest

from actcd.core.apply.auth import decode_user, encode_user
from actcd.core.apply.foreign_entry import flatten
from actcd.core.errors import TXN_LEVELS_MAX
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.wire import tags
from actcd.core.wire.varint import field, varint
from actcd.net.rpc import Code
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.services.rpc.kv import KvService
from tests.e2e.kv_requests import RequestMaker
from tests.fuzz.mutations import UNKNOWN_FIELDS, nested
from tests.support.entries import Log, contents, make_applier
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall

HEADER = b"\xa2\x06\x02\x08\x01"
OVERFLOW = b"\x80" * 9 + b"\x02"


def applied(*datas):
    backend, log = MemoryBackend(), Log()
    applier = make_applier(backend)
    applier.apply([log.entry(data + HEADER) for data in datas], 1)
    applier.store.flush()
    return applier, contents(backend)


@pytest.mark.parametrize("levels", [50, 128, 3000])
def test_a_deep_transaction_is_applied(levels):
    assert applied(field(b"\x32", nested(levels)))[1] == applied(field(b"\x32", nested(1)))[1]


@pytest.mark.parametrize("unknown", UNKNOWN_FIELDS)
def test_unknown_fields_that_go_copies_are_skipped(unknown):
    put = b"\x0a\x01k\x12\x01v"
    assert applied(field(b"\x22", put + unknown))[1] == applied(field(b"\x22", put))[1]


def test_a_flattened_transaction_has_the_same_effect():
    make = RequestMaker(Random(1), (0,))
    whole, flat = MemoryBackend(), MemoryBackend()
    appliers = [(make_applier(whole), Log()), (make_applier(flat), Log())]
    for _ in range(300):
        request = InternalRaftRequest(txn=make.txn(), header={"ID": 1})
        if "success {\n  }" in str(request.txn) or not request.txn.ByteSize():
            continue
        for applier, log in appliers:
            applier.apply([log.entry(request.SerializeToString())], 1)
            applier.store.flush()
            flatten(request, appliers[1][0]._kv.compares_hold)
    assert appliers[0][0].store.revision > 20
    assert contents(whole) == contents(flat)


def test_names_that_are_not_utf8_are_stored_as_by_etcd():
    """Up to 3.6, etcd accepts them. They stay distinct, and are read again after a restart."""
    add = [field(tags.ENTRY_AUTH_USER_ADD, field(b"\x0a", name) + b"\x1a\x02\x08\x01") for name in (b"\xfe", b"\xff")]
    role = field(varint(1200 << 3 | 2), b"\x0a\x02r\xff")
    applier, _ = applied(*add, role, field(varint(1104 << 3 | 2), b"\x0a\x01\xff\x12\x02r\xff"))
    stored = dict(applier.store.bucket_items(Bucket.AUTH_USERS))
    assert stored == {b"\xfe": b"\x0a\x01\xfe\x22\x02\x08\x01", b"\xff": b"\x0a\x01\xff\x1a\x02r\xff\x22\x02\x08\x01"}
    assert [encode_user(decode_user(value)) for value in stored.values()] == list(stored.values())
    assert make_applier(applier.store.backend).auth.store.rules.users == applier.auth.store.rules.users


@pytest.mark.parametrize(
    ("method", "payload", "plain"),
    [
        ("put", b"\x0a\x01k\x20" + OVERFLOW, b"\x0a\x01k"),
        ("delete_range", b"\x0a\x01k\x15" + bytes(4), b"\x0a\x01k"),
        ("compact", b"\x08\x02\x78" + OVERFLOW, b"\x08\x02"),
        ("txn", nested(TXN_LEVELS_MAX, tail=b"\x78" + OVERFLOW), nested(TXN_LEVELS_MAX)),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_bytes_that_go_rejects_are_not_proposed(method, payload, plain):
    node = FakeNode()
    getattr(KvService(node), method)(FakeCall(), payload)
    assert [each.body for each in node.proposed] == [plain]


@pytest.mark.parametrize("levels", [TXN_LEVELS_MAX + 1, 5000])
def test_a_client_is_told_the_limit_of_nesting(levels):
    call = FakeCall()
    KvService(FakeNode()).txn(call, nested(levels))
    assert call.status == (
        Code.INVALID_ARGUMENT,
        "etcdserver: txn request is nested too deeply: the limit is 49 levels",
    )
