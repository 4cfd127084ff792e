"""ServeActor with a fake engine: batches, read rounds, errors, timeouts, watch streams, and the end."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from actcd.actors.messages.apply import Defragment, LocalQuery, ObserveOutcomes, ObserveView
from actcd.actors.messages.common import Reply
from actcd.actors.messages.disk_space import ObserveDiskSpace
from actcd.actors.messages.lease import KeepAlive, ListLeases, TimeToLive
from actcd.actors.messages.raft import ObserveRole, Propose
from actcd.actors.messages.serve import (
    Completed,
    CompletionDeferred,
    DiskSpaceUpdate,
    Drain,
    KeepAliveResults,
    LagUpdate,
    ProposalsDropped,
    ReadIndexResult,
    StartServing,
    WatchFrames,
)
from actcd.actors.messages.usage import LimitsUpdate, SpaceUpdate
from actcd.actors.messages.watch import StreamBlocked, StreamClosed, StreamDrained, WatchRequestReceived
from actcd.actors.messages.worker import Work
from actcd.actors.read_index import ROUND_RETRY_S
from actcd.actors.runtime.address import Delivery
from actcd.actors.serve import proposal_queue
from actcd.actors.serve.watch_streams import BLOCKED_REQUESTS_MAX
from actcd.core.alarms.alarm_store import Alarm
from actcd.core.apply.write_admission import PAUSE_S_MAX, SLOWED_FROM_BYTES, SLOWED_MOST_BYTES
from actcd.core.errors import Compacted, LeaderChanged, LeaseNotFound, ProposalDropped
from actcd.core.mvcc.watch.budget import STREAM_BYTES_MIN
from actcd.core.mvcc.watch.frames import Frame
from actcd.core.raft.lag import LagLevel
from actcd.core.request_id import owner_of
from actcd.core.types import Index, LeaseId, MemberId
from actcd.core.usage.limits import PREFIX, Limit
from actcd.core.usage.quotas import Space
from actcd.core.wire import tags
from actcd.net.rpc import Code, Status
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import AlarmType, LeaseGrantRequest, PutRequest, WatchRequest
from tests.actors.dispatcher import answer_query
from tests.actors.serve_rig import (
    BODY,
    OWNER,
    REQUEST_BYTES_MAX,
    SLOW_S,
    TIMEOUT_S,
    Listener,
    failure,
    role,
)
from tests.support.entries import MEMBER
from tests.support.fakes import FakeCall, FakeStream

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


LEASE_GRANT_TAG = b"\x42"


@pytest.fixture
def listener() -> Iterator[Listener]:
    made = Listener()
    yield made
    made.loop.close()


def with_quota() -> Listener:
    return Listener(quota_bytes=10_000)


# Start.


def test_it_observes_everything_that_it_needs(listener: Listener) -> None:
    """It needs outcomes, views, the leader and the free space.

    Without any of these, calls would hang or be accepted wrongly.
    """
    assert {ObserveOutcomes, ObserveView, ObserveRole, ObserveDiskSpace} <= set(listener.observed)


def test_connections_are_accepted_when_the_member_is_ready(listener: Listener) -> None:
    """A client must not find a member that is not in its own member list."""
    assert listener.engine == []
    listener.tell(StartServing())
    assert listener.engine == ["start"]


def test_an_engine_that_cannot_start_is_fatal() -> None:
    """A member that reports to be ready but accepts no connection is useless."""
    listener = Listener(fail_on="start")
    with pytest.raises(OSError, match="start"):
        listener.tell(StartServing())
    listener.loop.close()


# Writes.


def test_calls_of_one_turn_are_proposed_together(listener: Listener) -> None:
    """A batch is one turn of the loop: one message to raft, one sync, one reply."""
    listener.propose(FakeCall(), FakeCall(), FakeCall())
    [propose] = listener.raft.of(Propose)
    assert len(propose.proposals) == 3
    listener.propose(FakeCall())
    assert len(listener.raft.of(Propose)) == 2


def test_changes_of_keys_pause_while_the_store_has_much_to_write(listener: Listener) -> None:
    """The pause grows with the unwritten changes, and ends by itself. Leases and members do not wait."""
    listener.publish(unwritten_bytes=(SLOWED_FROM_BYTES + SLOWED_MOST_BYTES) // 2)
    listener.propose(FakeCall(), FakeCall())
    assert listener.raft.of(Propose) == []
    grant = LeaseGrantRequest(TTL=10).SerializeToString()
    listener.turn(lambda: listener.actor.writes.propose(FakeCall(), LEASE_GRANT_TAG, grant))
    assert len(listener.raft.last(Propose).proposals) == 1
    listener.dispatcher.clock.now_s += PAUSE_S_MAX / 2
    listener.turn(lambda: None)
    assert len(listener.raft.last(Propose).proposals) == 2


def test_a_proposal_is_an_entry_under_an_id_of_this_listener(listener: Listener) -> None:
    """The id leads the outcome back to the listener that waits for it."""
    listener.propose(FakeCall())
    [(request_id, data)] = listener.raft.last(Propose).proposals
    entry = InternalRaftRequest.FromString(data)
    assert (entry.header.ID, entry.put.key) == (request_id, b"k")
    assert owner_of(request_id, MEMBER) == OWNER


def test_outcomes_end_their_calls(listener: Listener) -> None:
    """Each call gets its own outcome, successful or not. Unknown ids are ignored."""
    good, bad, waiting = FakeCall(), FakeCall(), FakeCall()
    listener.propose(good, bad, waiting)
    first, second, _ = listener.ids()
    listener.tell(Completed([(first, b"done"), (second, LeaseNotFound()), (first, b"again")]))
    assert good.answer == b"done"
    assert failure(bad) == (Code.NOT_FOUND, "etcdserver: requested lease not found")
    assert (good.ends, bad.ends, waiting.ends) == (1, 1, 0)


def test_a_dropped_proposal_fails_the_call(listener: Listener) -> None:
    """The error is the one that clients of etcd expect."""
    call = FakeCall()
    listener.propose(call)
    listener.tell(ProposalsDropped(listener.ids(), ProposalDropped()))
    assert failure(call) == (Code.UNKNOWN, "raft proposal dropped")


@pytest.mark.parametrize(
    ("leader", "expected"),
    [
        (MEMBER, (Code.UNAVAILABLE, "etcdserver: request timed out")),
        (0, (Code.DEADLINE_EXCEEDED, "context deadline exceeded")),
    ],
)
def test_a_call_without_an_outcome_times_out(listener: Listener, leader: int, expected: tuple[Code, str]) -> None:
    """The outcome is unknown, which is all that the error says. Without a leader, it is only the deadline."""
    listener.tell(role(leader=leader))
    listener.pass_time(3.0)  # long after the election
    call, later = FakeCall(), FakeCall()
    listener.propose(call)
    listener.pass_time(1.0)
    listener.propose(later)
    listener.pass_time(TIMEOUT_S - 1.0)
    assert not call.done
    listener.pass_time(0.1)
    assert failure(call) == expected
    assert not later.done


def test_an_outcome_that_comes_too_late_changes_nothing(listener: Listener) -> None:
    """The client already has an error, and gets no second response."""
    call = FakeCall()
    listener.propose(call)
    listener.pass_time(TIMEOUT_S + 0.1)
    listener.tell(Completed([(listener.ids()[0], b"too late")]))
    assert call.ends == 1


def test_a_later_leader_gets_only_proposals_of_waiting_clients(listener: Listener) -> None:
    """A write that failed for its client must not be executed minutes later, when the cluster has recovered."""
    listener.tell(role(leader=0))
    abandoned, patient = FakeCall(), FakeCall()
    listener.propose(abandoned)
    listener.pass_time(TIMEOUT_S - 1.0)
    listener.propose(patient)
    listener.pass_time(1.1)
    assert listener.ids() == []
    listener.tell(role(leader=MEMBER, term=3))
    [request_id] = listener.ids()
    listener.tell(Completed([(request_id, b"done")]))
    assert patient.done


def test_proposals_waiting_for_a_leader_are_bounded(listener: Listener, monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients that keep trying would fill the memory. Calls that have ended make room for others."""
    monkeypatch.setattr(proposal_queue, "QUEUED_BYTES_MAX", 40)
    listener.tell(role(leader=0))
    body = PutRequest(key=b"k", value=b"v" * 40).SerializeToString()
    first, second = FakeCall(), FakeCall()
    listener.propose(first, second, body=body)
    assert not first.done
    assert failure(second) == (Code.UNKNOWN, "etcdserver: too many requests")
    first.leave()
    listener.pass_time(0.1)
    third = FakeCall()
    listener.propose(third, body=body)
    assert not third.done
    listener.tell(role(leader=MEMBER, term=3))
    [request_id] = listener.ids()
    listener.tell(Completed([(request_id, b"done")]))
    assert third.answer == b"done"


