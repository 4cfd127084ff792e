"""A client that grants and revokes one lease id again and again, and asks any member about it after each step.

Once a revocation has returned, no response may have a TTL.  Once a grant has returned, responses must describe the new
lease, which must not end early.  After a write with an unknown outcome, the client takes another id.
"""

from __future__ import annotations

from random import Random

from actcd.core.raft.role import Role
from actcd.net.rpc import OK, Code, Status
from actcd.proto import rpc_pb2 as pb
from actcd.testing.history.revisions import Failure
from tests.sim.connections import Call, Stream

SERVICE = "/etcdserverpb.Lease/"
USER = "operator"
TTLS_S = (2, 3)
PATIENCE_S = 3.0
RETRY_S = 0.2
AROUND_EXPIRY_S = (-0.5, 0.8)
"""Leases that are kept are revoked at about the time at which the leader ends them."""


class LeaseReuser:
    def __init__(self, cluster, first_lease, writes_at):
        """It sends grants and revocations to the members *writes_at*."""
        self._cluster = cluster
        self._schedule = cluster.schedule
        self._random = Random(f"reuser {first_lease} {cluster.seed}")
        self._writes_at = writes_at
        self._lease = first_lease
        self._ttl_s = 0
        """The TTL of the current lease; 0 after its revocation."""
        self._promised_until_s = 0.0
        self._is_stopped = False
        self._grant()

    def stop(self):
        self._is_stopped = True

    def _grant(self):
        ttl_s = self._random.choice(TTLS_S)
        asked_s = self._schedule.now_s

        def answered(status, _message):
            if status is not OK:
                self._take_another_id()
                return
            self._ttl_s = ttl_s
            self._promised_until_s = asked_s + ttl_s / max(self._cluster.settings.clock_rates)
            kept_s = self._random.choice((0.0, ttl_s + self._random.uniform(*AROUND_EXPIRY_S)))
            self._ask(lambda: self._schedule.after(kept_s, self._revoke))

        self._call(self._writes_at, "LeaseGrant", pb.LeaseGrantRequest(ID=self._lease, TTL=ttl_s), answered)

    def _revoke(self):
        def answered(status, _message):
            if status.code is Code.NOT_FOUND:
                self._check(0)
            elif status is not OK:
                self._take_another_id()
                return
            self._ttl_s = 0
            self._promised_until_s = 0.0
            if self._random.choice((True, False)):
                self._ask(self._grant)
            else:
                self._grant()  # a question would wait until the leader has applied the revocation

        self._call(self._writes_at, "LeaseRevoke", pb.LeaseRevokeRequest(ID=self._lease), answered)

    def _take_another_id(self):
        self._lease += 1
        self._schedule.after(RETRY_S, self._grant)

    def _check(self, ttl_s):
        """Check the granted TTL in a response, which is 0 if the lease was not found."""
        if ttl_s and not self._ttl_s:
            raise Failure(f"lease {self._lease:x} has a TTL after its revocation has returned")
        if ttl_s and ttl_s != self._ttl_s:
            raise Failure(f"lease {self._lease:x} has the TTL of an earlier lease with its id")
        if not ttl_s and self._schedule.now_s < self._promised_until_s:
            raise Failure(f"lease {self._lease:x} is gone, but was granted until {self._promised_until_s:.3f}")

    def _ask(self, then):
        # A deposed leader renews from its own state for a moment (docs/internals/raft-deviations.md).
        if self._random.choice((True, False)) and not self._has_deposed_leader():
            self._renew(then)
        else:
            self._ask_time(then)

    def _has_deposed_leader(self):
        latest_term = max(self._cluster.checks.raft.leaders)
        nodes = [member.raft for member in self._cluster.members if member.running]
        return any(node.role is Role.LEADER and node.term < latest_term for node in nodes)

    def _ask_time(self, then):
        def answered(status, message):
            if status is OK:
                self._check(pb.LeaseTimeToLiveResponse.FromString(message).grantedTTL)
            then()

        self._call(self._cluster.members, "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=self._lease), answered)

    def _renew(self, then):
        is_over = False

        def end(message=None):
            nonlocal is_over
            if is_over:
                return
            is_over = True
            stream.leave()
            if message is not None:
                self._check(pb.LeaseKeepAliveResponse.FromString(message).TTL)
            then()

        member = self._random.choice(self._cluster.members)
        self._schedule.note("", f"{member.name}? LeaseKeepAlive {self._lease:x}")
        stream = Stream(self._cluster, member, SERVICE + "LeaseKeepAlive", USER, end, lambda _status: end())
        stream.write(pb.LeaseKeepAliveRequest(ID=self._lease).SerializeToString())
        self._schedule.after(PATIENCE_S, end)

    def _call(self, members, method, request, answered):
        if not self._is_stopped:
            member = self._random.choice(members)
            self._schedule.note("", f"{member.name}? {method} {self._lease:x}")
            call = Call(self._cluster, member, SERVICE + method, USER, request.SerializeToString(), answered)
            self._schedule.after(PATIENCE_S, lambda: call.expire(Status(Code.DEADLINE_EXCEEDED, "")))
