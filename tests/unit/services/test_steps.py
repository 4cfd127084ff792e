"""Election and Lock as sequences of steps, without a node: their requests, and their reactions to every outcome."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from actcd.net.rpc import Code, Status
from actcd.proto.election_pb2 import CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.lock_pb2 import LockRequest, UnlockRequest
from actcd.proto.rpc_pb2 import (
    DeleteRangeResponse,
    LeaseGrantResponse,
    RangeResponse,
    ResponseOp,
    TxnResponse,
    WatchResponse,
)
from actcd.services.concurrency import election, lock
from actcd.services.concurrency.steps import (
    CallCancelled,
    CancelWatch,
    CheckCancelled,
    Next,
    Release,
    Send,
    Start,
    StepFailed,
    UnaryCall,
    Watch,
    session_key,
    unmapped,
    watch_error,
)
from tests.unit.services.bids import bid_response, header

if TYPE_CHECKING:
    from collections.abc import Generator

    from actcd.services.concurrency.steps import Step

TXN = "/etcdserverpb.KV/Txn"
GONE = WatchResponse(events=[Event(type=Event.DELETE)])


def won(revision: int) -> TxnResponse:
    """Return the response to a transaction whose condition held."""
    return TxnResponse(header=header(revision), succeeded=True)


def present(revision: int, value: bytes = b"v", first: int = 0) -> TxnResponse:
    """Return the response to a transaction whose key already existed.  Without *first*, it is the oldest."""
    kvs = [KeyValue(key=b"e/7", create_revision=revision, value=value)]
    oldest = bid_response(9, first or revision).responses[1]
    return TxnResponse(header=header(9), responses=[ResponseOp(response_range=RangeResponse(kvs=kvs)), oldest])


def found(*keys: bytes, revision: int = 9) -> RangeResponse:
    """Return the response to a range."""
    return RangeResponse(header=header(revision), kvs=[KeyValue(key=key, mod_revision=5) for key in keys])


def drive(steps: Generator[Step, Any, Any], *outcomes: object) -> tuple[list[Step], Any]:
    """Send each of *outcomes* to the step before it. Return the steps and the result or status.

    An outcome that is an exception is raised at its step.
    """
    seen: list[Step] = []
    try:
        seen.append(next(steps))
        for outcome in outcomes:
            step = steps.throw(outcome) if isinstance(outcome, Exception) else steps.send(outcome)
            seen.append(step)
    except StopIteration as end:
        return seen, end.value
    except StepFailed as failure:
        return seen, failure.status
    except CallCancelled:
        return seen, CallCancelled
    return seen, None


def asked(step: Step) -> tuple[str, Any]:
    """Return method and request of a unary call."""
    assert isinstance(step, UnaryCall), step
    return step.method, step.request


CAMPAIGN = CampaignRequest(name=b"e", lease=7, value=b"v")
REFUSED = StepFailed(Status(Code.UNKNOWN, "etcdserver: permission denied"))


def test_a_single_candidate_leads_immediately() -> None:
    """The key is named after the lease and put if it is missing. The header is that of the put."""
    steps, answer = drive(election.campaign(CAMPAIGN, []), None, bid_response(5, 5), None)
    renewal, put = steps[0], asked(steps[1])
    assert isinstance(renewal, Start)
    assert (renewal.method, str(renewal.request)) == ("/etcdserverpb.Lease/LeaseKeepAlive", "ID: 7\n")
    method, txn = put
    assert method == TXN
    assert (txn.compare[0].key, txn.compare[0].create_revision) == (b"e/7", 0)
    assert (txn.success[0].request_put.lease, txn.success[0].request_put.value) == (7, b"v")
    assert answer.leader == LeaderKey(name=b"e", key=b"e/7", rev=5, lease=7)
    assert answer.header.revision == 5


def test_a_candidate_without_a_lease_gets_one_of_a_minute() -> None:
    """The server does not renew it. That is up to the client."""
    request = CampaignRequest(name=b"e", value=b"v")
    steps, answer = drive(election.campaign(request, []), LeaseGrantResponse(ID=0xAB), bid_response(5, 5), None)
    method, grant = asked(steps[0])
    assert (method, grant.TTL) == ("/etcdserverpb.Lease/LeaseGrant", 60)
    assert (answer.leader.key, answer.leader.lease) == (b"e/ab", 0xAB)


def test_a_candidate_waits_for_the_one_before_it() -> None:
    """It waits for the latest earlier candidate, so each end wakes only one candidate. Then it checks again."""
    steps, answer = drive(
        election.campaign(CAMPAIGN, []),
        None,
        bid_response(5, 3),
        found(b"e/1", revision=6),
        None,
        WatchResponse(created=True),
        WatchResponse(events=[Event(type=Event.PUT)]),
        GONE,
        None,
        found(),
        found(b"e/7"),
        None,
    )
    look, watch = asked(steps[2])[1], steps[3]
    assert (look.key, look.range_end, look.max_create_revision) == (b"e/", b"e0", 4)
    assert isinstance(watch, Watch)
    assert (watch.create.key, watch.create.start_revision) == (b"e/1", 6)
    assert [type(step) for step in steps[4:]] == [Next, Next, Next, CancelWatch, UnaryCall, UnaryCall, CheckCancelled]
    assert answer.leader.rev == 5


WAITS = (None, bid_response(5, 3), found(b"e/1"), None, GONE, None, found(), found(b"e/7", revision=12))
"""The outcomes for a client that waits for one other."""


@pytest.mark.parametrize("why", [CallCancelled(), REFUSED], ids=["abandoned", "failed"])
def test_a_call_that_ends_at_any_step_after_its_bid_releases_its_key(why: Exception) -> None:
    for outcomes in [(None, bid_response(5, 5)), *[WAITS[:count] for count in range(2, len(WAITS) + 1)]]:
        for call, key in ((election.campaign(CAMPAIGN, []), b"e/7"), (lock.lock(LOCK, []), b"l/7")):
            steps, end = drive(call, *outcomes, why, None)
            assert steps[-1] == Release(key, 5)
            assert end == (REFUSED.status if why is REFUSED else CallCancelled)


def test_a_returning_candidate_keeps_its_place_and_writes_its_key() -> None:
    """The write sets the value, and voids the release of an earlier call that has failed."""
    for winners, value in (([], b"v"), ([3], b"old")):
        steps, answer = drive(election.campaign(CAMPAIGN, winners), None, present(3, value), bid_response(10, 3), None)
        _, txn = asked(steps[2])
        assert (txn.compare[0].create_revision, txn.success[0].request_put.value, answer.leader.rev) == (3, b"v", 3)


def test_a_cancelled_call_of_the_holder_keeps_the_lock() -> None:
    steps, end = drive(lock.lock(LOCK, []), None, present(3), bid_response(10, 3), CallCancelled())
    assert (type(steps[-1]), end) == (CheckCancelled, CallCancelled)


def test_a_key_that_is_released_before_it_is_written_again_is_created_anew() -> None:
    missing = TxnResponse(responses=[ResponseOp()])
    _, answer = drive(election.campaign(CAMPAIGN, []), None, present(3), missing, bid_response(11, 11), None)
    assert answer.leader.rev == 11


def test_a_key_that_another_call_has_written_during_the_wait_is_written_again() -> None:
    waits = (None, bid_response(4, 3), *WAITS[2:])
    steps, answer = drive(lock.lock(LOCK, []), *waits, won(13), None)
    assert (asked(steps[-2])[1].compare[0].create_revision, answer.key) == (4, b"l/7")
    assert drive(lock.lock(LOCK, []), *waits, TxnResponse(), None)[1].message == "mutex: session is expired"


def test_a_waiting_campaign_keeps_the_value_of_a_later_one() -> None:
    steps, _ = drive(election.campaign(CAMPAIGN, []), None, bid_response(4, 3), *WAITS[2:])
    put = asked(steps[-1])[1].success[0].request_put
    assert (put.value, put.ignore_value) == (b"", True)


def test_a_repeated_lock_keeps_the_value_that_its_holder_has_put() -> None:
    steps, _ = drive(lock.lock(LOCK, []), None, present(3, b"owner"))
    assert [asked(step)[1].success[0].request_put.ignore_value for step in steps[1:]] == [False, True]
    assert drive(lock.lock(LOCK, [3]), None, present(3, b"owner"))[1].key == b"l/7"


def test_a_key_that_was_created_together_with_the_winner_of_another_lock_waits() -> None:
    steps, answer = drive(lock.lock(LOCK, [5]), None, present(5, b"", first=3), bid_response(10, 3), found(b"l/1"))
    assert (type(steps[-1]), answer) == (Watch, None)


def test_a_watch_that_is_cancelled_ends_the_campaign() -> None:
    """The watch has the reason."""
    for response, code, text in (
        (WatchResponse(canceled=True, cancel_reason="why"), Code.FAILED_PRECONDITION, "why"),
        (WatchResponse(canceled=True), Code.UNKNOWN, "etcdserver: mvcc: required revision is a future revision"),
    ):
        _, end = drive(election.campaign(CAMPAIGN, []), *WAITS[:4], response, None)
        assert end == Status(code, text) == watch_error(response)


def test_a_compaction_of_the_watch_does_not_end_the_wait() -> None:
    compacted = WatchResponse(canceled=True, compact_revision=3)
    assert drive(election.campaign(CAMPAIGN, []), *WAITS[:4], compacted, *WAITS[5:], None)[1].leader.rev == 5


def test_only_the_leader_proclaims() -> None:
    """The key must be the one that was created when the leadership was won."""
    request = ProclaimRequest(leader=LeaderKey(name=b"e", key=b"e/7", rev=5, lease=7), value=b"new")
    steps, answer = drive(election.proclaim(request), None, won(8))
    _, txn = asked(steps[1])
    put = txn.success[0].request_put
    assert (txn.compare[0].create_revision, put.key, put.value, put.lease) == (5, b"e/7", b"new", 7)
    assert answer.header.revision == 8
    assert drive(election.proclaim(request), None, TxnResponse())[1].message == "election: not leader"
    assert drive(election.proclaim(ProclaimRequest()))[1].message == '"leader" field must be provided'


def test_the_oldest_key_leads() -> None:
    """Without a key, there is no leader."""
    steps, answer = drive(election.leader(LeaderRequest(name=b"e")), found(b"e/1"))
    request = asked(steps[0])[1]
    assert (request.limit, request.sort_target, request.sort_order) == (1, 2, 1)
    assert answer.kv.key == b"e/1"
    _, status = drive(election.leader(LeaderRequest(name=b"e")), found())
    assert status == Status(Code.UNKNOWN, "election: no leader")


def test_resigning_deletes_only_the_leaders_own_key() -> None:
    """If it has already lost the leadership, nothing happens, and that is not an error."""
    request = ResignRequest(leader=LeaderKey(key=b"e/7", rev=5, lease=7))
    steps, answer = drive(election.resign(request), None, TxnResponse(header=header(8)))
    assert asked(steps[1])[1].compare[0].create_revision == 5
    assert answer.header.revision == 8
    assert drive(election.resign(ResignRequest()))[1].code is Code.UNKNOWN


def test_observers_see_each_leader_and_value() -> None:
    """They see the first leader, its new values, and the next leader after its end."""
    first = KeyValue(key=b"e/1", mod_revision=5)
    steps, _ = drive(
        election.observe(LeaderRequest(name=b"e")),
        found(revision=4),
        None,
        WatchResponse(events=[Event(type=Event.DELETE)]),
        WatchResponse(header=header(6), events=[Event(type=Event.PUT, kv=first)]),
        None,
        None,
        None,
        WatchResponse(header=header(7), events=[Event(kv=KeyValue(key=b"e/1", value=b"2")), GONE.events[0]]),
        None,
        None,
        found(b"e/2"),
    )
    sent = [step.message for step in steps if isinstance(step, Send)]
    assert [(each.kv.key, each.kv.value, each.header.revision) for each in sent] == [
        (b"e/1", b"", 5),
        (b"e/1", b"2", 7),
        (b"e/2", b"", 9),
    ]
    watches = [step.create for step in steps if isinstance(step, Watch)]
    assert [(each.key, each.range_end, each.start_revision) for each in watches] == [
        (b"e/", b"e0", 4),
        (b"e/1", b"", 6),
    ]
    assert len(drive(election.observe(LeaderRequest(name=b"e")), REFUSED)[0]) == 1  # an error ends the stream


LOCK = LockRequest(name=b"l", lease=7)


def test_a_free_lock_is_taken_immediately() -> None:
    """It takes one transaction, even if the caller already holds the lock."""
    steps, answer = drive(lock.lock(LOCK, []), None, bid_response(5, 5), None)
    assert (answer.key, answer.header.revision) == (b"l/7", 5)
    assert len(steps) == 3
    steps, answer = drive(lock.lock(LOCK, [5]), None, present(5, b""))
    assert (answer.key, answer.header.revision) == (b"l/7", 9)
    assert len(steps) == 2


def test_a_lock_needs_a_lease_that_has_not_expired() -> None:
    """Otherwise two clients would hold it: one whose key has expired, and the next."""
    _, answer = drive(lock.lock(LOCK, []), *WAITS, None)
    assert (answer.key, answer.header.revision) == (b"l/7", 12)
    assert drive(lock.lock(LOCK, []), *WAITS[:-1], found(), None)[1] == Status(
        Code.UNKNOWN, "mutex: session is expired"
    )
    assert drive(election.campaign(CAMPAIGN, []), *WAITS[:-1], found(), None)[1].message == "election: not leader"


def test_unlocking_deletes_the_key() -> None:
    """As in etcd, the name of the key suffices."""
    steps, _ = drive(lock.unlock(UnlockRequest(key=b"l/7")), DeleteRangeResponse())
    assert asked(steps[0])[1].key == b"l/7"


def test_keys_are_named_by_leases_as_go_prints_them() -> None:
    """Clients read the lease from the name of the key."""
    assert [session_key(b"n", lease) for lease in (0x7F, -1)] == [b"n/7f", b"n/-1"]


def test_errors_of_inner_calls_keep_their_messages() -> None:
    """Etcd's errors lose their code, as in etcd, which makes these calls through a client."""
    assert unmapped(Status(Code.NOT_FOUND, "etcdserver: requested lease not found")).code is Code.UNKNOWN
    assert unmapped(Status(Code.DEADLINE_EXCEEDED, "context deadline exceeded")).code is Code.DEADLINE_EXCEEDED