def test_slow_calls_are_logged_once(listener: Listener) -> None:
    """The log shows the operator the slow method and its client."""
    quick, slow = FakeCall(), FakeCall()
    listener.propose(slow)
    listener.dispatcher.clock.now_s += SLOW_S + 0.1
    listener.propose(quick)
    listener.tell(Completed([(request_id, b"done") for request_id in listener.ids()]))
    [warning] = listener.dispatcher.logged("request stats")
    assert (warning["method"], warning["took_s"]) == (FakeCall.method, 0.4)


def test_a_request_that_is_too_large_is_refused(listener: Listener) -> None:
    """As in etcd, the limit applies to the entry."""
    call = FakeCall()
    listener.propose(call, body=b"x" * REQUEST_BYTES_MAX)
    assert failure(call) == (Code.INVALID_ARGUMENT, "etcdserver: request is too large")
    assert listener.ids() == []


def test_too_many_waiting_calls_are_refused(listener: Listener, monkeypatch: pytest.MonkeyPatch) -> None:
    """Waiting calls occupy memory. A rejected client can wait by itself."""
    monkeypatch.setattr(proposal_queue, "WAITING_CALLS_MAX", 1)
    first, second = FakeCall(), FakeCall()
    listener.propose(first, second)
    assert failure(second) == (Code.UNKNOWN, "etcdserver: too many requests")
    assert not first.done


