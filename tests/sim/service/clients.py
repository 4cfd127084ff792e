"""Clients that never repeat a request, and the checks of their service.  All raise Failure."""

from __future__ import annotations

from functools import partial
from itertools import count
from math import inf

from actcd.net.rpc import OK, HttpRequest
from actcd.proto import rpc_pb2 as pb
from actcd.testing.history.revisions import Failure
from tests.sim.connections import Call, Stream
from tests.sim.pages import Responder

TTL_S = 5
SHORT_TTL_S = 2
DEADLINE_S = 30.0
REDIAL_S = 0.5
"""Pause of etcd's Go client after a stream of renewals has failed."""


def open_stream(run, member, method, received, closed):
    stream = Stream(run.cluster, member, method, "client", received, closed)
    stream.metadata = {"hasleader": ["true"]}
    return stream


class Requests:
    """Puts and linearizable reads.  Each must succeed within the bound, unless its member is sick at some time."""

    def __init__(self, run):
        self.count = 0
        self._run = run
        self._numbers = count()
        self._waiting = {}
        """The member and the start of each call that must succeed."""
        self._floor = 0

    def send_steadily(self, member, per_s, until_s=inf, reads_share=0.3):
        run = self._run
        if run.now_s < until_s:
            self._send(member, is_read=run.random.random() < reads_share)
            pause_s = run.random.uniform(0.5, 1.5) / per_s
            run.after(pause_s, lambda: self.send_steadily(member, per_s, until_s, reads_share))

    def check(self):
        run = self._run
        self._waiting = {number: call for number, call in self._waiting.items() if call[0] not in run.sick}
        for member, since_s in self._waiting.values():
            if run.now_s - since_s > run.bound_at(member):
                raise Failure(f"a call of {since_s:.3f} at {member.name} takes more than {run.bound_at(member):.2f} s")

    def _send(self, member, *, is_read):
        run, number, floor, since_s = self._run, next(self._numbers), self._floor, self._run.now_s

        def answered(status, message):
            self.check()
            if self._waiting.pop(number, None) and status is not OK and not run.may_fail(member, status, since_s):
                raise Failure(f"a call at {member.name} failed: {status.message}")
            if status is OK:
                revision = pb.CompactionResponse.FromString(message).header.revision
                if revision < floor:
                    raise Failure(f"{member.name} returned revision {revision} after {floor} was acknowledged")
                self._floor = max(self._floor, revision)
                self.count += 1

        request = pb.RangeRequest(key=b"a") if is_read else pb.PutRequest(key=b"a", value=b"%d" % number)
        method = "/etcdserverpb.KV/" + ("Range" if is_read else "Put")
        call = Call(run.cluster, member, method, "client", request.SerializeToString(), answered, DEADLINE_S)
        if number % 2:
            call.metadata = {"hasleader": ["true"]}
        if member not in run.sick:
            self._waiting[number] = member, run.now_s


class Holder:
    """Renews a lease like etcd's Go client, which moves to the next member only after an error."""

    def __init__(self, run, member, lease):
        self._run = run
        self._lease = lease
        self._answered_s = self._asked_s = run.now_s
        self._is_excused = False
        self._connect(member)

    def check(self):
        """The lease must live and be answered, unless its client has waited for a member that does not run."""
        run = self._run
        self._is_excused |= self._member in run.frozen
        if self._is_excused:
            return
        if run.cluster.leases.has_ended(self._lease):
            raise Failure(f"the renewed lease {self._lease} was lost")
        if self._member in run.sick:
            self._answered_s = run.now_s
        elif run.now_s - self._answered_s > TTL_S / 3 + REDIAL_S + run.bound_s:
            raise Failure(f"{self._member.name} has not renewed lease {self._lease} since {self._answered_s:.3f}")

    def _connect(self, member):
        run, self._member = self._run, member

        def renew():
            if self._member is member:
                self._asked_s = run.now_s
                stream.write(pb.LeaseKeepAliveRequest(ID=self._lease).SerializeToString())

        def received(message):
            if ttl_s := pb.LeaseKeepAliveResponse.FromString(message).TTL:
                run.cluster.leases.promised(self._lease, ttl_s, self._asked_s)
                self._answered_s = run.now_s
                run.after(TTL_S / 3, renew)

        def closed(status):
            if member not in run.sick or "primary" in status.message:
                raise Failure(f"{member.name} ended a stream of renewals: {status.message}")
            members = run.cluster.members
            run.after(REDIAL_S, lambda: self._connect(members[member.number % len(members)]))

        stream = open_stream(run, member, "/etcdserverpb.Lease/LeaseKeepAlive", received, closed)
        renew()


