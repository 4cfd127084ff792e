"""Writes that wait at their listener for space in the quota or on the disk."""

import pytest

from actcd.actors.messages.apply import HurryRemoval
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import Completed, DiskSpaceUpdate
from actcd.actors.serve import proposal_queue
from actcd.actors.serve.held_writes import HOLD_S_MAX
from actcd.core.apply.write_admission import MARGIN_S_MAX
from actcd.net.rpc import Code
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.serve_rig import BODY, Listener, failure
from tests.support.fakes import FakeCall

NO_SPACE = (Code.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
WAITING = DiskSpaceUpdate(0, 1, is_waiting=True)


@pytest.fixture
def listener():
    made = Listener(quota_bytes=10_000)
    yield made
    made.loop.close()


def proposed(listener):
    """Return the kinds of the entries since the last call."""
    entries = [data for each in listener.raft.take() if isinstance(each, Propose) for _, data in each.proposals]
    return ["alarm" if InternalRaftRequest.FromString(data).HasField("alarm") else "put" for data in entries]


def test_only_the_write_that_needs_the_space_waits_for_a_removal(listener):
    listener.publish(data_bytes=9000, is_shrinking=True)
    large = listener.grow(1000)
    assert (large.status, proposed(listener), len(listener.apply.of(HurryRemoval))) == (None, [], 1)
    listener.grow(500)
    assert proposed(listener) == ["put"]
    listener.pass_time(0.1)
    assert (proposed(listener), len(listener.apply.of(HurryRemoval))) == ([], 2)
    listener.publish(data_bytes=8000, is_shrinking=True)
    listener.pass_time(0.1)
    assert (large.status, proposed(listener)) == (None, ["put"])


@pytest.mark.parametrize(("data_bytes", "entry"), [(8999, "put"), (9000, "alarm")])
def test_the_end_of_the_removal_decides_at_once(listener, data_bytes, entry):
    listener.publish(data_bytes=9500, is_shrinking=True)
    call = listener.grow(1000)
    listener.publish(data_bytes=data_bytes)
    assert (proposed(listener), call.done) == ([entry], entry == "alarm")


@pytest.mark.parametrize(("timeout_s", "held_s"), [(None, HOLD_S_MAX), (60, HOLD_S_MAX), (3, 3 - MARGIN_S_MAX)])
@pytest.mark.parametrize("lacks", ["quota", "disk"])
def test_the_wait_is_bounded_and_raises_no_alarm(listener, lacks, timeout_s, held_s):
    if lacks == "quota":
        listener.publish(data_bytes=9500, is_shrinking=True)
    else:
        listener.tell(WAITING)
    call = FakeCall()
    call.deadline_s = timeout_s and listener.dispatcher.clock.now_s + timeout_s
    listener.grow(1000, call)
    listener.pass_time(held_s - 0.25)
    assert not call.done
    listener.pass_time(0.25)
    assert (failure(call), proposed(listener)) == (NO_SPACE, [])


@pytest.mark.parametrize(("growth_bytes", "entries"), [(1000, ["put"]), (0, [])])
def test_a_write_waits_while_the_disk_is_being_freed(listener, growth_bytes, entries):
    listener.tell(WAITING)
    call = listener.grow(1)
    assert (call.done, proposed(listener), listener.actor.writes.refuses_growth) == (False, [], False)
    listener.tell(DiskSpaceUpdate(growth_bytes, 1))
    assert (proposed(listener), call.done) == (entries, not entries)


def test_accepted_writes_count_until_they_are_applied(listener):
    """A hundred puts of a megabyte may arrive between two measurements, and would all find the same free space."""
    space = DiskSpaceUpdate(len(BODY), 1)
    listener.tell(space)
    calls = [listener.grow(1) for _ in range(3)]
    listener.tell(space)
    [first] = listener.ids()
    listener.tell(Completed([(first, b"")]), space)
    [_, second] = listener.ids()
    listener.tell(Completed([(second, b"")]))
    assert [call.done for call in calls] == [True, True, False]


def test_a_write_whose_client_has_left_has_no_effect(listener):
    listener.tell(WAITING)
    listener.grow(1).leave()
    listener.tell(DiskSpaceUpdate(1000, 1))
    assert proposed(listener) == []


@pytest.mark.parametrize(("limit", "value"), [("WAITING_CALLS_MAX", 2), ("QUEUED_BYTES_MAX", 2 * len(BODY))])
def test_the_held_writes_are_limited(listener, monkeypatch, limit, value):
    monkeypatch.setattr(proposal_queue, limit, value)
    listener.tell(WAITING)
    calls = [listener.grow(1) for _ in range(3)]
    assert ([call.done for call in calls], failure(calls[2])[1]) == (
        [False, False, True],
        "etcdserver: too many requests",
    )


def test_held_writes_fail_when_the_member_stops(listener):
    listener.tell(WAITING)
    call = listener.grow(1)
    listener.actor.teardown()
    assert failure(call)[1] == "etcdserver: server stopped"
