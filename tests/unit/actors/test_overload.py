"""A listener's proposals in front of a model of a disk and a store, in virtual time."""

from collections import deque

import pytest
import structlog

from actcd.actors.serve.proposal_queue import ProposalQueue
from actcd.core.wire import tags
from actcd.net.rafthttp.streams import UNSENT_BYTES_MAX
from actcd.services.interceptors.request_duration import RequestDurations
from actcd.services.interceptors.slow_requests import SlowRequests
from actcd.services.proposal_timeouts import Leadership
from tests.fakes import FakeCall, FakeMailbox

CAPACITY = 400
"""Writes per second. One is applied in each step."""
DATA = tags.ENTRY_TXN + bytes(3000)


class Member:
    def __init__(self, sync_s=0.005):
        self.now_s, self.sync_s, self.synced_s = 0.0, sync_s, 0.0
        self.raft, leadership = FakeMailbox(), Leadership(1, 1.0)
        leadership.notice(1, 0.0)
        durations, slow = RequestDurations(float, print), SlowRequests(structlog.get_logger(), float, 999)
        self.queue = ProposalQueue(self.raft, None, leadership, durations, slow, None)
        self.calls, self.syncing, self.committed, self.applied = [], [], deque(), 0

    def write(self, timeout_s, peer="heavy", data=DATA):
        call = FakeCall()
        call.peer, call.deadline_s, call.is_in_time = peer, timeout_s and self.now_s + timeout_s, False
        self.queue.add(len(self.calls), (call, self.now_s, tags.ENTRY_TXN, data, None))
        self.calls.append(call)
        return call

    def offer(self, share, seconds, timeout_s=1.0):
        """Offer a share of the capacity, and return these calls."""
        calls = []
        for step in range(int(seconds * CAPACITY)):
            calls += [self.write(timeout_s) for _ in range(int(share * (step + 1)) - len(calls))]
            self.queue.flush()
            self._step()
            if step % 40 == 0:
                self.queue.tick(self.now_s, 7.0, is_delayed=False)
        return calls

    def _step(self):
        self.now_s += 1 / CAPACITY
        if self.now_s >= self.synced_s:
            self.committed += self.syncing
            self.syncing = [number for message in self.raft.take() for number, _ in message.proposals]
            self.synced_s = self.now_s + self.sync_s
        if self.committed:
            number, self.applied = self.committed.popleft(), self.applied + 1
            call = self.calls[number]
            call.is_in_time = not call.done and self.now_s <= (call.deadline_s or self.now_s)
            self.queue.complete([(number, b"ok")], self.now_s)
            self.queue.set_backlog(self.applied, self.applied + len(self.committed), self.now_s)


@pytest.mark.parametrize("sync_s", [0.002, 0.05])
def test_under_overload_the_capacity_goes_to_writes_that_can_succeed(sync_s):
    member = Member(sync_s)
    burst = member.offer(3, 2)
    light = member.write(0.7, "light")
    burst += member.offer(3, 3)
    member.offer(0.45, 1)
    later = member.offer(0.45, 2)
    member.offer(0, 1)
    assert sum(call.is_in_time for call in burst) > 0.95 * 5 * CAPACITY
    assert all(call.is_in_time for call in [light, *later])
    assert member.applied == sum(call.answer is not None for call in member.calls)  # dropped writes have no effect


@pytest.mark.parametrize("timeout_s", [60.0, None])
def test_patient_writes_wait_beyond_the_servers_timeout(timeout_s):
    member = Member()
    calls = member.offer(10, 1, timeout_s)
    member.offer(0, 10)
    assert all(call.is_in_time for call in calls)


@pytest.mark.parametrize("sync_s", [0.1, 0.5, 1.5])
def test_a_slow_disk_alone_drops_nothing(sync_s):
    member = Member(sync_s)
    calls = member.offer(0.8, 8, 3 * sync_s)
    member.offer(0, 5)
    assert all(call.is_in_time for call in calls)


def test_queued_writes_time_out_when_nothing_is_applied():
    member = Member()
    calls = member.offer(10, 1, None)
    member.sync_s = 999
    member.offer(0, 16)
    assert all(call.done for call in calls)


@pytest.mark.parametrize("has_ticks", [False, True])
def test_a_stall_drops_only_the_writes_that_expire_in_it(has_ticks):
    member = Member()
    calls = member.offer(2, 1, 5.0)
    expiring = member.write(2.8, "other")
    assert member.queue.has_queue
    for _ in range(30):
        member.now_s += 0.1
        if has_ticks:
            member.queue.tick(member.now_s, 7.0, is_delayed=False)
    member.offer(0, 2)
    assert all(call.is_in_time for call in calls)
    assert expiring.done


def test_queued_writes_do_not_wait_for_results_that_never_come():
    member = Member()
    calls = member.offer(2, 1, 5.0)
    skipped = [*member.committed, *member.syncing]
    member.committed, member.syncing, member.applied = deque(), [], member.applied + len(skipped)
    skipped += [number for message in member.raft.take() for number, _ in message.proposals]
    member.queue.set_backlog(member.applied, member.applied, member.now_s)
    assert member.queue.has_queue
    member.offer(0, 2)
    assert [number for number, call in enumerate(calls) if not call.is_in_time] == skipped


def test_large_writes_in_flight_fit_into_the_connection_to_the_leader():
    member, data = Member(0.2), tags.ENTRY_PUT + bytes(10**6)
    calls = [member.write(20.0, data=data) for _ in range(500)]
    calls.append(member.write(1.0, "light"))
    for _ in range(100):
        member.offer(0, 0.1)
        assert (len(member.syncing) + len(member.committed)) * len(data) < UNSENT_BYTES_MAX
    assert all(call.is_in_time for call in calls)
    member.write(20.0, data=data)
    assert not member.queue.has_queue


def test_the_fastest_member_waits_for_a_majority():
    member = Member(0.05)
    member.queue.set_majority_backlog(1.0)
    calls = member.offer(0.8, 2, 10.0)
    assert member.applied < len(calls) / 4
    calls.append(member.write(0.5, "light"))
    member.offer(0, 0.5)
    member.queue.set_majority_backlog(0.0)
    member.offer(0, 4)
    assert all(call.is_in_time for call in calls)
