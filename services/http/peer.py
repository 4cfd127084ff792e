"""The HTTP pages of a peer listener, apart from raft's: requests of other members and tools.

Formats are etcd's: ids are JSON numbers, and empty optional fields are left out.
"""

from __future__ import annotations

import json
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Protocol

from google.protobuf.message import DecodeError

from actcd.core.errors import ClusterIdMismatch, EtcdError
from actcd.core.lease.deferral import Deferral, decode_deferral
from actcd.core.membership.member import go_json
from actcd.core.types import LeaseId, MemberId
from actcd.core.wire.varint import field
from actcd.net.rafthttp.headers import PIPELINING
from actcd.proto.lease_pb2 import LeaseInternalRequest
from actcd.proto.rpc_pb2 import LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveResponse
from actcd.services.http.peer_requests import (
    CONFIRMED_MEMBERS_PATH,
    HASH_PATH,
    MEMBERS_PATH,
    PROMOTE_PATH,
    RENEW_PATH,
    RESTORED_HEADER,
    TIMES_PATH,
    promote_refusal,
)
from actcd.services.http.status import JSON, NO_SNIFF, PLAIN, version_body
from actcd.services.lease_lists import encode_keys

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.alarms.corruption import PeerHash
    from actcd.core.mvcc.index.sorted_keys import SortedKeys
    from actcd.core.steps import Steps
    from actcd.net.rpc import HttpRequest, HttpResponder
    from actcd.services.server import LeaseTimes

    Page = Callable[[HttpRequest, HttpResponder], None]

ID_DIGITS_MAX = 20
"""Most digits of a 64-bit number.  For thousands of digits int() raises an error of its own."""

PROTOBUF = ("content-type", "application/protobuf")
PIPELINED = (PIPELINING, "true")

TIMES_TAG = b"\x0a"
"""The only field of LeaseInternalResponse."""


class PeerNode(Protocol):
    """The member, as its pages see it.  Each callback *then* is called later, on the listener's event loop."""

    @property
    def cluster_id(self) -> int:
        """The cluster's id."""

    @property
    def server_version(self) -> str:
        """The etcd release that this member reports."""

    @property
    def cluster_version(self) -> str:
        """The cluster version; empty before the members have agreed on one."""

    @property
    def storage_version(self) -> str:
        """The layout version of this member's store."""

    @property
    def is_downgrading(self) -> bool:
        """Whether a downgrade of the cluster is in progress."""

    @property
    def is_restored(self) -> bool:
        """Whether this member's log begins with a restore."""

    def members_json(self, then: Callable[[bytes], None]) -> None:
        """Call *then* with the members as JSON."""

    def catch_up(self, then: Callable[[], None]) -> None:
        """Call *then* when this member has applied all that is committed now, as for a linearizable read."""

    def promote(self, member: MemberId, then: Callable[[EtcdError | None], None]) -> None:
        """Promote the learner *member* to a voter; only the leader can."""

    def renew(
        self, lease: LeaseId, deferral: Deferral | None, then: Callable[[int | Deferral | EtcdError], None]
    ) -> None:
        """Renew *lease*, if this member is primary.  Call *then* with its time to live, 0 if it does not exist."""

    def lease_times(
        self, lease: LeaseId, deferral: Deferral | None, then: Callable[[LeaseTimes | Deferral | EtcdError], None]
    ) -> None:
        """Call *then* with the remaining time of *lease*, if this member is primary."""

    def lease_keys(self, lease: LeaseId, then: Callable[[SortedKeys], None]) -> None:
        """Call *then* with a copy of the keys of *lease*."""

    def run(self, steps: Steps[bytes], then: Callable[[bytes], None]) -> None:
        """Run *steps* by the scheduler, and call *then* with their result."""

    def hash_kv(self, revision: int, then: Callable[[PeerHash | EtcdError], None]) -> None:
        """Hash the keys at *revision* (0: the current one).  Call *then* with the result."""


