"""Leasing proxies own keys: despite delays, losses, late repeats and pauses, no read is stale.

A single member applies every request at one moment of virtual time, so the value of a key at any time is known exactly.
A read is correct if its response was true at some moment between the request and the response.
"""

from __future__ import annotations

import heapq
from functools import partial
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any

import pytest
import structlog

from actcd.core.errors import EtcdError
from actcd.core.mvcc.watch.event import EventType
from actcd.core.types import Term
from actcd.net.rpc import Code, Status
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.rpc_pb2 import (
    DeleteRangeRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
    WatchRequest,
    WatchResponse,
)
from actcd.proxy.grpcproxy.leasing import kv as leasing_module
from actcd.proxy.grpcproxy.leasing.keys import LeaseKey
from actcd.proxy.grpcproxy.leasing.kv import LeasingKv
from actcd.proxy.grpcproxy.methods import DELETE_RANGE, PUT, RANGE, REVOKE, TXN, WATCH
from actcd.services.errors import status_of
from tests.support.entries import Log, make_applier
from tests.support.fakes import FakeCall
from tests.support.samples import sampled

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.proxy.grpcproxy.leasing.session import Receiver

PREFIX = b"lk/"
KEYS = (b"a", b"b", b"c")
LOST = Status(Code.UNAVAILABLE, "connection lost")
RUN_S = 200.0


class World:
    """Virtual time and scheduled events."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.now_s = 0.0
        self._order = count()
        self._due: list[tuple[float, int, Callable[[], None]]] = []

    def later(self, delay_s: float, then: Callable[[], None]) -> None:
        """Call *then* after *delay_s* seconds."""
        heapq.heappush(self._due, (self.now_s + delay_s, next(self._order), then))

    def run(self, until_s: float) -> None:
        """Advance the time, and run the timers that are due."""
        while self._due and self._due[0][0] <= until_s:
            self.now_s, _, then = heapq.heappop(self._due)
            then()
        self.now_s = until_s


class FakeMember:
    """A cluster with a single member, which applies requests immediately and loses nothing."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.applier = make_applier()
        self.log = Log()
        self.history: dict[bytes, list[tuple[float, bytes | None]]] = {key: [(0.0, None)] for key in KEYS}
        self.at_revision: dict[tuple[bytes, int], bytes | None] = {}
        self.watches: list[tuple[Carrier, int, WatchRequest]] = []
        self.events: list[tuple[int, Event]] = []
        self.ends_s: dict[int, float] = {}
        self._lease_ids = count(1)

    def answer(self, path: str, body: bytes) -> bytes | Status:
        """Execute one request."""
        match path:
            case "/etcdserverpb.KV/Txn":
                return self.apply(txn=TxnRequest.FromString(body))
            case "/etcdserverpb.KV/Range":
                return self.apply(txn=TxnRequest(success=[RequestOp(request_range=RangeRequest.FromString(body))]))
            case "/etcdserverpb.Lease/LeaseGrant":
                request = LeaseGrantRequest.FromString(body)
                request.ID = next(self._lease_ids)
                self.ends_s[request.ID] = self.world.now_s + request.TTL
                return self.apply(lease_grant=request)
            case "/etcdserverpb.Lease/LeaseRevoke":
                revoke = LeaseRevokeRequest.FromString(body)
                self.ends_s.pop(revoke.ID, None)
                return self.apply(lease_revoke=revoke)
        raise AssertionError(path)

    def apply(self, **fields: Any) -> bytes | Status:
        """Apply one entry and send its events to the watches."""
        entry, _ = self.log.request(**fields)
        self.applier.apply([entry], Term(1))
        self.applier.store.flush()
        [(_, outcome)] = self.applier.take_effects().outcomes
        for revised in self.applier.take_changes():
            revision = revised.revision
            for change in revised.events:
                kv = KeyValue.FromString(change.kv)
                deleted = change.type is not EventType.PUT
                if kv.key in self.history:
                    self.history[kv.key].append((self.world.now_s, None if deleted else kv.value))
                    self.at_revision[kv.key, revision] = None if deleted else kv.value
                event = Event(type=Event.DELETE if deleted else Event.PUT, kv=kv)
                self.events.append((revision, event))
                for carrier, number, request in self.watches:
                    carrier.tell_of(number, request, [event])
        return status_of(outcome) if isinstance(outcome, EtcdError) else outcome

    def expire(self) -> None:
        """Revoke expired leases, once per second."""
        for lease in [lease for lease, end_s in self.ends_s.items() if end_s <= self.world.now_s]:
            self.answer(REVOKE, LeaseRevokeRequest(ID=lease).SerializeToString())
        self.world.later(1.0, self.expire)

    def held_at(self, key: bytes, revision: int) -> bytes | None:
        """Return the value of *key* at *revision*."""
        changes = [each for changed, each in self.at_revision if changed == key and each <= revision]
        return self.at_revision[key, max(changes)] if changes else None

    def held(self, key: bytes, from_s: float, to_s: float) -> set[bytes | None]:
        """Return all values of *key* during that time."""
        values = self.history[key]
        last_before = max(place for place, (at_s, _) in enumerate(values) if at_s <= from_s)
        return {value for at_s, value in values[last_before:] if at_s <= to_s}