def test_a_long_backlog_rejects_no_write(listener: Listener) -> None:
    """The limit of etcd, 5,000 entries that are not applied, would fail a lease's grant beside a bulk load."""
    listener.publish(applied=10, commit=50_000)
    listener.turn(lambda: listener.actor.writes.propose(FakeCall(), LEASE_GRANT_TAG, b""))
    listener.propose(FakeCall())
    assert len(listener.ids()) == 2


@pytest.mark.parametrize("revokes_first", [False, True])
def test_with_the_gate_priority_request_revocations_pass_the_limit(listener, monkeypatch, revokes_first) -> None:
    monkeypatch.setattr(proposal_queue, "WAITING_CALLS_MAX", 1)
    writes, revoke, put = listener.actor.writes, FakeCall(), FakeCall()
    writes._options = writes._options._replace(revokes_first=revokes_first)
    listener.propose(FakeCall(), put)
    listener.turn(lambda: writes.propose(revoke, tags.ENTRY_LEASE_REVOKE, b""))
    assert put.done
    assert revoke.done is not revokes_first


def test_on_a_full_disk_writes_are_rejected_until_there_is_space(listener: Listener) -> None:
    """They could not be executed, and must not wait for their timeout."""
    refused, accepted = FakeCall(), FakeCall()
    listener.tell(DiskSpaceUpdate(0, entries_bytes=0))
    listener.propose(refused)
    listener.tell(DiskSpaceUpdate(0, entries_bytes=1))
    listener.propose(accepted)
    assert failure(refused) == (Code.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    assert not accepted.done


def test_on_a_nearly_full_disk_only_growth_is_refused(listener: Listener) -> None:
    """Deletes free space. There is no alarm, because other members may have space, and it would never end."""
    assert listener.actor.writes.fits_bytes > 0
    listener.tell(DiskSpaceUpdate(0, entries_bytes=1))
    assert listener.actor.writes.fits_bytes < 0
    assert failure(listener.grow(1)) == (Code.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    assert listener.raft.of(Propose) == []
    assert (listener.grow(0).status, len(listener.ids())) == (None, 1)


def test_a_nearly_full_disk_is_reported_as_an_alarm_of_this_member(listener: Listener) -> None:
    """Operators look for NOSPACE, as in etcd. It is reported once, and ends by itself."""
    told: list[list[tuple[MemberId, int]]] = []

    def ask() -> None:
        listener.turn(lambda: listener.actor.queries.alarms(told.append))
        answer_query(listener.apply.of(LocalQuery)[-1], listener.applier)
        listener.turn()

    own, other = (MEMBER, AlarmType.NOSPACE), (MemberId(1), AlarmType.CORRUPT)
    listener.tell(DiskSpaceUpdate(0, entries_bytes=1))
    ask()
    for member, alarm in (own, other):
        listener.applier.alarms.activate(member, Alarm(alarm))
    ask()
    listener.applier.alarms.deactivate(MEMBER, Alarm.NOSPACE)
    listener.tell(DiskSpaceUpdate(1, entries_bytes=1))
    ask()
    assert told == [[own], [own, other], [other]]


def test_over_the_quota_the_call_is_refused_and_the_alarm_proposed() -> None:
    """One alarm per tick is enough."""
    listener = with_quota()
    listener.publish(data_bytes=9_500)
    assert (listener.grow(499).status, len(listener.raft.take())) == (None, 1)
    large, again = listener.grow(500), listener.grow(500)
    assert failure(large) == failure(again) == (Code.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    [propose] = listener.raft.of(Propose)
    alarm = InternalRaftRequest.FromString(propose.proposals[0][1]).alarm
    assert (alarm.memberID, alarm.alarm) == (MEMBER, AlarmType.NOSPACE)
    listener.pass_time(0.1)
    listener.grow(500)
    assert len(listener.raft.of(Propose)) == 2
    listener.loop.close()


@pytest.mark.parametrize("leader", [MEMBER, 0], ids=["proposed", "queued"])
def test_unfinished_writes_count_towards_a_nearly_full_store(leader) -> None:
    """From 80 % of the quota on, a prefix's limit of bytes also applies to its history."""
    listener = with_quota()
    listener.tell(LimitsUpdate((Limit(PREFIX, b"k", None, 1000),)), SpaceUpdate(((b"k", Space(0, 0, 2000)),)))
    listener.tell(role(leader=leader))
    listener.publish(data_bytes=7999)
    first, second = FakeCall(), FakeCall()
    listener.propose(first, second)
    assert (first.status, failure(second)[0]) == (None, Code.RESOURCE_EXHAUSTED)
    listener.loop.close()


def test_without_a_quota_or_a_cost_anything_fits(listener: Listener) -> None:
    """A delete costs nothing and frees space."""
    listener.publish(data_bytes=1 << 50)
    assert (listener.grow(1 << 20).status, len(listener.ids())) == (None, 1)
    limited = with_quota()
    limited.publish(data_bytes=1 << 50)
    assert (limited.grow(0).status, len(limited.ids())) == (None, 1)
    limited.loop.close()


# Reads.


def test_reads_of_one_turn_share_a_round(listener: Listener) -> None:
    """A single request to the quorum confirms them all."""
    calls = [FakeCall(), FakeCall()]
    listener.publish(applied=5)
    listener.read(*calls)
    [number] = listener.rounds()
    listener.tell(ReadIndexResult(number, Index(5)))
    assert [call.answer for call in calls] == [b"5", b"5"]


def test_a_read_is_never_answered_by_a_round_that_began_before_it(listener: Listener) -> None:
    """The index of that round may miss a write that was acknowledged in between."""
    early, late, latest = FakeCall(), FakeCall(), FakeCall()
    listener.publish(applied=5)
    listener.read(early)
    listener.read(late)
    listener.read(latest)
    [first] = listener.rounds()
    listener.tell(ReadIndexResult(first, Index(5)))
    assert (early.done, late.done, latest.done) == (True, False, False)
    [_, second] = listener.rounds()
    listener.tell(ReadIndexResult(first, Index(5)))
    assert [late.done] == [False], "the first round's answer, once more"
    listener.tell(ReadIndexResult(second, Index(5)))
    assert (late.done, latest.done) == (True, True)


def test_a_read_waits_until_its_index_is_applied(listener: Listener) -> None:
    """The confirmed index must first be applied."""
    far, near = FakeCall(), FakeCall()
    listener.publish(applied=5)
    listener.read(far)
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(9)))
    listener.read(near)
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(7)))
    listener.publish(applied=6)
    assert not near.done
    listener.publish(applied=7)
    assert near.answer == b"7"
    assert not far.done
    listener.publish(applied=10)
    assert far.answer == b"10"


