"""The Lease service.

Grants and revocations go through raft.  Renewals and remaining times are handled by the primary lessor, through
LeaseActor.
"""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING

from google.protobuf.message import DecodeError

from actcd.core.apply.cost import LEASE_COST_BYTES
from actcd.core.auth.permissions import READ, WRITE
from actcd.core.errors import EtcdError, LeaseTtlTooLarge
from actcd.core.lease.lease_store import TTL_S_MAX
from actcd.core.steps import next_keys
from actcd.core.types import LeaseId
from actcd.core.wire import tags
from actcd.net.rpc import OK
from actcd.proto.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from actcd.services.decode import decode, decode_entry, reencode
from actcd.services.errors import status_of, undecodable_message
from actcd.services.interceptors.auth import admit, deny
from actcd.services.lease_lists import encode_keys, encode_leases

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.core.mvcc.index.sorted_keys import SortedKeys
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.net.rpc import Call, Status, Stream
    from actcd.services.server import EtcdServer, LeaseTimes


RENEWALS_WAITING_MAX = 1000
"""Requests of one keep-alive stream without a response so far, above which the stream is not read from."""

UNSENT_BYTES_MAX = 1 << 20
"""Unsent bytes of a keep-alive stream, above which the stream is not read from."""


class LeaseService:
    """Handles the unary calls of etcdserverpb.Lease for one listener."""

    def __init__(self, node: EtcdServer) -> None:
        self._node = node

    def grant(self, call: Call, payload: bytes) -> None:
        """Grant a lease.  With id 0, the server chooses the id."""
        writes = self._node.writes
        request = decode_entry(call, LeaseGrantRequest, tags.ENTRY_LEASE_GRANT, payload, check_grant)
        if request is None:
            return
        if request.ID == 0:
            request.ID = writes.make_lease_id()
        writes.propose_growing(call, tags.ENTRY_LEASE_GRANT, reencode(request), LEASE_COST_BYTES)

    def revoke(self, call: Call, payload: bytes) -> None:
        """Revoke a lease, and delete its keys."""
        request = decode_entry(call, LeaseRevokeRequest, tags.ENTRY_LEASE_REVOKE, payload)
        if request is not None:
            self._node.writes.propose(call, tags.ENTRY_LEASE_REVOKE, reencode(request))

    def time_to_live(self, call: Call, payload: bytes) -> None:
        """Return the remaining time of a lease and, with ``keys``, its keys."""
        request = decode(call, LeaseTimeToLiveRequest, payload)
        if request is None:
            return
        lease = LeaseId(request.ID)

        def with_times(times: LeaseTimes | EtcdError) -> None:
            if isinstance(times, EtcdError):
                call.fail(status_of(times))
                return
            header = self._node.header()  # before the keys are looked up: keys attached later have higher revisions
            answer = LeaseTimeToLiveResponse(ID=lease, TTL=-1)
            if times.remaining_s is None:
                call.reply(header + answer.SerializeToString())
                return
            answer.TTL, answer.grantedTTL = times.remaining_s, times.granted_s
            start = header + answer.SerializeToString()
            if request.keys:
                self._node.queries.lease_keys(lease, partial(self._reply_with_keys, call, start))
            else:
                call.reply(start)

        if self._node.leader:
            # The response of the primary must not be older than any write that this client knows of.
            self._node.reads.read(call, lambda _view: self._node.queries.lease_times(lease, with_times))
        else:
            # This waits for a primary, which has then applied all writes that were acknowledged before.
            self._node.queries.lease_times(lease, with_times)

    def _reply_with_keys(self, call: Call, start: bytes, keys: SortedKeys) -> None:
        def reply() -> None:
            self._node.reads.run(call, lambda _view: encode_keys(start, keys))

        admit(self._node, call, lambda rules, identity: _check_keys(rules, identity, keys, READ), reply)

    def leases(self, call: Call, payload: bytes) -> None:
        """List the leases by expiry time.  With auth, the user needs read permission for every leased key."""
        if decode(call, LeaseLeasesRequest, payload) is None:
            return
        node = self._node

        def with_identity(identity: AuthInfo) -> None:
            rules = node.auth
            if rules.is_root(identity):
                self._list(call)
            else:
                node.queries.leased_keys(lambda keys: self._list(call, _check_all(rules, identity, keys)))

        if node.auth.enabled:
            node.identify(call, with_identity, partial(deny, node, call, b""))
        else:
            self._list(call)

    def _list(self, call: Call, check: Iterable[None] = ()) -> None:
        """Reply with all leases.  The steps of *check* run first, and reject the call by raising an EtcdError."""

        def answer(header: bytes, expiries: dict[LeaseId, float], _view: View) -> Steps[bytes]:
            try:
                for _ in check:
                    yield
            except EtcdError as error:
                self._node.note_refusal(call, error)
                raise
            return (yield from encode_leases(header, expiries))

        def with_expiries(expiries: dict[LeaseId, float]) -> None:
            self._node.reads.run(call, partial(answer, self._node.header(), expiries))

        self._node.queries.list_leases(with_expiries)


