"""Requests that are parsed without protobuf have the same meaning as with protobuf."""

from __future__ import annotations

from functools import partial
from itertools import product

from google.protobuf.message import DecodeError
from hypothesis import example, given
from hypothesis import strategies as st

from actcd.core.apply.fast_path import ITEMS_MAX, parse_delete, parse_entry, parse_get, parse_put, parse_txn
from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.apply.operations import Delete, Operation, Put, Txn
from actcd.core.apply.validation import check_txn, is_read_only
from actcd.core.errors import EtcdError
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.steps import finish
from actcd.proto.raft_internal_pb2 import InternalRaftRequest, RequestHeader
from actcd.proto.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    LeaseGrantRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)

KEYS = st.binary(max_size=40) | st.sampled_from([b"k" * size for size in (0x7F, 0x80, 300, 0x3FFF, 0x4000, 0x20_0000)])
PUTS = st.builds(
    PutRequest,
    key=KEYS,
    value=KEYS,
    lease=st.just(0) | st.integers(-(2**63), 2**63 - 1),
    prev_kv=st.sampled_from([False, False, True]),
    ignore_value=st.sampled_from([False, False, True]),
    ignore_lease=st.sampled_from([False, False, True]),
)
IDS = st.just(0) | st.integers(0, 2**64 - 1)
MADE_IDS = st.integers(2**56, 2**64 - 1)
"""Ids that this server creates."""
HEADERS = st.builds(RequestHeader, ID=MADE_IDS | IDS, username=st.sampled_from(["", "", "root"]), auth_revision=IDS)
NUMBERS = [b"\x00", b"\x7f", b"\x80", b"\x80\x00", b"\x05", b"\xff" * 9 + b"\x01", b"\xff" * 9 + b"\x02", b"\xff" * 10]
PIECES = st.lists(st.sampled_from([b"\x0a", b"\x12", b"\x18", b"\x20", b"key", b"\x03key", *NUMBERS]), max_size=8)


def fields(put: Put | None) -> tuple[bytes, bytes, int] | None:
    return put and (put.key, put.value, put.lease)


def judged(data: bytes) -> PutRequest | None:
    try:
        return PutRequest.FromString(data)
    except DecodeError:
        return None


@given(put=PUTS)
def test_puts_of_clients_are_parsed_like_protobuf(put: PutRequest) -> None:
    """Only a put with a key and without options is parsed by hand, and completely."""
    data = put.SerializeToString()
    small = max(len(put.key), len(put.value)) < 0x20_0000
    is_plain = small and put.key and not (put.prev_kv or put.ignore_value or put.ignore_lease)
    assert fields(parse_put(data, 0, len(data))) == ((put.key, put.value, put.lease) if is_plain else None)


@given(pieces=PIECES)
@example([b"\x0a", b"\x80\x00"])
@example([b"\x0a\x03key\x18", b"\xff" * 9 + b"\x02"])
@example([b"\x0a\x03key\x0a\x03key"])
@example([b"\x0a\x83\x80\x80\x80\x80\x80\x80\x80\x80\x80\x00key"])
def test_other_bytes_are_not_parsed_differently_from_protobuf(pieces: list[bytes]) -> None:
    """Clients may send any bytes.

    Input that protobuf rejects or reads differently must not pass, or members would diverge.
    """
    data = b"".join(pieces)
    plain = parse_put(data, 0, len(data))
    if plain is not None:
        put = judged(data)
        assert put is not None
        key, value, lease = fields(plain)
        assert put == PutRequest(key=key, value=value, lease=lease)


SHORT_KEYS = st.sampled_from([b"a", b"b", b"c"])
OPERANDS = {
    Compare.VERSION: "version",
    Compare.CREATE: "create_revision",
    Compare.MOD: "mod_revision",
    Compare.VALUE: "value",
    Compare.LEASE: "lease",
}


def compared(result: int, target: int, key: bytes, number: int, value: bytes) -> Compare:
    operand = value if target == Compare.VALUE else number
    return Compare(result=result, target=target, key=key, **{OPERANDS[target]: operand})


COMPARES = st.builds(
    compared,
    st.sampled_from(list(Compare.CompareResult.values())),
    st.sampled_from(list(OPERANDS)),
    SHORT_KEYS,
    st.integers(-2, 6),
    st.sampled_from([b"", b"x", b"y"]),
)
PLAIN_PUTS = st.builds(PutRequest, key=SHORT_KEYS, value=st.sampled_from([b"", b"x", b"y"]), lease=st.integers(0, 2))


def ranges(limit_max, order_max, target_max):
    return st.builds(
        RangeRequest,
        key=SHORT_KEYS,
        range_end=SHORT_KEYS,
        limit=st.sampled_from([0, 1, limit_max]),
        sort_order=st.integers(0, order_max),
        sort_target=st.integers(0, target_max),
    )


