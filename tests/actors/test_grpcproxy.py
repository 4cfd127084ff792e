"""The gRPC proxy's actors, with clients and members played by the test: shared streams and their ends."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.serve import Drain
from actcd.actors.runtime.address import Delivery
from actcd.net.rpc import OK, Code, Status
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.rpc_pb2 import (
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    PutRequest,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    WatchCreateRequest,
    WatchRequest,
    WatchResponse,
)
from actcd.proxy.grpcproxy.errors import NO_LEADER
from actcd.proxy.grpcproxy.lease.actor import FAILED_MAX, LeaseProxyActor
from actcd.proxy.grpcproxy.messages import (
    ClientClosed,
    ClientHalfClosed,
    ClientMessage,
    CloseStream,
    Forward,
    MessageReceived,
    OpenStream,
    ProxyMembersUpdate,
    SendMessage,
    StreamEnded,
    StreamOpened,
)
from actcd.proxy.grpcproxy.methods import KEEP_ALIVE, WATCH
from actcd.proxy.grpcproxy.register import RegistryActor, encode_endpoint
from actcd.proxy.grpcproxy.settings import ProxyOptions
from actcd.proxy.grpcproxy.watch.actor import WatchProxyActor
from tests.actors.dispatcher import TestDispatcher
from tests.actors.proxy_middle import LOST, SOMEBODY, Middle
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Iterator


def renewal(lease: int) -> bytes:
    return LeaseKeepAliveRequest(ID=lease).SerializeToString()


def renewed(lease: int, ttl_s: int = 5) -> bytes:
    return LeaseKeepAliveResponse(ID=lease, TTL=ttl_s).SerializeToString()


@pytest.fixture
def leases() -> Middle:
    return Middle(LeaseProxyActor)


def test_keep_alives_of_a_group_share_a_stream(leases: Middle) -> None:
    """Another group has its own stream, because a member must see the token."""
    leases.open(1, 2)
    leases.open(3, group=SOMEBODY)
    leases.tell(ClientMessage(1, renewal(7)), ClientMessage(2, renewal(7)), ClientMessage(3, renewal(8)))
    first, second = leases.asked(OpenStream)
    assert [(each.method, each.metadata) for each in (first, second)] == [
        (KEEP_ALIVE, ()),
        (KEEP_ALIVE, SOMEBODY.metadata),
    ]
    assert leases.asked(SendMessage) == []  # not connected yet
    leases.tell(StreamOpened(first.number), StreamOpened(second.number))
    assert [(each.number, each.body) for each in leases.asked(SendMessage)] == [
        (first.number, renewal(7)),
        (second.number, renewal(8)),
    ]
    leases.tell(MessageReceived(first.number, renewed(7)))
    assert leases.received() == {1: [renewed(7)], 2: [renewed(7)]}


def test_requests_are_repeated_at_the_next_member(leases: Middle) -> None:
    """Clients do not notice that their member is replaced, unless no other one can be found."""
    leases.open(1)
    leases.tell(ClientMessage(1, renewal(7)))
    for failed in range(1, FAILED_MAX + 1):
        number = leases.stream()
        assert [each.body for each in leases.asked(SendMessage)] == [renewal(7)]
        leases.tell(StreamEnded(number, LOST))
        assert leases.ended() == ([((1,), LOST)] if failed == FAILED_MAX else [])
        leases.tell(Tick(float(failed)))
    assert leases.asked(OpenStream) == []


def test_a_half_closed_stream_ends_after_its_last_response(leases: Middle) -> None:
    """As with a member, a half-closed stream stays open for responses."""
    leases.open(1)
    leases.tell(ClientMessage(1, renewal(7)), ClientHalfClosed(1))
    number = leases.stream()
    assert leases.ended() == []
    leases.tell(MessageReceived(number, renewed(7)))
    assert (leases.received(), leases.ended()) == ({1: [renewed(7)]}, [((1,), OK)])
    assert leases.asked(CloseStream) == [CloseStream(number, leases.actor.actor_ref)]


def test_the_last_client_closes_the_stream_of_leases(leases: Middle) -> None:
    """Late messages have no effect."""
    leases.open(1, 2)
    leases.tell(ClientMessage(1, renewal(7)))
    number = leases.stream()
    leases.tell(ClientClosed(1))
    assert leases.asked(CloseStream) == []
    leases.tell(ClientClosed(2), ClientClosed(2), ClientMessage(2, renewal(7)), ClientHalfClosed(9))
    assert [each.number for each in leases.asked(CloseStream)] == [number]
    leases.tell(MessageReceived(number, renewed(7)), StreamEnded(number, LOST), StreamOpened(number), Tick(1.0))
    assert (leases.received(), leases.ended(), leases.asked(OpenStream)) == ({}, [], [])


def test_an_invalid_message_ends_its_own_stream(leases: Middle) -> None:
    """An invalid message ends the client's own stream. If it comes from a member, another member is found."""
    leases.open(1, 2)
    leases.tell(ClientMessage(1, b"\xff"), ClientMessage(2, renewal(7)))
    [(numbers, status)] = leases.ended()
    assert (numbers, status.code) == ((1,), Code.INTERNAL)
    number = leases.stream()
    leases.tell(MessageReceived(number, b"\xff"))
    assert [each.number for each in leases.asked(CloseStream)] == [number]
    leases.tell(Tick(1.0))
    assert len(leases.asked(OpenStream)) == 1


