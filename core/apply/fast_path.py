"""Decode the most common requests without protobuf.

A plain put has a key, a value and optionally a lease. A plain transaction compares, puts and gets single keys.
A plain lease grant has a positive time to live. A plain get has only a key, and may be serializable.

Each write is decoded twice, when it is received and when it is applied, and creating protobuf's objects takes longer
than everything else that is done with them. The functions return None for any other request, even if it is only encoded
unusually, and protobuf decodes it. All other results are equal to protobuf's (tests/properties/test_fast_path.py).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.tuples import make_tuple
from actcd.core.types import RequestId
from actcd.core.wire.varint import read_varint, signed

if TYPE_CHECKING:
    from collections.abc import Callable

# Tags of InternalRaftRequest.
_PUT: Final = 0x22
_TXN: Final = 0x32
_GRANT: Final = 0x42
_HEADER: Final = b"\xa2\x06"

_HEADER_ID: Final = 0x08
"""Tag of the first field of RequestHeader."""

# Tags of PutRequest. The first is also the tag of RangeRequest.key.
_KEY: Final = 0x0A
_VALUE: Final = 0x12
_LEASE: Final = 0x18

_SERIALIZABLE: Final = b"\x38\x01"
"""RangeRequest.serializable, if it is set."""

# Tags of LeaseGrantRequest.
_TTL: Final = 0x08
_LEASE_ID: Final = 0x10

# Tags of TxnRequest and of RequestOp.
_COMPARE: Final = 0x0A
_SUCCESS: Final = 0x12
_FAILURE: Final = 0x1A
_OP_RANGE: Final = 0x0A
_OP_PUT: Final = 0x12

# Tags of Compare. The operand's tag depends on the target: version, create_revision, mod_revision, value, lease.
_RESULT: Final = 0x08
_TARGET: Final = 0x10
_COMPARED_KEY: Final = 0x1A
_OPERANDS: Final = b"\x20\x28\x30\x3a\x40"
_RESULTS_COUNT: Final = 4
_OF_VALUE: Final = 3

PARTS_MAX: Final = 512
"""Maximum number of compares and operations in a plain transaction. Larger ones may be rejected for their size before
each operation is decoded."""

_CONTINUED: Final = 0x8080_8080_8080_8080
"""Continuation bits of eight varint bytes."""
_UINT64_END: Final = 1 << 64
_VARINT_BYTES_MAX: Final = 10
_SIZE_BYTES_MAX: Final = 3
"""Maximum length of an encoded size. A longer one is beyond the size limit of requests, or encoded unusually."""

PlainPut = tuple[bytes, bytes, int]
"""Key (not empty), value and lease."""

PlainCompare = tuple[int, int, bytes, int | bytes]
"""Result, target, key, and the number or value to compare with."""

PlainOp = PlainPut | bytes
"""A put, or the key of a get."""


class FastPathTxn(NamedTuple):
    """A transaction with at least one put, and no two puts of a key in a branch."""

    compares: list[PlainCompare]
    success: list[PlainOp]
    failure: list[PlainOp]

    @property
    def ops_count(self) -> int:
        """The number that is checked against the limit of operations."""
        return max(len(self.compares), len(self.success), len(self.failure))


class FastPathGrant:
    """A LeaseGrantRequest. With the *lease* 0, the server chooses the id."""

    __slots__ = ("lease", "ttl_s")

    def __init__(self, ttl_s: int, lease: int) -> None:
        self.ttl_s = ttl_s
        self.lease = lease


PlainRequest = PlainPut | FastPathTxn | FastPathGrant


class _Unusual(Exception):
    """The request is not a plain one."""


def parse_put(data: bytes, at: int, end: int) -> PlainPut | None:
    """Return the PutRequest in ``data[at:end]`` if it is a plain one."""
    try:
        return _put(data, at, end)
    except (_Unusual, IndexError):
        return None


def parse_txn(data: bytes, at: int, end: int) -> FastPathTxn | None:
    """Return the TxnRequest in ``data[at:end]`` if it is a plain one."""
    try:
        return _txn(data, at, end)
    except (_Unusual, IndexError):
        return None


def parse_grant(data: bytes, at: int, end: int) -> FastPathGrant | None:
    """Return the LeaseGrantRequest in ``data[at:end]`` if it is a plain one."""
    try:
        return _grant(data, at, end)
    except (_Unusual, IndexError):
        return None


def parse_get(data: bytes) -> tuple[bytes, bool] | None:
    """Return the key of the RangeRequest *data* and whether it is serializable, if it is a plain get."""
    try:
        key, at = _key(data, _KEY, 0, len(data))
    except (_Unusual, IndexError):
        return None
    if at == len(data):
        return key, False
    return (key, True) if data[at:] == _SERIALIZABLE else None


def parse_entry(data: bytes) -> tuple[PlainRequest, RequestId] | None:
    """Return the request and its id from an entry's *data*, if the request is plain and its header has only an id."""
    try:
        read = _READERS.get(data[0])
        if read is None:
            return None
        at, end = _sized(data, 1, len(data))
        count = data[end + 2] - 1
        start = end + 4
        if data[end : end + 2] != _HEADER or data[end + 3] != _HEADER_ID or start + count != len(data):
            return None
        return read(data, at, end), RequestId(_long_varint(data, start, count))
    except (_Unusual, IndexError):
        return None