def _check_all(rules: AuthRules, identity: AuthInfo, keys: Iterable[bytes]) -> Steps[None]:
    remaining = iter(keys)
    while some := next_keys(remaining):
        rules.check_keys(identity, some, READ)
        yield


def _check_keys(rules: AuthRules, identity: AuthInfo, keys: SortedKeys, access: int) -> None:
    rules.check_keys(identity, rules.decisive_keys(identity, keys.first_from, access), access)


def check_grant(request: LeaseGrantRequest) -> None:
    """Raise LeaseTtlTooLarge if the TTL is above etcd's limit."""
    if request.TTL > TTL_S_MAX:
        raise LeaseTtlTooLarge


class _Renewal:
    """A request of a keep-alive stream, with its response once there is one."""

    __slots__ = ("answer", "lease", "token")

    def __init__(self, lease: LeaseId) -> None:
        self.lease = lease
        self.answer: bytes | None = None
        self.token: int | None = None


class KeepAliveStream:
    """One LeaseKeepAlive call: one response for each request, in order.

    The response about an expired lease waits until the lease is revoked, and delays those after it.
    """

    def __init__(self, node: EtcdServer, stream: Stream) -> None:
        self._node = node
        self._stream = stream
        self._renewals: deque[_Renewal] = deque()
        self._paused = False
        self._half_closed = self._closed = False

    def on_message(self, message: bytes) -> None:
        """Renew one lease."""
        try:
            lease = LeaseId(LeaseKeepAliveRequest.FromString(message).ID)
        except DecodeError as error:
            self._stream.finish(undecodable_message(error))
            return
        if self._node.admission.is_measuring:
            self._node.admission.renewals.count(self._stream, len(message))
        renewal = _Renewal(lease)
        self._renewals.append(renewal)
        self._read_or_wait()
        if self._node.auth.enabled:
            self._node.identify(self._stream, lambda identity: self._renew_as(identity, renewal), self._refuse)
        else:
            self._renew(renewal)

    def _renew_as(self, identity: AuthInfo, renewal: _Renewal) -> None:
        """Renew a lease if the user can write its keys: a renewal prevents their deletion."""

        def with_keys(keys: SortedKeys) -> None:
            rules = self._node.auth
            try:
                rules.check_known(identity)
                _check_keys(rules, identity, keys, WRITE)
            except EtcdError as error:
                self._refuse(error)
            else:
                self._renew(renewal)

        self._node.queries.lease_keys(renewal.lease, with_keys)

    def _refuse(self, error: EtcdError) -> None:
        self._node.note_refusal(self._stream, error)
        self._stream.finish(status_of(error))

    def _renew(self, renewal: _Renewal) -> None:
        if self._closed:
            return
        # The header is created before the renewal, as in etcd, so its revision is not newer than the state that the
        # renewal saw.
        header = self._node.header()

        def answer(ttl_s: int | EtcdError) -> None:
            if isinstance(ttl_s, EtcdError):
                self._stream.finish(status_of(ttl_s))
                return
            renewal.answer = header + LeaseKeepAliveResponse(ID=renewal.lease, TTL=ttl_s).SerializeToString()
            self._send_answers()

        renewal.token = self._node.queries.renew_lease(renewal.lease, answer)

    def _send_answers(self) -> None:
        renewals = self._renewals
        while renewals and (answer := renewals[0].answer) is not None:
            renewals.popleft()
            self._stream.send(answer)
        self._read_or_wait()
        self._finish_when_done()

    def _read_or_wait(self) -> None:
        full = len(self._renewals) >= RENEWALS_WAITING_MAX or self._stream.unsent_bytes > UNSENT_BYTES_MAX
        if full and not self._paused:
            self._paused = True
            self._stream.pause_reading()
        elif self._paused and not full:
            self._paused = False
            self._stream.resume_reading()

    def on_half_close(self) -> None:
        """End the stream once all requests are answered."""
        self._half_closed = True
        self._finish_when_done()

    def on_drained(self) -> None:
        """Continue to read, if the stream was paused because of unsent responses."""
        self._read_or_wait()

    def on_closed(self, status: Status) -> None:  # noqa: ARG002 - the client has left in any case
        """Withdraw the waiting renewals, which would prolong the leases of a dead client."""
        self._closed = True
        if tokens := [each.token for each in self._renewals if each.token is not None and each.answer is None]:
            self._node.queries.withdraw_renewals(tokens)

    def _finish_when_done(self) -> None:
        if self._half_closed and not self._renewals:
            self._stream.finish(OK)
