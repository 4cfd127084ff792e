"""The Election service: each call as a sequence of steps.

A candidate puts a key below the election's name, and waits until that key is the oldest one.  The key is deleted with
its lease.  Behaviour and texts: etcd's v3election service.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.prefixes import prefix_end
from actcd.proto.election_pb2 import (
    CampaignResponse,
    LeaderKey,
    LeaderResponse,
    ProclaimResponse,
    ResignResponse,
)
from actcd.proto.kv_pb2 import Event
from actcd.proto.rpc_pb2 import (
    DeleteRangeRequest,
    PutRequest,
    RequestOp,
    TxnRequest,
    WatchCreateRequest,
)
from actcd.services.concurrency.acquire import acquire
from actcd.services.concurrency.steps import (
    CancelWatch,
    Send,
    StepFailed,
    Watch,
    created_at,
    fail,
    first_create,
    next_response,
    prefix_of,
    read,
    session,
    session_key,
    transact,
)

if TYPE_CHECKING:
    from collections.abc import Generator, MutableSequence

    from google.protobuf.message import Message

    from actcd.proto.election_pb2 import CampaignRequest, LeaderRequest, ProclaimRequest, ResignRequest
    from actcd.proto.rpc_pb2 import TxnResponse
    from actcd.services.concurrency.steps import Step

NO_LEADER = "election: no leader"
NOT_LEADER = "election: not leader"
MISSING_LEADER = '"leader" field must be provided'


def campaign(
    request: CampaignRequest, winners: MutableSequence[int]
) -> Generator[Step, Message | None, CampaignResponse]:
    """Wait to become the leader.  A call that fails or is cancelled leaves no key behind."""
    lease = yield from session(request.lease)
    key = session_key(request.name, lease)
    won = yield from acquire(request.name, lease, request.value, winners, NOT_LEADER)
    leader = LeaderKey(name=request.name, key=key, rev=won.create_revision, lease=lease)
    return CampaignResponse(header=won.bid_header, leader=leader)


def proclaim(request: ProclaimRequest) -> Generator[Step, Message | None, ProclaimResponse]:
    """Set the leader's value, if it is still the leader."""
    if not request.HasField("leader"):
        raise fail(MISSING_LEADER)
    leader = LeaderKey()
    leader.CopyFrom(request.leader)
    leader.lease = yield from session(leader.lease)
    answer = yield from put_value(leader, request.value)
    return ProclaimResponse(header=answer.header)


def leader(request: LeaderRequest) -> Generator[Step, Message | None, LeaderResponse]:
    """Return the current leader."""
    found = yield from read(first_create(prefix_of(request.name)))
    if not found.kvs:
        raise fail(NO_LEADER)
    return LeaderResponse(header=found.header, kv=found.kvs[0])


def resign(request: ResignRequest) -> Generator[Step, Message | None, ResignResponse]:
    """Give up the leadership.  No effect if it was lost before."""
    if not request.HasField("leader"):
        raise fail(MISSING_LEADER)
    yield from session(request.leader.lease)
    answer = yield from transact(resignation(request.leader))
    return ResignResponse(header=answer.header)


def observe(request: LeaderRequest) -> Generator[Step, Message | None]:
    """Send the current leader, or the first one to come, and then each further leader and value, without end."""
    prefix = prefix_of(request.name)
    try:
        while True:
            found = yield from read(first_create(prefix))
            if found.kvs:
                present = LeaderResponse(header=found.header, kv=found.kvs[0])
            else:
                present = yield from first_put(prefix, found.header.revision)
            yield Send(present)
            yield Watch(WatchCreateRequest(key=present.kv.key, start_revision=present.header.revision + 1))
            leads = True
            while leads:
                response = yield from next_response()
                for event in response.events:
                    if event.type == Event.DELETE:
                        leads = False
                        break
                    yield Send(LeaderResponse(header=response.header, kv=event.kv))
            yield CancelWatch()
    except StepFailed:
        return  # as in etcd, the client has to call again


def first_put(prefix: bytes, revision: int) -> Generator[Step, Message | None, LeaderResponse]:
    """Wait for a key below *prefix*, where none existed at *revision*."""
    yield Watch(WatchCreateRequest(key=prefix, range_end=prefix_end(prefix), start_revision=revision))
    while True:
        response = yield from next_response()
        for event in response.events:
            if event.type == Event.PUT:
                yield CancelWatch()
                header = response.header
                # A response may contain several revisions.  Later ones must be observed, too.
                header.revision = event.kv.mod_revision
                return LeaderResponse(header=header, kv=event.kv)


def put_value(of: LeaderKey, value: bytes) -> Generator[Step, Message | None, TxnResponse]:
    """Set the value of the key *of*.  Fails if the key was deleted since, even if it was created again."""
    put = PutRequest(key=of.key, value=value, lease=of.lease)
    answer = yield from transact(TxnRequest(compare=[created_at(of.key, of.rev)], success=[RequestOp(request_put=put)]))
    if not answer.succeeded:
        raise fail(NOT_LEADER)
    return answer


def resignation(of: LeaderKey) -> TxnRequest:
    """Return the transaction that deletes the key *of*, unless it was deleted and created again since."""
    removal = RequestOp(request_delete_range=DeleteRangeRequest(key=of.key))
    return TxnRequest(compare=[created_at(of.key, of.rev)], success=[removal])
