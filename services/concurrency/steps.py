"""Steps of a call that consists of other calls, as values that a generator yields.

The generator is sent the outcome of each step.  It depends on no node, thread or socket, so it can be read and tested
from top to bottom.  services/concurrency/runner.py executes the steps.

Two exceptions can be raised at a yield: StepFailed if the step has failed, and CallCancelled, once, if the client has
given up.  Steps after CallCancelled are still executed, to clean up.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from google.protobuf.message import Message

from actcd.core.errors import Compacted, FutureRevision
from actcd.core.prefixes import prefix_end
from actcd.net.rpc import Code, Status
from actcd.proto.kv_pb2 import Event
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    DeleteRangeResponse,
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
    WatchCreateRequest,
    WatchResponse,
)
from actcd.services.errors import status_of

if TYPE_CHECKING:
    from collections.abc import Generator


class UnaryCall(NamedTuple):
    """Make a unary call.  The outcome is its response."""

    method: str
    request: Message
    answer: type[Message]
    is_bid: bool = False
    """Whether it writes a key that has to be released.  Then a failure ends the call without an exception in the steps.
    If the write takes effect after all, they get its response, and then CallCancelled."""


class Release(NamedTuple):
    """Delete *key* in the background, unless it was written after *revision*.  There is no outcome."""

    key: bytes
    revision: int


class Start(NamedTuple):
    """Open a stream with one message, and ignore its responses.  There is no outcome."""

    method: str
    request: Message


class Watch(NamedTuple):
    """Open a watch; there is at most one at a time.  There is no outcome."""

    create: WatchCreateRequest


class Next(NamedTuple):
    """Wait for the next response of the watch."""


class CancelWatch(NamedTuple):
    """Close the watch."""


class Send(NamedTuple):
    """Send a message of a streaming call.  The outcome follows when the client accepts more."""

    message: Message


class CheckCancelled(NamedTuple):
    """Do nothing, except that CallCancelled is raised if the client has given up."""


Step = UnaryCall | Release | Start | Watch | Next | CancelWatch | Send | CheckCancelled

RANGE = PATHS["Range"]
TXN = PATHS["Txn"]

SESSION_TTL_S = 60
"""TTL of the lease for a client that provides none (etcd's value)."""


class StepFailed(Exception):
    """A step has failed.  *status* is that of its call."""

    def __init__(self, status: Status) -> None:
        super().__init__(status)
        self.status = status


class CallCancelled(Exception):
    """The client has given up."""


def fail(text: str) -> StepFailed:
    """Return a failure with *text*, and the code of errors without a code of their own."""
    return StepFailed(Status(Code.UNKNOWN, text))


def ask[M: Message](
    method: str, request: Message, kind: type[M], *, is_bid: bool = False
) -> Generator[Step, Message | None, M]:
    """Make a unary call."""
    answer = yield UnaryCall(method, request, kind, is_bid)
    assert isinstance(answer, kind), answer
    return answer


def read(request: RangeRequest) -> Generator[Step, Message | None, RangeResponse]:
    return ask(RANGE, request, RangeResponse)


def transact(request: TxnRequest, *, is_bid: bool = False) -> Generator[Step, Message | None, TxnResponse]:
    return ask(TXN, request, TxnResponse, is_bid=is_bid)


def delete(key: bytes) -> Generator[Step, Message | None, DeleteRangeResponse]:
    return ask(PATHS["DeleteRange"], DeleteRangeRequest(key=key), DeleteRangeResponse)


def session(lease: int) -> Generator[Step, Message | None, int]:
    """Return the lease for the call: *lease*, which is renewed once, or a new one if that is 0."""
    if not lease:
        request = LeaseGrantRequest(TTL=SESSION_TTL_S)
        granted = yield from ask(PATHS["LeaseGrant"], request, LeaseGrantResponse)
        return granted.ID
    yield Start(PATHS["LeaseKeepAlive"], LeaseKeepAliveRequest(ID=lease))
    return lease


def prefix_of(name: bytes) -> bytes:
    """Return the prefix of all keys that belong to the lock or election *name*."""
    return name + b"/"


def session_key(name: bytes, lease: int) -> bytes:
    """Return the key of the client that holds *lease*."""
    return prefix_of(name) + b"%x" % lease


def created_at(key: bytes, revision: int) -> Compare:
    """Return the condition that *key* was created at *revision*; 0 means that it does not exist."""
    return Compare(result=Compare.EQUAL, target=Compare.CREATE, key=key, create_revision=revision)


def first_create(prefix: bytes) -> RangeRequest:
    """Return the request for the oldest key below *prefix*."""
    return RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        sort_target=RangeRequest.CREATE,
        sort_order=RangeRequest.ASCEND,
        limit=1,
    )


def wait_deletes(prefix: bytes, revision: int) -> Generator[Step, Message | None]:
    """Wait until all keys below *prefix* that were created before *revision* are deleted.

    Only the newest of them is watched at any time, so a deletion wakes only the next client.
    """
    while True:
        others = yield from read(
            RangeRequest(
                key=prefix,
                range_end=prefix_end(prefix),
                sort_target=RangeRequest.CREATE,
                sort_order=RangeRequest.DESCEND,
                limit=1,
                max_create_revision=revision - 1,
            )
        )
        if not others.kvs:
            return
        yield Watch(WatchCreateRequest(key=others.kvs[0].key, start_revision=others.header.revision))
        try:
            gone = False
            while not gone:
                response = yield from next_response()
                gone = any(event.type == Event.DELETE for event in response.events)
        except StepFailed as failure:
            if failure.status.message != Compacted.text:  # after a snapshot, the next read shows what has happened
                raise
        yield CancelWatch()


def next_response() -> Generator[Step, Message | None, WatchResponse]:
    """Wait for the next response of the watch.  Fails if the watch was cancelled."""
    response = yield Next()
    assert isinstance(response, WatchResponse), response
    error = watch_error(response)
    if error is not None:
        raise StepFailed(error)
    return response


def watch_error(response: WatchResponse) -> Status | None:
    """Return why *response* has ended its watch; None if it has not."""
    if response.compact_revision:
        return unmapped(status_of(Compacted()))
    if not response.canceled:
        return None
    if response.cancel_reason:
        return Status(Code.FAILED_PRECONDITION, response.cancel_reason)
    return unmapped(status_of(FutureRevision()))


def unmapped(status: Status) -> Status:
    """Return *status* as etcd's services see it when they call their own server: known errors have lost their code."""
    known = status.message.startswith(("etcdserver: ", "auth: "))
    return Status(Code.UNKNOWN, status.message) if known else status