class PeerHandler:
    """Serves HTTP requests on one peer listener."""

    def __init__(self, node: PeerNode) -> None:
        self._node = node
        self._cluster_id = ("x-etcd-cluster-id", f"{node.cluster_id:x}")
        self._pages: dict[str, tuple[str, Page]] = {
            "/version": ("GET", self._version),
            MEMBERS_PATH: ("GET", self._members),
            CONFIRMED_MEMBERS_PATH: ("GET", self._confirmed_members),
            HASH_PATH: ("GET", self._hash_kv),
            "/downgrade/enabled": ("GET", self._downgrade_enabled),
            RENEW_PATH: ("POST", self._renew),
            TIMES_PATH: ("POST", self._lease_times),
        }

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        """Handle one request (an HttpHandler)."""
        promote: tuple[str, Page] | None = ("POST", self._promote) if request.path.startswith(PROMOTE_PATH) else None
        found = promote or self._pages.get(request.path)
        if found is None:
            responder.reply(404, [PLAIN, NO_SNIFF], b"404 page not found\n")
            return
        method, page = found
        if request.method == method:
            page(request, responder)
        else:
            responder.reply(405, [("allow", method), PLAIN, NO_SNIFF], b"Method Not Allowed\n")

    def _version(self, _request: HttpRequest, responder: HttpResponder) -> None:
        responder.reply(200, [JSON], version_body(self._node))

    def _members(self, _request: HttpRequest, responder: HttpResponder) -> None:
        restored = [(RESTORED_HEADER, "true")] if self._node.is_restored else []
        self._node.members_json(lambda body: responder.reply(200, [JSON, self._cluster_id, *restored], body))

    def _confirmed_members(self, request: HttpRequest, responder: HttpResponder) -> None:
        self._node.catch_up(partial(self._members, request, responder))

    def _downgrade_enabled(self, _request: HttpRequest, responder: HttpResponder) -> None:
        enabled = b"true" if self._node.is_downgrading else b"false"
        responder.reply(200, [PLAIN, self._cluster_id], enabled)

    def _promote(self, request: HttpRequest, responder: HttpResponder) -> None:
        text = request.path.removeprefix(PROMOTE_PATH)
        if not (text.isascii() and text.isdigit() and len(text) <= ID_DIGITS_MAX) or int(text) >> 64:
            self._refuse(responder, HTTPStatus.NOT_FOUND, f"member {text} not found in cluster")
            return

        def with_outcome(error: EtcdError | None) -> None:
            if error is None:
                self._members(request, responder)
            else:
                self._refuse(responder, *promote_refusal(error))

        self._node.promote(MemberId(int(text)), with_outcome)

    def _renew(self, request: HttpRequest, responder: HttpResponder) -> None:
        try:
            lease = LeaseId(LeaseKeepAliveRequest.FromString(request.body).ID)
        except DecodeError:
            self._refuse(responder, HTTPStatus.BAD_REQUEST, "error unmarshalling request")
            return

        def with_ttl(ttl_s: int | Deferral | EtcdError) -> None:
            if isinstance(ttl_s, Deferral | EtcdError):
                self._put_off(responder, ttl_s)
            elif not ttl_s:
                self._refuse(responder, HTTPStatus.NOT_FOUND, "lease not found")
            else:
                answer = LeaseKeepAliveResponse(ID=lease, TTL=ttl_s)
                responder.reply(200, [PROTOBUF, PIPELINED], answer.SerializeToString())

        self._node.renew(lease, decode_deferral(request.query), with_ttl)

    def _lease_times(self, request: HttpRequest, responder: HttpResponder) -> None:
        try:
            asked = LeaseInternalRequest.FromString(request.body).LeaseTimeToLiveRequest
        except DecodeError:
            self._refuse(responder, HTTPStatus.BAD_REQUEST, "error unmarshalling request")
            return
        lease, want_keys = LeaseId(asked.ID), asked.keys

        def reply(times: LeaseTimes, encoded_keys: bytes) -> None:
            found = LeaseTimeToLiveResponse(ID=lease, TTL=times.remaining_s, grantedTTL=times.granted_s)
            found.header.SetInParent()  # etcd as a client sets fields of this header, and panics if it is missing
            responder.reply(200, [PROTOBUF, PIPELINED], field(TIMES_TAG, found.SerializeToString() + encoded_keys))

        def with_keys(times: LeaseTimes, keys: SortedKeys) -> None:
            self._node.run(encode_keys(b"", keys), partial(reply, times))

        def with_times(times: LeaseTimes | Deferral | EtcdError) -> None:
            if isinstance(times, Deferral | EtcdError):
                self._put_off(responder, times)
            elif times.remaining_s is None:
                self._refuse(responder, HTTPStatus.NOT_FOUND, "lease not found")
            elif want_keys:
                self._node.lease_keys(lease, partial(with_keys, times))
            else:
                reply(times, b"")

        self._node.lease_times(lease, decode_deferral(request.query), with_times)

    def _put_off(self, responder: HttpResponder, reason: Deferral | EtcdError) -> None:
        """Respond to a request about a lease that its sender has to repeat."""
        if isinstance(reason, Deferral):
            responder.reply(HTTPStatus.ACCEPTED, [PLAIN, PIPELINED], reason.encode().encode())
        else:
            self._refuse(responder, HTTPStatus.BAD_REQUEST, reason.text)

    def _hash_kv(self, request: HttpRequest, responder: HttpResponder) -> None:
        if request.headers.get("x-etcd-cluster-id", self._cluster_id[1]) != self._cluster_id[1]:
            self._refuse(responder, HTTPStatus.PRECONDITION_FAILED, ClusterIdMismatch.text.removeprefix("etcdserver: "))
            return
        try:
            revision = json.loads(request.body).get("revision", 0)
        except ValueError, AttributeError, RecursionError:
            revision = None
        if not isinstance(revision, int) or not -(1 << 63) <= revision < 1 << 63:
            self._refuse(responder, HTTPStatus.BAD_REQUEST, "error unmarshalling request")
            return

        def with_hash(outcome: PeerHash | EtcdError) -> None:
            if isinstance(outcome, EtcdError):
                self._refuse(responder, HTTPStatus.BAD_REQUEST, outcome.text.removeprefix("etcdserver: "))
                return
            found, current, is_copy = outcome
            fields = {
                "header": {"revision": current},
                "hash": found.hash,
                "compact_revision": found.compact_revision,
                "hash_revision": found.revision,
                "is_copy": is_copy,  # etcd ignores it
            }
            body = go_json({name: value for name, value in fields.items() if value})
            responder.reply(200, [JSON, self._cluster_id], body)

        self._node.hash_kv(revision, with_hash)

    def _refuse(self, responder: HttpResponder, status: HTTPStatus, text: str) -> None:
        responder.reply(status, [PLAIN, NO_SNIFF, PIPELINED, self._cluster_id], text.encode() + b"\n")