class Carrier:
    """A proxy's connection to the member: slow, and sometimes lossy."""

    endpoint_count = 1

    def __init__(self, world: World, member: FakeMember, faults: float) -> None:
        self.world = world
        self.member = member
        self.faults = faults
        self.paused_until_s = 0.0
        self._stream_numbers = count(1)
        self._streams: dict[int, Receiver] = {}
        self._arrives_s: dict[int, float] = {}

    def now_s(self) -> float:
        return self.world.now_s

    def pass_on(self, call: Any, body: bytes, then: Callable[[bytes | Status], None]) -> None:
        path = call.method
        if path == PUT:
            operation = RequestOp(request_put=PutRequest.FromString(body))
            path, body = TXN, TxnRequest(success=[operation]).SerializeToString()
        elif path == DELETE_RANGE:
            operation = RequestOp(request_delete_range=DeleteRangeRequest.FromString(body))
            path, body = TXN, TxnRequest(success=[operation]).SerializeToString()
        self.ask(path, body, (), None, then)

    def ask(
        self, path: str, body: bytes, _metadata: Any, timeout_s: float | None, then: Callable[[bytes | Status], None]
    ) -> None:
        random = self.world.random
        unsettled = [then]

        def end(outcome: bytes | Status) -> None:
            if unsettled:
                self.deliver(lambda: unsettled.pop()(outcome) if unsettled else None)

        def arrive() -> None:
            outcome = self.member.answer(path, body)
            if path == RANGE and isinstance(outcome, bytes):
                outcome = range_in(outcome)
            if random.random() >= self.faults:
                self.world.later(random.uniform(0.001, 0.05), lambda: end(outcome))

        delay_s = random.uniform(0.001, 0.05)
        if random.random() < self.faults:
            delay_s = random.choice([3.0, 8.0, 20.0])  # the request may be executed long after the proxy has given up
        self.world.later(delay_s, arrive)
        self.world.later(min(timeout_s or 5.0, 5.0), lambda: end(LOST))

    def deliver(self, then: Callable[[], None]) -> None:
        """Deliver something to the proxy, as soon as it is not paused."""
        if self.paused_until_s > self.world.now_s:
            self.world.later(self.paused_until_s - self.world.now_s, then)
        else:
            then()

    def open(self, path: str, receiver: Receiver) -> int:
        number = next(self._stream_numbers)
        self._streams[number] = receiver
        self._arrives_s[number] = 0.0
        self.in_order(number, receiver.opened)
        if path == WATCH and self.faults:
            self.world.later(self.world.random.uniform(5.0, 120.0), lambda: self.break_off(number))
        return number

    def in_order(self, number: int, then: Callable[[], None]) -> None:
        """Deliver a message of a stream after all earlier ones."""
        at_s = max(self._arrives_s[number], self.world.now_s + self.world.random.uniform(0.001, 0.3))
        self._arrives_s[number] = at_s
        self.world.later(at_s - self.world.now_s, lambda: self.deliver(then) if number in self._streams else None)

    def break_off(self, number: int) -> None:
        """Break a stream."""
        self.member.watches = [each for each in self.member.watches if each[:2] != (self, number)]
        receiver = self._streams.pop(number, None)
        if receiver is not None:
            self.deliver(lambda: receiver.finish(LOST))

    def send_on(self, number: int, body: bytes) -> None:
        if number not in self._streams:
            return
        request = WatchRequest.FromString(body)
        if request.HasField("create_request") and request.create_request.key:
            self.member.watches.append((self, number, request))
            start = request.create_request.start_revision
            self.tell_of(number, request, [event for revision, event in self.member.events if revision >= start])
            return
        lease = LeaseKeepAliveRequest.FromString(body).ID
        self.world.later(self.world.random.uniform(0.001, 0.3), lambda: self._renew(number, lease))

    def _renew(self, number: int, lease: int) -> None:
        ttl_s = 60 if lease in self.member.ends_s else 0
        if ttl_s:
            self.member.ends_s[lease] = self.world.now_s + ttl_s
        answer = LeaseKeepAliveResponse(ID=lease, TTL=ttl_s).SerializeToString()
        if self.world.random.random() >= self.faults and number in self._streams:
            receiver = self._streams[number]
            self.in_order(number, lambda: receiver.send(answer))

    def close(self, number: int) -> None:
        self._streams.pop(number, None)
        self.member.watches = [each for each in self.member.watches if each[:2] != (self, number)]

    def tell_of(self, number: int, request: WatchRequest, events: list[Event]) -> None:
        """Send the events that match a watch."""
        create = request.create_request
        seen = [event for event in events if create.key <= event.kv.key < create.range_end]
        if seen and number in self._streams:
            receiver = self._streams[number]
            message = WatchResponse(events=seen).SerializeToString()
            self.in_order(number, lambda: receiver.send(message))