def test_the_read_of_a_disconnected_client_is_dropped(listener: Listener) -> None:
    """A response would be wasted."""
    call = FakeCall()
    listener.publish(applied=5)
    listener.read(call)
    call.leave()
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(5)))
    assert (call.ends, call.answer) == (1, None)


def test_reads_of_disconnected_clients_are_removed(listener: Listener) -> None:
    """A disconnected member, or one that applies nothing, would otherwise collect them."""
    at_index, in_round, after_it = FakeCall(), FakeCall(), FakeCall()
    listener.publish(applied=5)
    listener.read(at_index)
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(9)))
    listener.read(in_round)
    listener.read(after_it)
    asked = len(listener.rounds())
    assert listener.actor.in_flight().read_count == 3
    for call in (at_index, in_round):
        call.leave()
    listener.pass_time(0.1)
    assert listener.actor.in_flight().read_count == 1
    assert len(listener.rounds()) == asked + 1, "the remaining read starts its own round"


def test_an_unanswered_round_is_repeated_and_times_out(listener: Listener) -> None:
    """The request may be lost, but not the read."""
    call, next_call = FakeCall(), FakeCall()
    listener.read(call)
    listener.pass_time(ROUND_RETRY_S)
    assert len(listener.rounds()) == 1
    listener.pass_time(0.1)
    assert listener.rounds() == [1, 1]
    listener.read(next_call)
    listener.pass_time(TIMEOUT_S)
    assert failure(call) == (Code.UNAVAILABLE, "etcdserver: request timed out")
    assert listener.rounds()[-1] == 2
    assert not next_call.done