GETS = st.builds(RequestOp, request_range=st.builds(RangeRequest, key=SHORT_KEYS) | ranges(0x7F, 2, 4))
PLAIN_BRANCHES = st.builds(
    lambda before, puts, after: [*before, *(RequestOp(request_put=put) for put in puts), *after],
    st.lists(GETS, max_size=1),
    st.lists(PLAIN_PUTS, min_size=1, max_size=3, unique_by=lambda put: put.key),
    st.lists(GETS, max_size=1),
)
PLAIN_TXNS = st.builds(
    TxnRequest, compare=st.lists(COMPARES, max_size=3), success=PLAIN_BRANCHES, failure=st.lists(GETS, max_size=2)
)
OPS = st.one_of(
    GETS,
    st.builds(RequestOp, request_range=ranges(0x80, 3, 5)),
    st.builds(RequestOp, request_put=PLAIN_PUTS),
    st.builds(RequestOp, request_put=PUTS),
    st.builds(RequestOp, request_range=st.builds(RangeRequest, key=SHORT_KEYS, limit=st.integers(0, 1))),
    st.builds(RequestOp, request_delete_range=st.builds(DeleteRangeRequest, key=SHORT_KEYS)),
    st.builds(RequestOp, request_txn=PLAIN_TXNS),
    st.just(RequestOp()),
)
ANY_COMPARES = st.builds(
    Compare,
    result=st.integers(0, 5),
    target=st.integers(0, 6),
    key=st.sampled_from([b"", b"a"]),
    range_end=st.sampled_from([b"", b"b"]),
    mod_revision=st.integers(0, 2),
)
TXNS = st.builds(
    TxnRequest,
    compare=st.lists(st.one_of(COMPARES, ANY_COMPARES), max_size=3),
    success=st.lists(OPS, max_size=3),
    failure=st.lists(OPS, max_size=3),
)


def rebuilt(txn: Txn) -> TxnRequest:
    """Return the request that *txn* was parsed from."""

    def op(plain: Operation) -> RequestOp:
        if isinstance(plain, bytes):
            return RequestOp(request_range=RangeRequest(key=plain))
        if isinstance(plain, RangeRequest):
            return RequestOp(request_range=plain)
        key, value, lease = fields(plain)
        return RequestOp(request_put=PutRequest(key=key, value=value, lease=lease))

    compares = []
    for result, target, key, range_end, operand in txn.compares:
        compares.append(Compare(result=result, target=target, key=key, range_end=range_end))
        if operand:
            setattr(compares[-1], OPERANDS[target], operand)
    return TxnRequest(compare=compares, success=map(op, txn.success), failure=map(op, txn.failure))


def without_zeros(txn: TxnRequest) -> TxnRequest:
    """Return *txn* without operands that are zero. The meaning is the same, but the messages differ."""
    for compare in txn.compare:
        chosen = compare.WhichOneof("target_union")
        if chosen is not None and not getattr(compare, chosen):
            compare.ClearField(chosen)
    return txn


@given(txn=PLAIN_TXNS)
def test_simple_transactions_are_parsed_by_hand(txn: TxnRequest) -> None:
    """Locks, elections, compare-and-put and bulk loads send only such transactions."""
    data = txn.SerializeToString()
    plain = parse_txn(data, 0, len(data))
    assert plain is not None
    assert rebuilt(plain) == without_zeros(txn)
    assert plain.ops_count == max(len(txn.compare), len(txn.success), len(txn.failure))


def test_transactions_with_too_many_items_are_left_to_protobuf() -> None:
    """A request that will be rejected for too many operations must not delay others first."""
    compares = [Compare(key=b"a")] * 100
    for puts_count in (ITEMS_MAX - 100, ITEMS_MAX - 99):
        puts = [RequestOp(request_put=PutRequest(key=b"%d" % number)) for number in range(puts_count)]
        data = TxnRequest(compare=compares, success=puts).SerializeToString()
        assert (parse_txn(data, 0, len(data)) is not None) == (puts_count + 100 <= ITEMS_MAX)


@given(txn=TXNS, cut=st.integers(0, 60), more=st.binary(max_size=3))
def test_other_transactions_are_not_parsed_differently_from_protobuf(txn: TxnRequest, cut: int, more: bytes) -> None:
    """Whole or damaged, a parsed transaction equals protobuf's, and passes the checks that are not repeated for it."""
    whole = txn.SerializeToString()
    for data in (whole, whole[:cut] + more):
        plain = parse_txn(data, 0, len(data))
        if plain is not None:
            read = TxnRequest.FromString(data)
            check_txn(read, plain.ops_count)
            assert not is_read_only(read)
            assert rebuilt(plain) == without_zeros(read)


class Leases:
    """A lease store with lease 1."""

    def exists(self, lease_id: int) -> bool:
        return lease_id == 1

    def attach(self, lease_id: int, key: bytes) -> None:
        pass

    def detach(self, lease_id: int, key: bytes) -> None:
        pass