class DyingHolder:
    """Renews a lease often at one member, and dies at *until_s*.  The lease must end neither early nor late."""

    def __init__(self, run, member, lease, until_s):
        self._run = run
        self._lease = lease
        self._until_s = until_s
        self._stream = open_stream(run, member, "/etcdserverpb.Lease/LeaseKeepAlive", self._received, lambda _: None)
        self._renew()
        run.after(until_s - run.now_s, self._stream.leave)

    def check(self):
        run = self._run
        restarted_s = max(self._until_s, run.elected_s + 2.0)  # a new leader adds up to two election timeouts
        if run.now_s > restarted_s + SHORT_TTL_S + 1.0 + run.bound_s and not self.has_ended:
            raise Failure(f"lease {self._lease} still exists, although its holder died at {self._until_s:.3f}")

    @property
    def has_ended(self):
        return self._run.cluster.leases.has_ended(self._lease)

    def _renew(self):
        self._asked_s = self._run.now_s
        if self._asked_s < self._until_s:
            self._stream.write(pb.LeaseKeepAliveRequest(ID=self._lease).SerializeToString())

    def _received(self, message):
        if ttl_s := pb.LeaseKeepAliveResponse.FromString(message).TTL:
            self._run.cluster.leases.promised(self._lease, ttl_s, self._asked_s)
            self._until_s = max(self._until_s, self._run.now_s)
            self._run.after(0.2, self._renew)


class LateComers:
    """Clients that return from an outage and renew an ended lease, or ask for its time.  All must be answered soon."""

    def __init__(self, run, member, clients_count):
        self._run = run
        self._began_s = run.now_s
        self._waiting = set(range(10_000, 10_000 + clients_count))
        for lease in sorted(self._waiting):
            request = pb.LeaseKeepAliveRequest(ID=lease).SerializeToString()  # the same bytes for both methods
            if lease % 4:
                open_stream(run, member, "/etcdserverpb.Lease/LeaseKeepAlive", self._received, lambda _: None).write(
                    request
                )
            else:
                Call(
                    run.cluster,
                    member,
                    "/etcdserverpb.Lease/LeaseTimeToLive",
                    "client",
                    request,
                    lambda _status, message: self._received(message),
                )

    def check(self):
        if self._waiting and self._run.now_s - self._began_s > 2 * self._run.bound_s:
            raise Failure(f"{len(self._waiting)} requests about ended leases wait behind others")

    def _received(self, message):
        response = pb.LeaseKeepAliveResponse.FromString(message)
        if response.TTL <= 0:
            self._waiting.discard(response.ID)


def expect_readiness(run, members, *, is_ready):
    """Request /readyz of *members*, which must respond within half a second."""
    request, responses = HttpRequest("GET", "/readyz", "", {}, b"", "probe", secure=False, common_name=None), []
    for member in members:
        member.host.loop("Core").call(partial(member.engine.http, request, Responder(responses.append)))
    run.wait(0.5)
    if [response.status for response in responses] != [200 if is_ready else 503] * len(members):
        raise Failure(f"readiness should be {is_ready}, but the responses are {responses}")


class Watcher:
    """Watches one member.  A sick one that still runs must send events or end the stream; a healthy one, events."""

    def __init__(self, run, member):
        self._run = run
        self._member = member
        self._connect()

    def check(self):
        run = self._run
        silence_s_max = run.sick_silence_s if self._member in run.sick else 1.0 + run.bound_s
        if self._member in run.delayed:
            silence_s_max += min(run.delay_s, run.behind_s)
        if self._member not in run.frozen and run.now_s - self._heard_s > silence_s_max:
            raise Failure(f"a watcher of {self._member.name} has received nothing since {self._heard_s:.3f}")

    def _connect(self):
        self._hear()
        stream = open_stream(self._run, self._member, "/etcdserverpb.Watch/Watch", self._hear, self._closed)
        stream.write(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"a")).SerializeToString())

    def _hear(self, _message=b""):
        self._heard_s = self._run.now_s

    def _closed(self, status):
        if self._member not in self._run.sick and not self._run.may_be_behind(self._member):
            raise Failure(f"{self._member.name} ended a watch: {status.message}")
        self._hear()
        self._run.after(REDIAL_S, self._connect)