def test_a_rejected_renewal_ends_only_the_clients_stream(leases: Middle) -> None:
    """Others of the group continue."""
    leases.open(1, 2)
    leases.tell(ClientMessage(1, renewal(7)))
    refusal = Status(Code.PERMISSION_DENIED, "etcdserver: permission denied")
    leases.tell(StreamEnded(leases.stream(), refusal))
    assert leases.ended() == [((1,), refusal)]


def create(key: bytes, **fields: Any) -> bytes:
    return WatchRequest(create_request=WatchCreateRequest(key=key, **fields)).SerializeToString()


@pytest.fixture
def watches() -> Iterator[Middle]:
    middle = Middle(WatchProxyActor, namespace=None)
    yield middle
    assert middle.dispatcher.crashes == []


def member_creates(watches: Middle, number: int, revision: int = 4) -> list[int]:
    """Answer the requests for watchers as the member, and return their ids there."""
    ids = []
    for sent in watches.asked(SendMessage):
        watch_id = WatchRequest.FromString(sent.body).create_request.watch_id
        answer = WatchResponse(header=ResponseHeader(revision=revision), watch_id=watch_id, created=True)
        watches.tell(MessageReceived(number, answer.SerializeToString()))
        ids.append(watch_id)
    return ids


def event(watch_id: int, key: bytes, revision: int) -> bytes:
    kv = KeyValue(key=key, mod_revision=revision, create_revision=revision, version=1)
    header = ResponseHeader(revision=revision)
    return WatchResponse(header=header, watch_id=watch_id, events=[Event(kv=kv)]).SerializeToString()


def revisions(frames: list[bytes]) -> list[int]:
    return [each.kv.mod_revision for frame in frames for each in WatchResponse.FromString(frame).events]


def test_equal_watchers_share_one_of_the_member(watches: Middle) -> None:
    """Each client gets its events without gaps or repetitions, even if the member is replaced."""
    watches.open(1, 2)
    watches.tell(ClientMessage(1, create(b"k")), ClientMessage(2, create(b"k")))
    number = watches.stream()
    [watch_id] = member_creates(watches, number)
    watches.tell(MessageReceived(number, event(watch_id, b"k", 5)))
    received = watches.received()
    assert [revisions(received[client]) for client in (1, 2)] == [[5], [5]]
    watches.tell(StreamEnded(number, LOST), Tick(1.0))
    assert (watches.received(), watches.ended()) == ({}, [])
    number = watches.stream()
    [again] = [WatchRequest.FromString(each.body).create_request for each in watches.upstream.of(SendMessage)]
    assert (again.key, again.start_revision) == (b"k", 5), (
        "a start in the future would stop the progress of the whole stream"
    )
    [watch_id] = member_creates(watches, number, 5)
    watches.tell(MessageReceived(number, event(watch_id, b"k", 5)))
    watches.tell(MessageReceived(number, event(watch_id, b"k", 7)))
    received = watches.received()
    assert [revisions(received[client]) for client in (1, 2)] == [[7], [7]]
    numbers = FakeMailbox()
    watches.tell(Collect(1, numbers))
    samples = {sample.family: sample.value for sample in numbers.last(Collected).samples}
    assert samples["etcd_grpc_proxy_watchers_coalescing_total"] == 1