@given(txns=st.lists(PLAIN_TXNS, min_size=1, max_size=8))
def test_both_parsers_of_transactions_lead_to_the_same_state(txns: list[TxnRequest]) -> None:
    """Members of one cluster may parse an entry in different ways, and must get the same state and response."""
    stores = [Store.open(MemoryBackend()) for _ in range(2)]
    by_protobuf, by_hand = (KvExecutor(store, Leases(), ResponseHeaders(1, 2)) for store in stores)
    for index, txn in enumerate(txns, 1):
        data = txn.SerializeToString()
        plain = parse_txn(data, 0, len(data))
        assert plain is not None
        answers = []
        for apply in (partial(by_protobuf.txn, txn), partial(by_hand.txn, plain)):
            try:
                answers.append(finish(apply()))
            except EtcdError as error:
                answers.append(repr(error).encode())
        assert answers[0] == answers[1]
        for store in stores:
            store.advance(index, 1)
            store.flush()
        one, two = (list(store.backend.scan(b"", b"\xff")) for store in stores)
        assert one == two


@given(put=PUTS, header=HEADERS, lone_id=st.sampled_from([0, 0, 7]))
def test_entries_are_parsed_like_protobuf(put: PutRequest, header: RequestHeader, lone_id: int) -> None:
    """Without a user, an entry of this server is parsed by hand if its put is.

    The id of its request is the header's.
    """
    request = InternalRaftRequest(header=header, ID=lone_id, put=put)
    data = request.SerializeToString()
    put_data = put.SerializeToString()
    plain = parse_put(put_data, 0, len(put_data)) if len(put_data) < 0x20_0000 else None
    is_plain = plain is not None and header.ID != 0 and not (header.username or header.auth_revision or lone_id)
    found = parse_entry(data)
    assert (found and (fields(found[0]), found[1])) == ((fields(plain), header.ID) if is_plain else None)


INT64 = st.sampled_from([0, 1, 0x80]) | st.integers(-(2**63), 2**63 - 1)
GRANTS = st.builds(LeaseGrantRequest, TTL=INT64, ID=INT64)


@given(key=KEYS, serializable=st.booleans())
def test_gets_are_parsed_like_protobuf(key, serializable):
    plain = parse_get(RangeRequest(key=key, serializable=serializable).SerializeToString())
    assert plain == ((key, serializable) if 0 < len(key) < 0x20_0000 else None)


def test_other_bytes_are_not_parsed_as_a_different_get():
    for pieces in product([b"", b"\x0a", b"\x0a\x01k", b"\x12\x01l", b"\x38", b"\x40", *NUMBERS], repeat=4):
        data = b"".join(pieces)
        if (plain := parse_get(data)) is not None:
            assert RangeRequest.FromString(data) == RangeRequest(key=plain[0], serializable=plain[1])


DELETES = st.builds(DeleteRangeRequest, key=KEYS, range_end=st.sampled_from([b"", b"", b"z"]), prev_kv=st.booleans())


@given(delete=DELETES)
def test_only_deletions_of_one_key_without_options_are_parsed_by_hand(delete):
    data = delete.SerializeToString()
    plain = parse_delete(data, 0, len(data))
    is_plain = 0 < len(delete.key) < 0x20_0000 and not (delete.range_end or delete.prev_kv)
    assert (plain and plain.key) == (delete.key if is_plain else None)


REQUESTS = st.one_of(
    st.builds(InternalRaftRequest, lease_grant=GRANTS),
    st.builds(InternalRaftRequest, put=PUTS),
    st.builds(InternalRaftRequest, delete_range=DELETES),
    st.builds(InternalRaftRequest, txn=st.one_of(PLAIN_TXNS, TXNS)),
)


@given(request=REQUESTS, request_id=MADE_IDS, cut=st.integers(0, 90), more=st.binary(max_size=3), back=st.booleans())
def test_damaged_entries_are_left_to_protobuf(
    request: InternalRaftRequest, request_id: int, cut: int, more: bytes, back: bool
) -> None:
    """No content of a log raises an exception or is read differently."""
    request.header.ID = request_id
    data = request.SerializeToString()
    damaged = data[: len(data) - cut if back else cut] + more
    found = parse_entry(damaged)
    if found is not None:
        plain, read_id = found
        read = InternalRaftRequest.FromString(damaged)
        header = RequestHeader(ID=read_id)
        if isinstance(plain, Txn):
            without_zeros(read.txn)
            assert read == InternalRaftRequest(header=header, txn=rebuilt(plain))
        elif isinstance(plain, Delete):
            assert read == InternalRaftRequest(header=header, delete_range={"key": plain.key})
        else:
            key, value, lease = fields(plain)
            assert read == InternalRaftRequest(header=header, put=PutRequest(key=key, value=value, lease=lease))


@given(txn=PLAIN_TXNS, request_id=MADE_IDS)
def test_entries_of_simple_transactions_are_parsed_by_hand(txn: TxnRequest, request_id: int) -> None:
    """They are applied on the fast path, too."""
    found = parse_entry(InternalRaftRequest(header=RequestHeader(ID=request_id), txn=txn).SerializeToString())
    assert found is not None
    assert isinstance(found[0], Txn)
    assert found[1] == request_id