def test_a_round_is_repeated_at_once_for_a_new_leader(listener: Listener) -> None:
    call = FakeCall()
    listener.read(call)
    listener.tell(role(leader=7, term=3))
    assert (listener.rounds(), call.status) == ([1, 1], None)


def test_lost_proposals_are_repeated_unless_their_clients_have_left(listener: Listener) -> None:
    waiting, left = FakeCall(), FakeCall()
    listener.propose(waiting, left)
    first, second = listener.ids()
    left.fail(Status(Code.CANCELLED))
    listener.tell(ProposalsDropped([first, second], LeaderChanged()))
    assert (listener.ids(), waiting.status) == ([first, second, first], None)


@pytest.mark.parametrize("is_elected", [True, False])
def test_a_call_that_requires_a_leader_waits_for_one_election(listener: Listener, is_elected: bool) -> None:
    call = FakeCall()
    call.metadata = {"hasleader": ["true"]}
    listener.tell(role(leader=0))
    listener.turn(lambda: listener.routes.unary["/etcdserverpb.KV/Put"](call, BODY))
    listener.tell(role(leader=7 if is_elected else 0, term=3))
    assert call.status is None
    listener.pass_time(1.0)
    assert len(listener.ids()) == is_elected
    assert is_elected or failure(call) == (Code.UNAVAILABLE, "etcdserver: no leader")


def test_only_a_member_that_is_far_behind_refuses_calls_and_only_new_ones(listener: Listener) -> None:
    calls = [FakeCall() for _ in range(6)]
    for at, level in enumerate((LagLevel.BEHIND, LagLevel.FAR_BEHIND, LagLevel.CURRENT)):
        listener.tell(LagUpdate(level))
        listener.propose(calls[2 * at])
        listener.read(calls[2 * at + 1])
        listener.pass_time(0.1)
    assert [call.done for call in calls] == [False, False, True, True, False, False]
    assert set(map(failure, calls[2:4])) == {(Code.UNAVAILABLE, "etcdserver: member is behind its cluster")}


def test_a_write_with_a_deadline_outlasts_the_timeout_while_its_member_is_delayed(listener: Listener) -> None:
    patient, endless = FakeCall(), FakeCall()
    patient.deadline_s = listener.dispatcher.clock.now_s + 60
    listener.propose(patient, endless)
    listener.tell(LagUpdate(LagLevel.DELAYED))
    listener.pass_time(TIMEOUT_S + 1)
    assert (patient.done, endless.done) == (False, True)
    listener.tell(LagUpdate(LagLevel.CURRENT))
    listener.pass_time(0.1)
    assert patient.done


