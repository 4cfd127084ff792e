"""Range requests: a request and a view in, the encoded response out.

Records are copied in their stored form. If a request sorts or filters by fields of the records, or needs only keys,
protobuf decodes many records at a time, which takes a fraction of the time of decoding each in Python. Limit, sort and
count behave as in etcd, including its peculiarities (its API guide describes Range).
"""

from __future__ import annotations

import sys
from itertools import islice
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.core.mvcc.key_index import KEY_RECORDS_MAX
from actcd.core.mvcc.record import key_of, tagged, untagged
from actcd.core.mvcc.undo_view import undo_view
from actcd.core.mvcc.varint import varint
from actcd.core.pieces import in_pieces, in_small_pieces, sorted_positions
from actcd.proto.keys_pb2 import Keys
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.core.mvcc.key_index import KeyIndex
    from actcd.core.mvcc.view import View


# Module constants, because the enum searches its descriptor on each access.
_UNSORTED: Final = RangeRequest.NONE
_ASCEND: Final = RangeRequest.ASCEND
_DESCEND: Final = RangeRequest.DESCEND
_BY_KEY: Final = RangeRequest.KEY
_BY_VALUE: Final = RangeRequest.VALUE
_SORT_FIELDS: Final = {
    RangeRequest.VERSION: attrgetter("version"),
    RangeRequest.CREATE: attrgetter("create_revision"),
    RangeRequest.MOD: attrgetter("mod_revision"),
    RangeRequest.VALUE: attrgetter("value"),
}
_REVISIONS: Final = attrgetter("mod_revision", "create_revision")

_COUNT_OF_ONE: Final = b"\x20\x01"

KEYS_PER_READ: Final = 8
"""Reading a single key takes about as long as scanning this many."""

KEYS_PER_ROW: Final = 4
"""Listing this many keys from the index takes about as long as reading a row."""

RECORDS_AT_A_TIME: Final = 256
"""Number of records that protobuf decodes at a time. With more, it spends its time on memory allocation."""


def records_max(request: RangeRequest) -> int:
    """Return the maximum number of records to read for *request*; 0 for all in the range."""
    if not 0 < request.limit < sys.maxsize or _filters(request):
        return 0
    order = request.sort_order
    # As in etcd, the limit is applied before sorting if a request has a sort target but no order.
    first_are_enough = order == _UNSORTED or (order == _ASCEND and request.sort_target == _BY_KEY)
    return request.limit + 1 if first_are_enough else 0


def range_response(view: View, request: RangeRequest, header: bytes, key_index: KeyIndex | None = None) -> bytes:
    """Return the encoded RangeResponse, which starts with *header* (the encoded field 1).

    *key_index* is the index of the live keys in *view*, if available (Store.key_index_for()). check_range() must have
    accepted the request. Raises FutureRevision or Compacted.
    """
    if not (request.range_end or request.count_only or request.keys_only or _filters(request)):
        return get_response(view, request.key, request.revision, header)  # limit and order have no effect
    if request.count_only:
        return header + _count_field(_count(view, request, key_index))
    limit = request.limit
    take = records_max(request)
    indexed = None if key_index is None else _read_index(view, request, take, key_index)
    records, total = indexed or _read(view, request, take, key_index)
    if _filters(request):
        records = _filtered(records, request)
    records = _sorted(records, request)
    more = 0 < limit < len(records)
    if more:
        del records[limit:]
    if request.keys_only and indexed is None:
        records = encode_keys_only(records)
    records.insert(0, header)
    if more:
        records.append(b"\x18\x01")
    records.append(_count_field(total))
    return b"".join(records)


def get_response(view: View, key: bytes, revision: int, header: bytes) -> bytes:
    """Like range_response(), for a single key with its value."""
    found = view.range(key, b"", revision)
    return b"".join((header, found[0], _COUNT_OF_ONE)) if found else header


class Chunk(NamedTuple):
    """A part of a range."""

    pieces: list[bytes]
    """Encoded RangeResponse.kvs when joined."""
    keys_count: int
    """Number of keys in *pieces*."""
    next_key: bytes
    """The first key of the next chunk; empty if this is the last one."""


def range_chunk(
    view: View, request: RangeRequest, key: bytes, revision: int, count_max: int, size_bytes_max: int
) -> Chunk:
    """Return the part of the range of *request* that starts at *key*, at *revision*, in key order.

    It ends with the record that reaches *size_bytes_max*, or after *count_max* records unless that is 0. Raises
    FutureRevision or Compacted.
    """
    records: list[bytes] = []
    size_bytes = 0
    next_key = b""
    for record in view.walk(key, request.range_end, revision):
        if size_bytes >= size_bytes_max or (count_max and len(records) == count_max):
            next_key = key_of(untagged(records[-1])) + b"\0"
            break
        records.append(record)
        size_bytes += len(record)
    return Chunk(encode_keys_only(records) if request.keys_only else records, len(records), next_key)


