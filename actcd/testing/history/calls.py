"""Recorded calls."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.proto import election_pb2, lock_pb2, rpc_pb2
from actcd.testing.history.answers import KINDS

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from google.protobuf.message import Message

READABLE: Final[Mapping[str, tuple[type[Message], type[Message]]]] = {
    **KINDS,
    "/etcdserverpb.Watch/Watch": (rpc_pb2.WatchRequest, rpc_pb2.WatchResponse),
    "/etcdserverpb.Lease/LeaseRevoke": (rpc_pb2.LeaseRevokeRequest, rpc_pb2.LeaseRevokeResponse),
    "/v3lockpb.Lock/Lock": (lock_pb2.LockRequest, lock_pb2.LockResponse),
    "/v3lockpb.Lock/Unlock": (lock_pb2.UnlockRequest, lock_pb2.UnlockResponse),
    "/v3electionpb.Election/Campaign": (election_pb2.CampaignRequest, election_pb2.CampaignResponse),
    "/v3electionpb.Election/Proclaim": (election_pb2.ProclaimRequest, election_pb2.ProclaimResponse),
    "/v3electionpb.Election/Resign": (election_pb2.ResignRequest, election_pb2.ResignResponse),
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