def range_in(answer: bytes) -> bytes:
    """Return the range in the response to a transaction."""
    outer = TxnResponse.FromString(answer)
    found = outer.responses[0].response_range
    found.header.CopyFrom(outer.header)
    return found.SerializeToString()


class AskedCall(FakeCall):
    """A call of a method, with its end."""

    deadline_s: float | None = None

    def __init__(self, method: str) -> None:
        super().__init__()
        self.method = method


class Run:
    """Clients of several proxies, and the values that they read."""

    def __init__(self, seed: int, faults: float, proxies: int = 3) -> None:
        self.world = World(seed)
        self.member = FakeMember(self.world)
        self.carriers = [Carrier(self.world, self.member, faults) for _ in range(proxies)]
        self.proxies = [
            LeasingKv(carrier, PREFIX, b"", structlog.stdlib.BoundLogger(None, [structlog.testing.LogCapture()], {}))
            for carrier in self.carriers
        ]
        self.reads = self.answered = self.written = 0
        self.stale: list[str] = []
        self._values = count(1)
        self.world.later(1.0, self.member.expire)
        for number in range(proxies):
            self._tick(number)
            for _ in range(3):
                self.world.later(self.world.random.uniform(0.0, 1.0), partial(self._act, number))
        if faults:
            self.world.later(60.0, self._pause)

    def _tick(self, number: int) -> None:
        self.carriers[number].deliver(self.proxies[number].tick)
        self.world.later(0.1, lambda: self._tick(number))

    def _pause(self) -> None:
        """Pause a proxy, either briefly or for longer than its lease lasts."""
        carrier = self.world.random.choice(self.carriers)
        carrier.paused_until_s = self.world.now_s + self.world.random.choice([2.0, 30.0, 80.0])
        self.world.later(90.0, self._pause)

    def _act(self, number: int) -> None:
        """Let one client send a request, and the next one after its response."""
        random = self.world.random
        carrier = self.carriers[number]

        def again() -> None:
            self.world.later(random.uniform(0.01, 1.0), lambda: self._act(number))

        if carrier.paused_until_s > self.world.now_s:
            again()
            return
        key, began_s, kind = random.choice(KEYS), self.world.now_s, random.random()
        if kind < 0.7:
            call = AskedCall(RANGE)
            body = RangeRequest(key=key).SerializeToString()

            def take(outcome: bytes | Status) -> None:
                self.reads += 1
                if isinstance(outcome, bytes):
                    self.answered += 1
                    answer = RangeResponse.FromString(outcome)
                    value = answer.kvs[0].value if answer.kvs else None
                    if value != self.member.held_at(key, answer.header.revision):
                        self.stale.append(f"{key!r}: {value!r} in an answer at revision {answer.header.revision}")
                    possible = self.member.held(key, began_s, self.world.now_s)
                    if value not in possible:
                        self.stale.append(
                            f"{key!r} at {began_s:.3f}..{self.world.now_s:.3f}: {value!r}, not {possible}"
                        )
                again()

            self.proxies[number].pass_on(call, body, take)
            return
        value = b"%d" % next(self._values)
        if kind < 0.9:
            call, body = AskedCall(PUT), PutRequest(key=key, value=value).SerializeToString()
        elif kind < 0.95:
            call, body = AskedCall(DELETE_RANGE), DeleteRangeRequest(key=b"a", range_end=b"c").SerializeToString()
        else:
            inner = [RequestOp(request_put=PutRequest(key=each, value=value)) for each in KEYS[:2]]
            nested = TxnRequest(failure=[RequestOp(request_txn=TxnRequest(success=inner))], success=inner)
            call, body = AskedCall(TXN), nested.SerializeToString()

        def end(outcome: bytes | Status) -> None:
            if isinstance(outcome, bytes):
                self.written += 1
                put = call.method == PUT
                if put and value not in self.member.held(key, began_s, self.world.now_s):
                    self.stale.append(f"a put of {value!r} was answered and not carried out")
            again()

        self.proxies[number].pass_on(call, body, end)