def test_only_clients_that_require_a_leader_are_notified_of_its_loss(watches: Middle) -> None:
    """All others wait for the next leader."""
    watches.open(1)
    watches.open(2, group=SOMEBODY)
    watches.tell(ClientMessage(1, create(b"k")), ClientMessage(2, create(b"k")))
    opened = watches.asked(OpenStream)
    assert [each.method for each in opened] == [WATCH, WATCH]
    watches.tell(*(StreamOpened(each.number) for each in opened))
    watches.tell(*(StreamEnded(each.number, NO_LEADER) for each in opened))
    assert watches.ended() == [((2,), NO_LEADER)]
    watches.tell(Tick(1.0))
    assert [each.metadata for each in watches.asked(OpenStream)] == [()]


def test_the_last_client_closes_the_stream_of_watches(watches: Middle) -> None:
    """This includes a client that left before its watcher was permitted."""
    watches.open(1, 2)
    watches.tell(ClientMessage(1, create(b"k")))
    number = watches.stream()
    watches.tell(ClientMessage(2, create(b"k")), ClientClosed(2), ClientClosed(1))
    assert [each.number for each in watches.asked(CloseStream)] == [number]
    watches.tell(MessageReceived(number, event(0, b"k", 5)), StreamEnded(number, LOST), Tick(1.0))
    assert (watches.received(), watches.asked(OpenStream)) == ({}, [])


def test_a_member_that_sends_an_invalid_message_is_replaced(watches: Middle) -> None:
    """An invalid message of a client ends only its own stream. The other clients notice neither."""
    watches.open(1, 2)
    watches.tell(ClientMessage(1, create(b"k")), ClientMessage(2, b"\xff"))
    [(numbers, status)] = watches.ended()
    assert (numbers, status.code) == ((2,), Code.INTERNAL)
    number = watches.stream()
    watches.tell(MessageReceived(number, b"\xff"), Tick(1.0))
    assert [each.number for each in watches.asked(CloseStream)] == [number]
    assert len(watches.asked(OpenStream)) == 1


class Registry:
    """A proxy that registers itself, with members played by the test."""

    def __init__(self) -> None:
        self.dispatcher = TestDispatcher()
        self.upstream, self.front = FakeMailbox(), FakeMailbox()
        settings = ProxyOptions(
            {}, advertise_client_url="me:1", resolver_prefix="px", resolver_ttl_s=6, host_name="host"
        )
        self.actor = self.dispatcher.spawn(
            RegistryActor, settings=settings, upstream=self.upstream, front=self.front, logger=self.dispatcher.logger
        )

    def tell(self, *messages: Any) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def answer(self, method: str, outcome: Any) -> Forward:
        """Answer the latest call of *method*."""
        call = next(each for each in reversed(self.upstream.of(Forward)) if each.method.endswith(method))
        self.tell(Reply(call.token, outcome if isinstance(outcome, Status) else outcome.SerializeToString()))
        return call


