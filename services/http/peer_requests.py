"""Encoders and decoders of requests from one member to the leader or another member.

They cover /members/promote/<id>, /members/hashkv, /leases and /leases/internal, for both sides, independent of the
transport.  Formats are etcd's, including the texts by which it distinguishes errors.
"""

from __future__ import annotations

import json
from http import HTTPStatus
from typing import TYPE_CHECKING

from google.protobuf.message import DecodeError

from actcd.core.alarms.corruption import PeerHash, PeerHashError
from actcd.core.apply.applier import encode_member
from actcd.core.errors import (
    Compacted,
    EtcdError,
    FutureRevision,
    LearnerNotReady,
    MemberNotFound,
    MemberNotLearner,
    RequestTimeout,
)
from actcd.core.membership.member import MalformedMember, member_from_fields
from actcd.core.mvcc.upkeep.hashing import HashKv
from actcd.core.secret import shown_beginning
from actcd.core.wire import tags
from actcd.core.wire.varint import field
from actcd.proto.lease_pb2 import LeaseInternalRequest, LeaseInternalResponse
from actcd.proto.rpc_pb2 import LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest
from actcd.services.server import LeaseTimes

if TYPE_CHECKING:
    from actcd.core.alarms.corruption import Answer
    from actcd.core.types import LeaseId

PROMOTE_PATH = "/members/promote/"
RENEW_PATH = "/leases"
TIMES_PATH = "/leases/internal"
MEMBERS_PATH = "/members"
CONFIRMED_MEMBERS_PATH = "/actcd/members"
"""Lists the members after a linearizable read. etcd does not have this path."""
RESTORED_HEADER = "x-actcd-restored"
"""Comes with the members from a member whose log begins with a restore."""
HASH_PATH = "/members/hashkv"

_NOT_FOUND = "membership: ID not found"
_NOT_LEARNER = "membership: can only promote a learner member"
"""etcd's texts between members, which differ from those for clients."""


def promote_refusal(error: EtcdError) -> tuple[HTTPStatus, str]:
    """Return the response to a rejected promotion."""
    match error:
        case MemberNotFound():
            return HTTPStatus.NOT_FOUND, _NOT_FOUND
        case MemberNotLearner():
            return HTTPStatus.PRECONDITION_FAILED, _NOT_LEARNER
        case LearnerNotReady():
            return HTTPStatus.PRECONDITION_FAILED, error.text
        case _:
            return HTTPStatus.INTERNAL_SERVER_ERROR, error.text


def promote_outcome(status: int, body: bytes) -> list[bytes] | EtcdError | None:
    """Decode the leader's response to a promotion: the members, as in MemberListResponse, or an error.

    None means that a retry may succeed.
    """
    text = body.decode(errors="replace")
    if status == HTTPStatus.OK:
        try:
            members = [member_from_fields(fields) for fields in json.loads(body)]
        except ValueError, TypeError, AttributeError, MalformedMember, RecursionError:
            return None
        return [
            field(tags.MEMBER_LIST_RESPONSE_MEMBERS, encode_member(member))
            for member in sorted(members, key=lambda each: each.id)
        ]
    if status == HTTPStatus.NOT_FOUND and _NOT_FOUND in text:
        return MemberNotFound()
    if status == HTTPStatus.PRECONDITION_FAILED and _NOT_LEARNER in text:
        return MemberNotLearner()
    if status == HTTPStatus.PRECONDITION_FAILED and LearnerNotReady.text in text:
        return LearnerNotReady()
    if status == HTTPStatus.REQUEST_TIMEOUT:
        return RequestTimeout()
    return None


def encode_renew_request(lease: LeaseId) -> bytes:
    return LeaseKeepAliveRequest(ID=lease).SerializeToString()


def decode_renew_response(status: int, body: bytes) -> int | None:
    """Return the new time to live in seconds, 0 if there is no such lease; None means that a retry may succeed."""
    if status == HTTPStatus.NOT_FOUND:
        return 0
    if status != HTTPStatus.OK:
        return None
    try:
        return LeaseKeepAliveResponse.FromString(body).TTL
    except DecodeError:
        return None


def encode_ttl_request(lease: LeaseId) -> bytes:
    asked = LeaseTimeToLiveRequest(ID=lease)
    return LeaseInternalRequest(LeaseTimeToLiveRequest=asked).SerializeToString()


def decode_ttl_response(status: int, body: bytes) -> LeaseTimes | None:
    """Return the remaining time of a lease; None means that a retry may succeed."""
    if status == HTTPStatus.NOT_FOUND:
        return LeaseTimes(None, 0)
    if status != HTTPStatus.OK:
        return None
    try:
        times = LeaseInternalResponse.FromString(body).LeaseTimeToLiveResponse
    except DecodeError:
        return None
    return LeaseTimes(max(0, times.TTL), times.grantedTTL)  # in etcd it becomes negative until the lease is revoked


def encode_hash_request(revision: int) -> bytes:
    """Encode the request for a hash of the keys at *revision*."""
    return json.dumps({"revision": revision}).encode()


def decode_hash_response(status: int, body: bytes, revision: int, *, is_latest: bool = False) -> Answer:
    """Decode a member's hash at *revision*.  etcd 3.5 omits that, which is an error if it *is_latest*."""
    text = shown_beginning(body, 200).decode(errors="replace").strip()
    if status == HTTPStatus.BAD_REQUEST and Compacted.text.removeprefix("etcdserver: ") in text:
        return PeerHashError("the revision is compacted there", for_good=True)
    if status == HTTPStatus.BAD_REQUEST and FutureRevision.text.removeprefix("etcdserver: ") in text:
        return PeerHashError("it has not reached the revision yet", for_good=False)
    if status != HTTPStatus.OK:
        return PeerHashError(f"its response is {status} {text}", for_good=False)
    try:
        fields = json.loads(body)
        made, at = fields.get("hash", 0), fields.get("hash_revision", 0 if is_latest else revision)
        compact_revision, current = fields.get("compact_revision", 0), fields.get("header", {}).get("revision", 0)
    except ValueError, AttributeError, RecursionError:
        made = at = compact_revision = current = None
    if not all(type(number) is int for number in (made, at, compact_revision, current)):
        return PeerHashError(f"its response is not a hash: {text}", for_good=False)
    if at != revision:
        return PeerHashError(f"its hash is for revision {at}", for_good=True)
    return PeerHash(HashKv(made, at, compact_revision), current, fields.get("is_copy") is True)


def decode_revision(body: bytes) -> int:
    """Return the member's current revision in its response with any hash; 0 if it has none."""
    try:
        revision = json.loads(body)["header"]["revision"]
    except ValueError, LookupError, TypeError, RecursionError:
        return 0
    return revision if type(revision) is int and revision > 0 else 0