@pytest.mark.parametrize("seed", sampled(range(6), 0, 1))
def test_no_read_is_stale(seed: int) -> None:
    """Proxies serve most reads, which must still be linearizable, and writers are not starved."""
    run = Run(seed, faults=0.03 if seed % 3 else 0.0)
    run.world.run(RUN_S)
    assert run.stale == []
    hits = sum(proxy.hits for proxy in run.proxies)
    assert hits > run.reads / 20, (hits, run.reads)
    assert run.answered > run.reads * 0.8
    assert run.written > 50


def test_a_read_succeeds_if_the_lease_ends_before_its_key_is_acquired() -> None:
    run, outcomes = Run(0, faults=0.0, proxies=1), []
    run.world.run(5.0)
    for lease in list(run.member.ends_s):
        run.member.answer(REVOKE, LeaseRevokeRequest(ID=lease).SerializeToString())
    run.proxies[0].pass_on(AskedCall(RANGE), RangeRequest(key=b"new").SerializeToString(), outcomes.append)
    run.world.run(6.0)
    assert [type(each) for each in outcomes] == [bytes]


def test_owners_that_ignore_their_own_writes_are_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without finding planted faults, the test above would prove nothing."""
    monkeypatch.setattr(LeaseKey, "begin_write", lambda owned: setattr(owned, "writes", owned.writes + 1))
    assert found_stale()


def test_writes_without_their_condition_are_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    """The planted fault: writes that bypass the owner of the key."""

    def write(leasing: LeasingKv, write: Any, body: bytes) -> None:
        leasing._upstream.pass_on(write.call, body, write.then)

    monkeypatch.setattr(LeasingKv, "_write", write)
    assert found_stale()


def test_a_lease_that_survives_a_lost_write_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    """The planted fault: ignoring that a write may be executed after the proxy has given up."""
    monkeypatch.setattr(leasing_module, "SURE", frozenset(Code))
    assert found_stale(faults=0.1)


def found_stale(faults: float = 0.03) -> bool:
    """Return whether any of several runs finds a stale read."""
    for seed in range(100, 112):
        run = Run(seed, faults)
        run.world.run(RUN_S)
        if run.stale:
            return True
    return False