def test_a_round_survives_an_election(listener: Listener) -> None:
    """An election takes about a second. Without a new leader, the read times out, as in etcd."""
    call, unlucky = FakeCall(), FakeCall()
    listener.read(call)
    listener.tell(role(leader=0, term=3), role(leader=7, term=3))
    listener.pass_time(ROUND_RETRY_S + 0.1)
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(0)))
    assert call.answer == b"0"
    listener.read(unlucky)
    listener.tell(role(leader=0, term=4))
    listener.pass_time(TIMEOUT_S + 0.1)
    assert failure(unlucky) == (Code.UNAVAILABLE, "etcdserver: request timed out")


def test_a_round_without_a_leader_waits_for_one(listener: Listener) -> None:
    """No response was lost when a member finds its first leader."""
    call = FakeCall()
    listener.tell(role(leader=0, term=3))
    listener.read(call)
    listener.tell(role(leader=7, term=4))
    assert not call.done


# Queries.


def test_replies_are_matched_by_token(listener: Listener) -> None:
    """Replies may come in any order."""
    received: list[object] = []
    actor = listener.actor
    listener.turn(
        lambda: actor.queries.lease_times(LeaseId(5), received.append),
        lambda: actor.queries.list_leases(received.append),
        lambda: actor.queries.defragment(lambda *_: received.append("defragmented")),
    )
    times, listing = listener.lease.of(TimeToLive)[0], listener.lease.of(ListLeases)[0]
    defragment = listener.apply.of(Defragment)[0]
    listener.tell(Reply(defragment.token, None), Reply(listing.token, [5]), Reply(times.token, "times"))
    assert received == ["defragmented", [5], "times"]


def test_queries_run_in_the_state_machine(listener: Listener) -> None:
    """The result is sent back as a message."""
    received: list[Any] = []
    actor = listener.actor
    asked = [actor.queries.members, actor.queries.alarms, actor.queries.data_size, actor.queries.leased_keys]
    listener.turn(*[lambda ask=ask: ask(received.append) for ask in asked])
    listener.turn(lambda: actor.queries.lease_keys(LeaseId(5), received.append))
    assert received == []
    for inspect in listener.apply.of(LocalQuery):
        answer_query(inspect, listener.applier)
    listener.turn()
    *lists, leased, keys = received
    assert (lists, list(leased), len(keys)) == ([[], [], 1], [], 0)


def test_renewals_of_one_turn_share_a_message(listener: Listener) -> None:
    """A client may keep hundreds of leases alive at a time."""
    received: list[object] = []
    listener.turn(
        *[lambda lease=lease: listener.actor.queries.renew_lease(LeaseId(lease), received.append) for lease in (5, 6)]
    )
    [renew] = listener.lease.of(KeepAlive)
    assert [lease for _, lease in renew.asks] == [5, 6]
    listener.tell(KeepAliveResults([(token, 10) for token, _ in renew.asks]))
    assert received == [10, 10]


@pytest.mark.parametrize("is_pinned", [False, True])
def test_a_read_that_pauses_keeps_its_view_and_too_many_are_refused(listener: Listener, monkeypatch, is_pinned) -> None:
    """A read that ends in its first step is never refused, and pins nothing."""
    monkeypatch.setattr("actcd.actors.serve.long_reads.WAITING_MAX", 1)
    listener.dispatcher.pause_after_each_step()
    if is_pinned:
        listener.actor.reads.view.hold()

    def read(steps_count, view):
        yield from [None] * steps_count
        return b"%d" % view.reader.is_pinned

    calls = [FakeCall() for _ in range(7)]
    for call, steps_count in zip(calls, (3, 3, 3, 3, 3, 3, 0), strict=True):
        listener.actor.reads.run(call, partial(read, steps_count))
    listener.dispatcher.run()
    assert [call.answer for call in calls] == [b"1"] * 5 + [None, b"%d" % is_pinned]
    assert failure(calls[5]) == (Code.UNKNOWN, "etcdserver: too many requests")


