"""Lock at a listener: no refusal after the entrance, and no key after a failure."""

from __future__ import annotations

from contextlib import closing

import pytest

from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import AuthUpdate, Completed, DiskSpaceUpdate, LagUpdate
from actcd.core.auth.tokens import TokensDropped
from actcd.core.errors import NoSpace
from actcd.core.raft.lag import LagLevel
from actcd.proto.lock_pb2 import LockRequest, LockResponse
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.apply_rig import Guarded, rules
from tests.actors.serve_rig import TIMEOUT_S, Listener, role
from tests.support.fakes import FakeCall
from tests.unit.services.bids import bid_response


@pytest.fixture
def listener():
    made = Listener()
    yield made
    made.loop.close()


def lock(listener, **metadata):
    call, request = FakeCall(), LockRequest(name=b"l", lease=7).SerializeToString()
    call.metadata = metadata
    listener.turn(lambda: listener.routes.unary["/v3lockpb.Lock/Lock"](call, request))
    return call


def deleted(listener):
    txn = InternalRaftRequest.FromString(listener.raft.last(Propose).proposals[-1][1]).txn
    return txn.success[0].request_delete_range.key, txn.compare[0].mod_revision


@pytest.mark.parametrize("trouble", [LagUpdate(LagLevel.FAR_BEHIND), DiskSpaceUpdate(0, 0)], ids=["behind", "full"])
def test_a_member_that_refuses_new_calls_still_cleans_up(listener, trouble):
    call = lock(listener)
    listener.tell(trouble, Completed([(listener.ids()[0], bid_response(5, first=3).SerializeToString())]))
    assert (call.done, lock(listener).done) == (False, True)
    listener.turn(call.leave)
    assert deleted(listener) == (b"l/7", 5)


def test_a_bid_that_is_applied_after_its_timeout_is_released(listener):
    call = lock(listener)
    listener.pass_time(TIMEOUT_S + 1)
    assert "timed out" in call.status.message
    listener.tell(Completed([(listener.ids()[0], bid_response(5, first=5).SerializeToString())]))
    assert deleted(listener) == (b"l/7", 5)


def test_a_bid_whose_client_leaves_without_a_leader_is_never_proposed(listener):
    listener.tell(role(leader=0))
    listener.turn(lock(listener).leave)
    listener.tell(role(leader=7, term=3))
    assert not listener.ids()


def test_a_bid_that_fills_the_quota_gets_its_lock(listener):
    call = lock(listener)
    listener.tell(Completed([(listener.ids()[0], NoSpace(bid_response(5, first=5).SerializeToString()))]))
    assert LockResponse.FromString(call.answer).key == b"l/7"


def test_the_clean_up_is_made_for_the_user_whose_token_has_ended():
    listener = Guarded()
    with closing(listener.loop):
        call = lock(listener, token=[Guarded.TOKEN])
        listener.tell(Completed([(listener.ids()[0], bid_response(5, first=3).SerializeToString())]))
        listener.tell(AuthUpdate(rules(6), [TokensDropped(None)]))
        listener.turn(call.leave)
        assert (deleted(listener), listener.headers()[-1]) == ((b"l/7", 5), ("joe", 6))
        assert "invalid auth token" in lock(listener, token=[Guarded.TOKEN]).status.message