def test_a_proxy_registers_itself_on_a_lease_and_follows_the_others() -> None:
    """Clients get the addresses of all registered proxies, in etcd's format."""
    registry = Registry()
    registry.tell(Tick(1.0))
    registry.answer("/LeaseGrant", LeaseGrantResponse(ID=9, TTL=6))
    put = PutRequest.FromString(registry.answer("/Put", PutResponse()).body)
    assert (put.key, put.lease) == (b"px/me:1", 9)
    other = KeyValue(key=b"px/other:1", value=encode_endpoint("other:1", "elsewhere"))
    mine = KeyValue(key=put.key, value=put.value)
    registry.answer("/Range", RangeResponse(header=ResponseHeader(revision=5), kvs=[mine, other]))
    assert registry.front.last(ProxyMembersUpdate).proxies == (("host", "me:1"), ("elsewhere", "other:1"))
    [watch] = registry.upstream.of(OpenStream)
    registry.tell(StreamOpened(watch.number))
    [sent] = registry.upstream.of(SendMessage)
    assert WatchRequest.FromString(sent.body).create_request.start_revision == 6
    gone = Event(type=Event.DELETE, kv=KeyValue(key=b"px/other:1", mod_revision=6))
    message = WatchResponse(header=ResponseHeader(revision=6), events=[gone])
    registry.tell(MessageReceived(watch.number, message.SerializeToString()))
    assert registry.front.last(ProxyMembersUpdate).proxies == (("host", "me:1"),)
    registry.tell(Tick(3.5))
    renewals = [each for each in registry.upstream.of(SendMessage) if each.number != watch.number]
    assert [LeaseKeepAliveRequest.FromString(each.body).ID for each in renewals] == [9]
    left = FakeMailbox()
    registry.tell(Drain(5.0, Delivery(left, "left")), Tick(100.0))
    assert left.messages == [], "the proxy must first be removed from the registry"
    revoke = registry.answer("/LeaseRevoke", LeaseRevokeResponse())
    assert LeaseRevokeRequest.FromString(revoke.body).ID == 9
    assert left.messages == ["left"]


def test_a_proxy_that_lost_its_lease_registers_again() -> None:
    """After a long interruption, the members have removed it. It retries while they reject the registration."""
    registry = Registry()
    registry.tell(Tick(1.0))
    registry.answer("/LeaseGrant", LOST)
    assert len(registry.dispatcher.logged("cannot register this proxy; retrying")) == 1
    registry.tell(Tick(2.5))
    registry.answer("/LeaseGrant", LeaseGrantResponse(ID=9, TTL=6))
    registry.answer("/Put", PutResponse())
    before = len(registry.upstream.of(Forward))
    registry.tell(Tick(100.0), Tick(102.0))
    assert len(registry.dispatcher.logged("this proxy's lease has expired; registering again")) == 1
    grants = [each for each in registry.upstream.of(Forward)[before:] if each.method.endswith("/LeaseGrant")]
    assert len(grants) == 1


def test_a_renewal_of_the_registration_that_is_lost_with_its_stream_is_repeated_soon() -> None:
    registry = Registry()
    registry.tell(Tick(1.0))
    registry.answer("/LeaseGrant", LeaseGrantResponse(ID=9, TTL=6))
    registry.answer("/Put", PutResponse())
    registry.tell(Tick(3.0))
    registry.tell(StreamEnded(registry.upstream.last(OpenStream).number, LOST), Tick(3.5))
    assert [each.body for each in registry.upstream.of(SendMessage)] == [renewal(9)] * 2


def test_an_invalid_message_ends_only_its_stream_of_the_registry() -> None:
    """The other streams continue. The stream is reopened, one attempt at a time, and known proxies stay."""
    registry = Registry()
    registry.tell(Tick(1.0))
    registry.answer("/LeaseGrant", LeaseGrantResponse(ID=9, TTL=6))
    registry.answer("/Put", PutResponse())
    registry.answer("/Range", RangeResponse(header=ResponseHeader(revision=5)))
    registry.tell(Tick(3.5))
    watch, lease = registry.upstream.of(OpenStream)
    registry.tell(MessageReceived(lease.number, b"\xff"))
    assert [each.number for each in registry.upstream.of(CloseStream)] == [lease.number]
    assert registry.dispatcher.logged("cannot watch the other proxies; retrying") == []
    registry.tell(MessageReceived(watch.number, b"\xff"))
    assert [each.number for each in registry.upstream.of(CloseStream)] == [lease.number, watch.number]
    registry.tell(Tick(6.0))
    registry.answer("/Range", RangeResponse(header=ResponseHeader(revision=5)))
    assert sorted(each.number for each in registry.upstream.of(OpenStream)[2:]) == sorted([lease.number, watch.number])
