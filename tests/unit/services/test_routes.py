"""The table of methods is complete and correct. Also health, watch streams and maintenance."""

from __future__ import annotations

from typing import TYPE_CHECKING

import google_crc32c
import pytest

from actcd.core.errors import Compacted
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.core.types import MemberId
from actcd.core.version import SERVER_VERSION
from actcd.core.wire import tags
from actcd.net.rpc import OK, Code
from actcd.proto import rpc_pb2
from actcd.proto.health_pb2 import HealthCheckRequest, HealthCheckResponse, HealthListResponse
from actcd.proto.rpc_pb2 import (
    AlarmRequest,
    AlarmResponse,
    AlarmType,
    DefragmentRequest,
    HashKVRequest,
    HashKVResponse,
    HashRequest,
    HashResponse,
    StatusRequest,
    StatusResponse,
    WatchCreateRequest,
    WatchRequest,
)
from actcd.services.routes import client_routes
from actcd.services.rpc.health import Health
from actcd.services.rpc.maintenance import MaintenanceService
from actcd.services.rpc.watch import WatchStream
from tests.support.fake_node import MEMBER, FakeNode
from tests.support.fakes import FakeCall, FakeStream

if TYPE_CHECKING:
    from google.protobuf.message import Message

NOT_A_MESSAGE = b"\xff"

NOT_SERVED: set[str] = set()
"""Methods of etcd that are deliberately unimplemented."""


def declared() -> dict[str, bool]:
    """Return the path of every method of etcd's API, and whether it streams."""
    return {
        f"/{service.full_name}/{method.name}": bool(method.client_streaming or method.server_streaming)
        for service in rpc_pb2.DESCRIPTOR.services_by_name.values()
        for method in service.methods
    }


def test_every_method_of_the_api_is_served() -> None:
    """A missing method would be unknown to clients. A misspelt one would never be called."""
    routes = client_routes(FakeNode())
    ours = {path for path in [*routes.unary, *routes.streams] if path.startswith("/etcdserverpb.")}
    assert ours == declared().keys() - NOT_SERVED


def test_streams_are_served_as_streams() -> None:
    """An engine passes on a stream before its first message, but a unary call with its only message."""
    routes, streaming = client_routes(FakeNode()), declared()
    assert all(streaming[path] for path in routes.streams if path in streaming)
    assert not any(streaming[path] for path in routes.unary if path in streaming)


@pytest.mark.parametrize("path", sorted(client_routes(FakeNode()).unary))
def test_any_bytes_end_only_their_call(path: str) -> None:
    """Malformed messages end only their own call."""
    node, call = FakeNode(), FakeCall()
    client_routes(node).unary[path](call, NOT_A_MESSAGE)
    assert call.status is not None
    assert call.status.code is Code.INTERNAL
    assert node.proposed == []


@pytest.mark.parametrize("path", sorted(client_routes(FakeNode()).streams))
def test_any_bytes_end_only_their_stream(path: str) -> None:
    """The stream ends, and its handler is notified once."""
    node, stream = FakeNode(), FakeStream()
    handler = client_routes(node).streams[path](stream)
    handler.on_message(NOT_A_MESSAGE)
    assert stream.status is not None
    assert stream.status.code is Code.INTERNAL
    handler.on_closed(stream.status)


# Health.


def check(service: str = "") -> FakeCall:
    call = FakeCall()
    Health().check(call, HealthCheckRequest(service=service).SerializeToString())
    return call


def test_the_server_as_a_whole_is_serving() -> None:
    call = check()
    assert call.answer is not None
    assert HealthCheckResponse.FromString(call.answer).status == HealthCheckResponse.SERVING


def test_no_other_service_has_a_health() -> None:
    """This is as in etcd."""
    assert check("etcdserverpb.KV").status is not None
    assert check("etcdserverpb.KV").status == check("nonsense").status


def test_health_is_watched_from_its_present_state_on() -> None:
    """The stream stays open for later changes."""
    for service, expected in (("", HealthCheckResponse.SERVING), ("x", HealthCheckResponse.SERVICE_UNKNOWN)):
        stream = FakeStream()
        handler = Health().watch(stream)
        handler.on_message(HealthCheckRequest(service=service).SerializeToString())
        handler.on_half_close()
        handler.on_drained()
        assert [HealthCheckResponse.FromString(sent).status for sent in stream.sent] == [expected]
        assert stream.status is None
        handler.on_closed(OK)


def states(stream: FakeStream) -> list[int]:
    return [HealthCheckResponse.FromString(sent).status for sent in stream.sent]


@pytest.mark.parametrize("stops", [False, True])
def test_health_shows_a_defragmentation_if_configured(stops: bool) -> None:
    """With the feature gate, load balancers avoid the member until the last defragmentation has ended."""
    node, health = FakeNode(), Health(stops_on_defragment=stops)
    routes = client_routes(node, health)
    stream, gone, idle = FakeStream(), FakeStream(), FakeStream()
    watch, left, _ = (routes.streams["/grpc.health.v1.Health/Watch"](each) for each in (stream, gone, idle))
    for each in (watch, left):
        each.on_message(HealthCheckRequest().SerializeToString())
    left.on_closed(OK)
    for _ in range(2):
        routes.unary["/etcdserverpb.Maintenance/Defragment"](FakeCall(), DefragmentRequest().SerializeToString())
    up, down = HealthCheckResponse.SERVING, HealthCheckResponse.NOT_SERVING
    during = down if stops else up
    call, listing = FakeCall(), FakeCall()
    routes.unary["/grpc.health.v1.Health/Check"](call, b"")
    routes.unary["/grpc.health.v1.Health/List"](listing, b"")
    assert call.answer is not None
    assert listing.answer is not None
    assert HealthCheckResponse.FromString(call.answer).status == during
    assert HealthListResponse.FromString(listing.answer).statuses[""].status == during
    node.answer(None)
    assert health.state.status == during
    node.answer(None)
    assert health.state.status == up
    assert states(stream) == ([up, down, up] if stops else [up])
    assert (states(gone), states(idle)) == ([up], [])


