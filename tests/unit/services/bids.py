"""The response to a bid for a lock."""

from __future__ import annotations

from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import (
    RangeResponse,
    ResponseHeader,
    ResponseOp,
    TxnResponse,
)


def header(revision: int) -> ResponseHeader:
    return ResponseHeader(revision=revision)


def bid_response(revision: int, first: int) -> TxnResponse:
    """Return the response to a bid that has written its key.  The oldest key is from the revision *first*."""
    oldest = ResponseOp(response_range=RangeResponse(kvs=[KeyValue(create_revision=first)]))
    return TxnResponse(header=header(revision), succeeded=True, responses=[ResponseOp(), oldest])
