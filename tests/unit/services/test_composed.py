"""Calls that consist of other calls: these act for the original caller, and leave nothing behind when it cancels."""

from __future__ import annotations

import pytest

from actcd.core.errors import Stopped
from actcd.core.wire import tags
from actcd.net.rpc import OK, Code
from actcd.proto.election_pb2 import CampaignRequest, LeaderRequest, LeaderResponse
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.rpc_pb2 import TxnRequest, WatchRequest, WatchResponse
from actcd.services.errors import status_of
from actcd.services.routes import client_routes
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeStream
from tests.unit.services.bids import bid_response

CAMPAIGN = CampaignRequest(name=b"e", lease=7, value=b"v").SerializeToString()
WON = bid_response(9, first=2).SerializeToString()


def campaign(node: FakeNode) -> FakeCall:
    """Start a campaign, up to its first transaction."""
    call = FakeCall()
    call.metadata = {"token": ["t"]}
    client_routes(node).unary["/v3electionpb.Election/Campaign"](call, CAMPAIGN)
    return call


def proposals(node: FakeNode) -> list[TxnRequest]:
    """Return the proposed transactions."""
    assert {each.tag for each in node.proposed} == {tags.ENTRY_TXN}
    return [TxnRequest.FromString(each.body) for each in node.proposed]


def test_inner_calls_are_made_in_the_name_of_the_caller() -> None:
    """They have its token and address, so the caller cannot do more than by itself."""
    node = FakeNode()
    call = campaign(node)
    inner = node.proposed[0].call
    assert (inner.metadata, inner.peer, inner.method) == (call.metadata, call.peer, "/etcdserverpb.KV/Txn")
    assert not call.done


def test_a_campaign_cancelled_before_its_put_leaves_no_key() -> None:
    """The put is in flight and cannot be cancelled. When it is answered, the key is deleted."""
    node = FakeNode()
    call = campaign(node)
    call.leave()
    assert len(node.proposed) == 1
    node.proposed[0].call.reply(WON)
    removal = proposals(node)[1]
    assert (removal.success[0].request_delete_range.key, removal.compare[0].mod_revision) == (b"e/7", 9)
    node.proposed[1].call.reply(WON)
    assert call.answer is None
    assert not node.watches.told


def test_a_campaign_cancelled_while_waiting_leaves_no_watch() -> None:
    """Neither the key nor the watch remains."""
    node = FakeNode()
    node.put(b"e/1")
    call = campaign(node)
    node.proposed[0].call.reply(WON)
    node.run_reads()
    opened, request = node.watches.told
    assert WatchRequest.FromString(request[2]).create_request.key == b"e/1"
    call.leave()
    assert node.watches.told[2:] == [("closed", 5)]
    assert proposals(node)[1].success[0].HasField("request_delete_range")
    opened[1].send(WatchResponse(events=[Event(type=Event.DELETE)]).SerializeToString())  # late, and without effect


def test_a_stopping_server_is_reported_as_unavailable() -> None:
    """A waiting client must learn that another member may serve it."""
    node = FakeNode()
    node.put(b"e/1")
    call = campaign(node)
    node.proposed[0].call.reply(WON)
    node.run_reads()
    node.watches.told[0][1].finish(status_of(Stopped()))
    assert call.status is not None
    assert call.status.code is Code.UNAVAILABLE


def test_a_slow_observer_pauses_its_watch() -> None:
    """The node sees its unsent bytes and stops sending, until the client reads again."""
    node, stream = FakeNode(), FakeStream()
    node.put(b"e/1")
    handler = client_routes(node).streams["/v3electionpb.Election/Observe"](stream)
    handler.on_message(LeaderRequest(name=b"e").SerializeToString())
    node.run_reads()
    watch = node.watches.told[0][1]
    stream.unsent_bytes = 1
    for number in range(3):
        event = Event(kv=KeyValue(key=b"e/1", value=b"%d" % number))
        watch.send(WatchResponse(events=[event]).SerializeToString())
    assert len(stream.sent) == 2
    assert watch.unsent_bytes > 0
    stream.unsent_bytes = 0
    handler.on_drained()
    assert [LeaderResponse.FromString(sent).kv.value for sent in stream.sent] == [b"v", b"0", b"1", b"2"]
    assert watch.unsent_bytes == 0
    assert node.watches.told[-1] == ("drained", 5)
    handler.on_closed(OK)
    assert node.watches.told[-1] == ("closed", 5)


@pytest.mark.parametrize("learner", [True, False])
def test_learners_and_members_without_a_leader_reject_campaigns(learner: bool) -> None:
    """A learner rejects the call, and so does a member without a leader if the client requires one."""
    node, call = FakeNode(), FakeCall()
    call.metadata = {"hasleader": ["true"]}
    node.status.is_learner = learner
    if not learner:
        node.leader = type(node.leader)(0)
    client_routes(node).unary["/v3electionpb.Election/Campaign"](call, CAMPAIGN)
    assert call.status is not None
    assert not node.proposed
