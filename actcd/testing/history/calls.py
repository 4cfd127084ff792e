"""Recorded calls."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.client.methods import METHODS, methods_in
from actcd.proto import election_pb2, lock_pb2, rpc_pb2
from actcd.testing.history.answers import KINDS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from google.protobuf.message import Message

_METHODS: Final = METHODS | methods_in(lock_pb2) | methods_in(election_pb2)
READABLE: Final = KINDS | {
    _METHODS[name].path: (_METHODS[name].request, _METHODS[name].response)
    for name in ("Watch", "LeaseRevoke", "Lock", "Unlock", "Campaign", "Proclaim", "Resign")
}
"""The recorded methods, which are those that concern keys, with the types of their messages."""

THE_TEST: Final = "the test"
"""Client name of calls by a node's own methods, such as put().  Their reads are not recorded, because only the program
under test is checked."""


class RecordedCall(NamedTuple):
    """A call, or one message of a stream.

    Times are those at which the node got the request and sent the response, in seconds since the start of the
    recording.
    """

    client: str
    node: str
    method: str
    """Full path."""
    began_s: float
    ended_s: float
    """Infinite if there was no response."""
    request: Any
    """The message; None if a stream sends a message without a request."""
    answer: Any
    """The message; None after an error or without a response."""


def operations(txn: rpc_pb2.TxnRequest) -> Iterator[Any]:
    """Yield the requests in both branches of *txn*, including nested transactions."""
    for operation in (*txn.success, *txn.failure):
        request = getattr(operation, operation.WhichOneof("request"))
        if isinstance(request, rpc_pb2.TxnRequest):
            yield from operations(request)
        else:
            yield request


def compares(request: Message) -> Iterator[rpc_pb2.Compare]:
    """Yield all comparisons of a request, including nested transactions."""
    if isinstance(request, rpc_pb2.TxnRequest):
        yield from request.compare
        for operation in (*request.success, *request.failure):
            if operation.HasField("request_txn"):
                yield from compares(operation.request_txn)