def _read_index(view: View, request: RangeRequest, take: int, key_index: KeyIndex) -> tuple[list[bytes], int] | None:
    """Like _read(), but with cached records without values.

    Return None if values are needed or the index does not apply.
    """
    if not request.keys_only or not request.range_end or request.sort_target == _BY_VALUE:
        return None
    if not view.is_current(request.revision):
        return None
    live_count = key_index.count(request.key, request.range_end)
    found_count = min(take, live_count) if take else live_count
    if found_count > KEY_RECORDS_MAX:
        return None
    view.spend(found_count // KEYS_PER_ROW, 0)
    keys, records = key_index.first(request.key, found_count), key_index.records
    unread_count = len([key for key in keys if key not in records])
    if unread_count:
        if len(records) + unread_count > KEY_RECORDS_MAX:
            records.clear()
        for some in in_pieces(keys, RECORDS_AT_A_TIME):  # if the view's limit ends the read, the next one continues
            _cache_records(view, some, records)
    return [records[key] for key in keys], live_count


def _cache_records(view: View, keys: list[bytes], records: dict[bytes, bytes]) -> None:
    """Add the missing records without values of neighbouring live *keys* to *records*."""
    unread = [key for key in keys if key not in records]
    if len(unread) * KEYS_PER_READ > len(keys):
        unread, read = keys, view.range(keys[0], keys[-1] + b"\0", limit=len(keys))
    else:
        read = [record for key in unread for record in view.range(key, b"")]
    kvs = [tagged(kv.SerializeToString()) for some in _keys_of(read) for kv in some.kvs]
    records.update(zip(unread, kvs, strict=True))


def _read(view: View, request: RangeRequest, take: int, key_index: KeyIndex | None) -> tuple[list[bytes], int]:
    """Return the first *take* records (0: all), and the number of keys in the whole range."""
    key, range_end, revision = request.key, request.range_end, request.revision
    if range_end and key_index is not None:
        live_count = key_index.count(key, range_end)
        if view.is_current(revision):
            # With a larger limit, the scan would continue through deleted keys after the last live one.
            if not live_count:
                return [], 0
            return view.range(key, range_end, revision, min(take, live_count) if take else live_count), live_count
        past = undo_view(view, key, range_end, revision, live_count)
        if past is not None:
            return past.range(take), past.count(live_count)
    records = view.range(key, range_end, revision, take)
    if not take or len(records) < take:
        return records, len(records)
    return records, view.count(key, range_end, revision)


def _count(view: View, request: RangeRequest, key_index: KeyIndex | None) -> int:
    key, range_end, revision = request.key, request.range_end, request.revision
    if key_index is not None:
        live_count = key_index.count(key, range_end)
        if view.is_current(revision):
            return live_count
        past = undo_view(view, key, range_end, revision, live_count) if range_end else None
        if past is not None:
            return past.count(live_count)
    return view.count(key, range_end, revision)


def _count_field(count: int) -> bytes:
    return b"\x20" + varint(count) if count else b""


def _filters(request: RangeRequest) -> bool:
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _filtered(records: list[bytes], request: RangeRequest) -> list[bytes]:
    """Return the *records* within the inclusive bounds of *request*. A bound of 0 means none."""
    mod_min, mod_max = request.min_mod_revision, request.max_mod_revision or sys.maxsize
    create_min, create_max = request.min_create_revision, request.max_create_revision or sys.maxsize
    return [
        record
        for some in in_small_pieces(records, RECORDS_AT_A_TIME)
        for record, (mod, create) in zip(some, _decode_fields(some, _REVISIONS), strict=True)
        if mod_min <= mod <= mod_max and create_min <= create <= create_max
    ]


def _sorted(records: list[bytes], request: RangeRequest) -> list[bytes]:
    """Sort *records*, which are in key order, as requested. A target without an order is sorted in ascending order.

    Records beyond the first one after the limit may be left out.
    """
    descending = request.sort_order == _DESCEND
    if request.sort_target == _BY_KEY:
        return records[::-1] if descending else records
    found = _decode_fields(records, _SORT_FIELDS[request.sort_target])
    count = request.limit + 1 if 0 < request.limit < len(records) else len(records)
    return [records[at] for at in islice(sorted_positions(found, reverse=descending), count)]


def _decode_fields(records: list[bytes], fields: Callable[[Any], Any]) -> list[Any]:
    """Apply *fields* to the KeyValue of each record, and return the results."""
    return [fields(kv) for some in _joined(records) for kv in RangeResponse.FromString(some).kvs]


def encode_keys_only(records: list[bytes]) -> list[bytes]:
    """Return *records* as in keys_only responses. Each returned item contains many of them."""
    return [keys.SerializeToString() for keys in _keys_of(records)]


def _keys_of(records: list[bytes]) -> Iterator[Keys]:
    for some in _joined(records):
        keys = Keys.FromString(some)
        keys.DiscardUnknownFields()  # values and leases
        yield keys


def _joined(records: list[bytes]) -> Iterator[bytes]:
    for some in in_small_pieces(records, RECORDS_AT_A_TIME):
        yield b"".join(some)