def test_a_workers_result_ends_the_call(listener: Listener) -> None:
    """The result may be a response or an error."""
    good, bad = FakeCall(), FakeCall()
    listener.turn(
        lambda: listener.actor.reads.run_in_worker(good, lambda: b"answer"),
        lambda: listener.actor.reads.run_in_worker(bad, lambda: b""),
    )
    first, second = listener.worker.of(Work)
    listener.tell(Reply(second.token, Compacted()), Reply(first.token, first.job()))
    assert good.answer == b"answer"
    assert failure(bad)[0] is Code.OUT_OF_RANGE


def test_jobs_of_disconnected_clients_are_skipped(listener: Listener) -> None:
    """A client that cancels and repeats requests must not cause work for the cancelled ones."""
    stays, left = FakeCall(), FakeCall()
    done: list[str] = []

    def job(name: str) -> Callable[[], bytes]:
        return lambda: done.append(name) or name.encode()

    listener.turn(
        lambda: listener.actor.reads.run_in_worker(left, job("left")),
        lambda: listener.actor.reads.run_in_worker(stays, job("stays")),
    )
    left.leave()
    for each in listener.worker.of(Work):
        listener.tell(Reply(each.token, each.job()))
    assert done == ["stays"]
    assert (stays.answer, left.answer) == (b"stays", None)
    assert left.ends == 1


def test_slow_and_short_jobs_have_separate_bounded_queues(listener: Listener, monkeypatch: pytest.MonkeyPatch) -> None:
    """A hash of the whole store must not delay ranges behind it. Jobs that cannot run soon are rejected."""
    monkeypatch.setattr("actcd.actors.serve.reads.JOBS_WAITING_MAX", 2)
    calls = [FakeCall() for _ in range(4)]
    listener.turn(
        lambda: listener.actor.reads.run_in_worker(calls[0], lambda: b"hash"),
        lambda: listener.actor.reads.run_in_worker(calls[1], lambda: b"range"),
        lambda: listener.actor.reads.run_in_worker(calls[2], lambda: b"too many"),
    )
    assert failure(calls[2]) == (Code.UNKNOWN, "etcdserver: too many requests")
    slow, short = listener.worker.of(Work)
    listener.tell(Reply(short.token, short.job()))
    listener.turn(lambda: listener.actor.reads.run_in_worker(calls[3], lambda: b"room again"))
    assert (calls[0].ends, calls[1].answer, calls[3].ends) == (0, b"range", 0)
    listener.tell(Reply(slow.token, slow.job()))
    assert calls[0].answer == b"hash"


def test_a_physical_compaction_has_no_timeout(listener: Listener) -> None:
    """Once applied, it cannot fail any more, and removing a long history may exceed the request timeout."""
    call = FakeCall()
    listener.propose(call)
    listener.tell(CompletionDeferred(listener.ids()))
    listener.pass_time(100 * TIMEOUT_S)
    assert call.ends == 0
    listener.tell(Completed([(listener.ids()[0], b"compacted")]))
    assert call.answer == b"compacted"


def test_a_call_that_was_accepted_ends_with_its_listener(listener: Listener) -> None:
    """No client may hang when the server stops."""
    call = FakeCall()
    listener.propose(call)
    listener.tell(CompletionDeferred(listener.ids()))
    listener.dispatcher.stop(listener.actor)
    assert failure(call)[1] == "etcdserver: server stopped"


def test_lease_ids_are_positive_and_new(listener: Listener) -> None:
    """Clients of etcd never get a negative id from the server."""
    chosen = [listener.actor.writes.make_lease_id() for _ in range(100)]
    assert len(set(chosen)) == 100
    assert all(0 < lease < 1 << 63 for lease in chosen)


# Watch streams.


def open_stream(listener: Listener) -> tuple[FakeStream, Any]:
    stream = FakeStream()
    return stream, listener.actor.watches.open(stream)


def test_frames_reach_their_streams_in_order(listener: Listener) -> None:
    """A watcher's events are ordered. Frames for a stream that has closed are dropped."""
    (one, first), (two, second), (_, gone) = (open_stream(listener) for _ in range(3))
    listener.turn(lambda: listener.actor.watches.close(gone))
    listener.tell(
        WatchFrames([Frame(first, b"1", []), Frame(gone, b"x", []), Frame(second, b"2", []), Frame(first, b"3", [])])
    )
    assert (one.sent, two.sent) == ([b"1", b"3"], [b"2"])
    assert listener.watch.of(StreamClosed)[0].stream == gone