def _sized(data: bytes, at: int, end: int) -> tuple[int, int]:
    """Return start and end of a length-delimited value whose length is at *at*. It must not exceed *end*."""
    size = data[at]
    start = at + 1
    if size >= 0x80:
        size, start = read_varint(data, at)
    stop = start + size
    if stop > end or start > at + _SIZE_BYTES_MAX:
        raise _Unusual
    return start, stop


def _number(data: bytes, at: int, end: int) -> int:
    """Return the signed varint that fills ``data[at:end]``."""
    number, stop = read_varint(data, at)
    if stop != end or stop > at + _VARINT_BYTES_MAX or number >= _UINT64_END:
        raise _Unusual
    return signed(number)


def _long_varint(data: bytes, at: int, count: int) -> int:
    """Return the varint of *count* bytes at *at*; for request ids, which have nine or ten bytes.

    Groups of 7 bits are merged in pairs, then in groups of four and eight. A loop over the bytes takes three times as
    long.
    """
    digits = int.from_bytes(data[at : at + 8], "little")
    if digits & _CONTINUED != _CONTINUED:
        raise _Unusual
    digits = digits & 0x007F_007F_007F_007F | digits >> 1 & 0x3F80_3F80_3F80_3F80
    digits = digits & 0x0000_3FFF_0000_3FFF | digits >> 2 & 0x0FFF_C000_0FFF_C000
    digits = digits & 0x0000_0000_0FFF_FFFF | digits >> 4 & 0x00FF_FFFF_F000_0000
    ninth = data[at + 8]
    if count == 9 and ninth < 0x80:
        return digits | ninth << 56
    if count == 10 and ninth >= 0x80 and data[at + 9] == 1:
        return digits | (ninth & 0x7F) << 56 | 1 << 63
    raise _Unusual


def _key(data: bytes, tag: int, at: int, end: int) -> tuple[bytes, int]:
    """Return the key at *at*, which must have this *tag* and not be empty, and the position after it."""
    if data[at] != tag:
        raise _Unusual
    start, stop = _sized(data, at + 1, end)
    if start == stop:
        raise _Unusual
    return data[start:stop], stop


def _put(data: bytes, at: int, end: int) -> PlainPut:
    key, at = _key(data, _KEY, at, end)
    value = b""
    if at < end and data[at] == _VALUE:
        start, at = _sized(data, at + 1, end)
        value = data[start:at]
    if at == end:
        return key, value, 0
    if data[at] != _LEASE:
        raise _Unusual
    return key, value, _number(data, at + 1, end)


def _txn(data: bytes, at: int, end: int) -> FastPathTxn:
    compares: list[PlainCompare] = []
    success: list[PlainOp] = []
    failure: list[PlainOp] = []
    success_keys: set[bytes] = set()  # keys of puts
    failure_keys: set[bytes] = set()
    left_count = PARTS_MAX
    while at < end:
        if not left_count:
            raise _Unusual
        left_count -= 1
        tag = data[at]
        start, at = _sized(data, at + 1, end)
        if tag == _COMPARE:
            compares.append(_compare(data, start, at))
            continue
        if tag not in {_SUCCESS, _FAILURE}:
            raise _Unusual
        op = _op(data, start, at)
        if type(op) is tuple:
            keys = success_keys if tag == _SUCCESS else failure_keys
            if op[0] in keys:
                raise _Unusual
            keys.add(op[0])
        (success if tag == _SUCCESS else failure).append(op)
    if not success_keys and not failure_keys:
        raise _Unusual
    return make_tuple(FastPathTxn, (compares, success, failure))


def _op(data: bytes, at: int, end: int) -> PlainOp:
    if at == end:
        raise _Unusual
    tag = data[at]
    start, stop = _sized(data, at + 1, end)
    if stop != end:
        raise _Unusual
    if tag == _OP_PUT:
        return _put(data, start, end)
    if tag != _OP_RANGE:
        raise _Unusual
    key, stop = _key(data, _KEY, start, end)
    if stop != end:
        raise _Unusual
    return key


def _compare(data: bytes, at: int, end: int) -> PlainCompare:
    result = target = 0
    if data[at] == _RESULT:
        result = data[at + 1]
        at += 2
    if data[at] == _TARGET:
        target = data[at + 1]
        at += 2
    if result >= _RESULTS_COUNT or target >= len(_OPERANDS):
        raise _Unusual
    key, at = _key(data, _COMPARED_KEY, at, end)
    if at == end:
        return result, target, key, b"" if target == _OF_VALUE else 0
    if data[at] != _OPERANDS[target]:
        raise _Unusual
    if target != _OF_VALUE:
        return result, target, key, _number(data, at + 1, end)
    start, stop = _sized(data, at + 1, end)
    if stop != end:
        raise _Unusual
    return result, target, key, data[start:end]


def _grant(data: bytes, at: int, end: int) -> FastPathGrant:
    if data[at] != _TTL:
        raise _Unusual
    _, stop = read_varint(data, at + 1)
    ttl_s = _number(data, at + 1, stop)
    if ttl_s <= 0 or stop > end or (stop < end and data[stop] != _LEASE_ID):
        raise _Unusual
    return FastPathGrant(ttl_s, _number(data, stop + 1, end) if stop < end else 0)


_READERS: Final[dict[int, Callable[[bytes, int, int], PlainRequest]]] = {_PUT: _put, _TXN: _txn, _GRANT: _grant}