def test_a_slow_watcher_of_health_gets_the_last_state() -> None:
    """Earlier states no longer matter, and do not pile up."""
    health, stream = Health(stops_on_defragment=True), FakeStream()
    watch = health.watch(stream)
    watch.on_drained()
    watch.on_message(b"")
    stream.unsent_bytes = 7
    ended = health.defragmentation()
    assert states(stream) == [HealthCheckResponse.SERVING]
    stream.unsent_bytes = 0
    watch.on_drained()
    ended()
    stream.unsent_bytes = 7
    health.defragmentation()()
    stream.unsent_bytes = 0
    watch.on_drained()
    assert states(stream) == [1, 2, 1]


# Watch streams.


def test_a_watch_stream_carries_requests_and_its_end() -> None:
    """WatchActor decides about the requests."""
    node, stream = FakeNode(), FakeStream()
    handler = WatchStream(node, stream)
    request = WatchRequest(create_request=WatchCreateRequest(key=b"a")).SerializeToString()
    handler.on_message(request)
    handler.on_half_close()
    handler.on_drained()
    handler.on_closed(OK)
    assert node.watches.told == [("open", stream), ("request", 5, request), ("drained", 5), ("closed", 5)]
    assert stream.status is None


# Maintenance.


def maintain(node: FakeNode, method: str, request: Message) -> FakeCall:
    call = FakeCall()
    getattr(MaintenanceService(node), method)(call, request.SerializeToString())
    return call


def test_status_describes_the_member() -> None:
    """Dashboards and operators look at this first."""
    node = FakeNode()
    node.put(b"a")
    call = maintain(node, "status", StatusRequest())
    node.answer([(MEMBER, 1)])
    node.answer(2000)
    assert call.answer is not None
    status = StatusResponse.FromString(call.answer)
    assert (status.version, status.dbSize, status.dbSizeInUse) == (SERVER_VERSION, 2000, 2000)
    assert (status.leader, status.raftTerm, status.raftIndex) == (MEMBER, 3, 9)
    assert list(status.errors) == ["memberID:161 alarm:NOSPACE"]
    assert status.dbSizeQuota == 5000
    assert status.storageVersion == node.status.storage_version
    assert status.header.revision == 2


def test_status_reports_a_missing_leader() -> None:
    """Status is needed most without a leader, so there is still a response."""
    node = FakeNode()
    node.leader = MemberId(0)
    call = maintain(node, "status", StatusRequest())
    node.answer([])
    node.answer(1)
    assert call.answer is not None
    assert list(StatusResponse.FromString(call.answer).errors) == ["etcdserver: no leader"]


@pytest.mark.parametrize(("wanted", "listed"), [(0, [(1, 161), (2, 7)]), (1, [(1, 161)]), (2, [(2, 7)])])
def test_alarms_are_listed_by_a_read(wanted: AlarmType, listed: list[tuple[int, int]]) -> None:
    """The list is up to date with the log, but needs no space in it: it is how clients learn that there is none."""
    node = FakeNode()
    call = maintain(node, "alarm", AlarmRequest(alarm=wanted))
    assert node.proposed == []
    node.run_reads()
    node.answer([(MEMBER, 1), (MemberId(7), 2)])
    assert call.answer is not None
    answer = AlarmResponse.FromString(call.answer)
    assert [(each.alarm, each.memberID) for each in answer.alarms] == listed
    assert answer.header.revision == 1


@pytest.mark.parametrize("action", [AlarmRequest.ACTIVATE, AlarmRequest.DEACTIVATE])
def test_changes_of_alarms_go_through_the_log(action: AlarmRequest.AlarmAction) -> None:
    """They apply to all members."""
    node, request = FakeNode(), AlarmRequest(action=action)
    maintain(node, "alarm", request)
    assert [(each.tag, each.body) for each in node.proposed] == [(tags.ENTRY_ALARM, request.SerializeToString())]


def test_a_defragmentation_is_answered_when_it_is_done() -> None:
    """It may take minutes."""
    node = FakeNode()
    call = maintain(node, "defragment", DefragmentRequest())
    assert not call.done
    node.answer(None)
    assert call.status == OK


def test_hashes_describe_the_state_at_the_time_of_the_request() -> None:
    """Writes during the computation have no effect on it."""
    node = FakeNode()
    node.put(b"a")
    view = node.view
    asked = [maintain(node, "hash_kv", HashKVRequest()), maintain(node, "hash", HashRequest())]
    node.put(b"b")
    node.run_jobs()
    of_keys, of_all = asked
    assert of_keys.answer is not None
    answer = HashKVResponse.FromString(of_keys.answer)
    assert (answer.hash, answer.header.revision) == (hash_kv(view, 0, google_crc32c.extend).hash, 2)
    assert of_all.answer is not None
    assert HashResponse.FromString(of_all.answer).header.revision == 2


def test_a_hash_below_the_compaction_is_refused() -> None:
    """Its records have been removed."""
    node = FakeNode()
    node.put(b"a", b"a", b"a")
    node.store.begin_compaction(3)
    node.publish()
    call = maintain(node, "hash_kv", HashKVRequest(revision=2))
    node.run_jobs()
    assert call.status is not None
    assert (call.status.code, call.status.message) == (Code.OUT_OF_RANGE, Compacted.text)