def test_requests_are_passed_on(listener: Listener) -> None:
    """WatchActor handles them. The number identifies the stream in its replies."""
    _, number = open_stream(listener)
    listener.actor.watches.request(number, b"request")
    [asked] = listener.watch.of(WatchRequestReceived)
    assert (asked.stream, asked.request) == (number, b"request")


def test_stream_numbers_of_two_listeners_never_collide(listener: Listener) -> None:
    """WatchActor identifies the streams of all listeners by number."""
    assert open_stream(listener)[1] % 16 == OWNER


def test_a_slow_stream_is_blocked_once_and_resumed_when_it_has_drained(listener: Listener) -> None:
    """Its watchers catch up from the store, so a stalled client costs no memory."""
    stream, number = open_stream(listener)
    stream.unsent_bytes = STREAM_BYTES_MIN
    listener.tell(WatchFrames([Frame(number, b"1", [])]))
    assert listener.watch.of(StreamBlocked) == []
    stream.unsent_bytes += 1
    listener.tell(WatchFrames([Frame(number, b"2", [])]))
    assert len(listener.watch.of(StreamBlocked)) == 1
    listener.turn(lambda: listener.actor.watches.drained(number), lambda: listener.actor.watches.drained(number))
    assert len(listener.watch.of(StreamDrained)) == 1


def test_a_blocked_stream_reads_all_cancellations_but_few_other_requests(listener: Listener) -> None:
    """Go's client reads nothing while it sends cancellations, so it would wait for ever."""
    stream, number = open_stream(listener)
    stream.unsent_bytes = STREAM_BYTES_MIN + 1
    listener.tell(WatchFrames([Frame(number, b"1", [])]))
    progress = WatchRequest(progress_request={}).SerializeToString()
    for watch_id in range(3 * BLOCKED_REQUESTS_MAX):
        listener.actor.watches.request(number, WatchRequest(cancel_request={"watch_id": watch_id}).SerializeToString())
    for _ in range(BLOCKED_REQUESTS_MAX):
        assert [stream.reading] == [True]
        listener.actor.watches.request(number, progress)
    assert [stream.reading] == [False]
    listener.turn(lambda: listener.actor.watches.drained(number))
    assert [stream.reading] == [True]


def test_draining_an_unblocked_stream_is_not_reported(listener: Listener) -> None:
    """Every stream drains from time to time."""
    _, number = open_stream(listener)
    listener.actor.watches.drained(number)
    assert listener.watch.messages == []


# Stop.


def test_a_drain_fails_remaining_calls_before_connections_close(listener: Listener) -> None:
    """A waiting client learns that the server has stopped, instead of losing its connection."""
    write, read, next_read, far_read = FakeCall(), FakeCall(), FakeCall(), FakeCall()
    stream, _ = open_stream(listener)
    listener.read(far_read)
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(99)))
    listener.read(read)
    listener.read(next_read)
    listener.propose(write)
    ended: list[object] = []

    class Journal:
        def tell(self, message: object) -> None:
            ended.append((message, list(listener.engine)))

    at_close: list[bool] = []
    engine_close = listener.actor._engine.close

    async def close() -> None:
        at_close.extend(call.done for call in (write, read, next_read, far_read))
        await engine_close()

    listener.actor._engine.close = close  # checks the calls first
    listener.tell(Drain(5.0, Delivery(Journal(), "drained")))
    assert at_close == [True] * 4
    stopped = (Code.UNAVAILABLE, "etcdserver: server stopped")
    assert [failure(call) for call in (write, read, next_read, far_read)] == [stopped] * 4
    assert stream.status is not None
    assert (stream.status.code, stream.status.message) == stopped
    assert ended == [("drained", ["drain 5.0", "close"])]


def test_a_stop_without_a_drain_fails_remaining_calls(listener: Listener) -> None:
    """Every call gets a response, in whatever way the listener ends."""
    call = FakeCall()
    listener.propose(call)
    listener.turn(lambda: listener.dispatcher.stop(listener.actor))
    assert failure(call) == (Code.UNAVAILABLE, "etcdserver: server stopped")
