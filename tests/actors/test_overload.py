"""A listener's writes in front of a model of a disk and a store, in virtual time. tests/sim/overload/ has clusters."""

from collections import deque

import pytest
import structlog

from actcd.actors.serve.proposal_queue import ProposalQueue
from actcd.core.apply.write_admission import IN_FLIGHT_BYTES_MAX
from actcd.core.wire import tags
from actcd.net.rafthttp.streams import UNSENT_BYTES_MAX
from actcd.services.interceptors.request_duration import RequestDurations
from actcd.services.interceptors.slow_requests import SlowRequests
from actcd.services.pending_write import PendingWrite
from actcd.services.proposal_timeouts import Leadership
from tests.support.fakes import FakeCall, FakeMailbox

pytestmark = pytest.mark.long

CAPACITY = 400
"""Writes per second. One is applied in each step."""
DATA = tags.ENTRY_TXN + bytes(3000)
LARGE = tags.ENTRY_PUT + bytes(10**6)


class Member:
    def __init__(self, sync_s=0.005):
        self.now_s, self.sync_s, self.synced_s = 0.0, sync_s, 0.0
        self.raft, leadership = FakeMailbox(), Leadership(1, 1.0)
        leadership.notice(1, 0.0)
        durations, slow = RequestDurations(float, print), SlowRequests(structlog.get_logger(), float, 999)
        self.queue = ProposalQueue(self.raft, None, leadership, durations, slow, print, lambda: self.now_s, None)
        self.queue.follow_leader()
        self.calls, self.syncing, self.committed, self.applied = [], [], deque(), []
        self.is_applying = True
        self._waiting = []

    @property
    def is_overloaded(self):
        return self.queue.admission.overload.timeout_s > 0.0

    def metric(self, name):
        return next(sample.value for sample in self.queue.samples() if sample.family == name)

    def write(self, timeout_s, peer="heavy", data=DATA):
        call = FakeCall()
        call.peer, call.deadline_s, call.is_in_time = peer, timeout_s and self.now_s + timeout_s, False
        self.queue.add(PendingWrite(len(self.calls), call, self.now_s, data[:1], data, None))
        self.calls.append(call)
        self._waiting += [call] if timeout_s else []
        return call

    def offer(self, share, seconds, timeout_s=1.0, data=DATA):
        """Offer a share of the capacity, and return these calls."""
        calls = []
        for step in range(int(seconds * CAPACITY)):
            calls += [self.write(timeout_s, data=data) for _ in range(int(share * (step + 1)) - len(calls))]
            self.queue.flush()
            self._step()
            if step % 4 == 0:
                self._leave()
            if step % 40 == 0:
                self._tick()
        return calls

    def _tick(self):
        backlog_s = (self.now_s - self.calls[self.committed[0]].committed_s) // 0.1 / 10 if self.committed else 0.0
        self.queue.follow_backlog(backlog_s)
        self.queue.tick(self.now_s, 7.0, is_delayed=backlog_s > 1.0)

    def _leave(self):
        for call in self._waiting:
            if self.now_s > call.deadline_s and not call.done:
                call.leave()
        self._waiting = [call for call in self._waiting if not call.done]

    def _step(self):
        self.now_s += 1 / CAPACITY
        if self.now_s >= self.synced_s:
            self.committed += self.syncing
            for number in self.syncing:
                self.calls[number].committed_s = self.now_s
            self.syncing = [number for message in self.raft.take() for number, _ in message.proposals]
            self.synced_s = self.now_s + self.sync_s
        if self.committed and self.is_applying:
            self.applied.append(self.committed.popleft())
            call = self.calls[self.applied[-1]]
            call.is_in_time = not call.done and self.now_s <= (call.deadline_s or self.now_s)
            self.queue.complete([(self.applied[-1], b"ok")], self.now_s)


def overloaded(sync_s=0.005):
    """Return a member that has worked off the backlog from before it held writes."""
    member = Member(sync_s)
    member.offer(3, 7)
    assert member.is_overloaded
    return member


def test_in_an_overload_patient_writes_and_leases_are_served():
    member, others = overloaded(), []
    for _ in range(20):
        others += [member.write(3.0), member.write(3.0, data=tags.ENTRY_LEASE_GRANT)]
        member.offer(3, 0.25)
    member.offer(0, 3)
    assert all(call.is_in_time for call in others)


def test_a_light_connection_is_released_before_most_writes_of_a_heavy_one():
    member = Member()
    member.queue.follow_backlog(1.1)
    calls = [member.write(1.0, "light" if number == 50 else "heavy") for number in range(100)]
    member.queue.follow_backlog(1.2)
    member.queue.follow_backlog(0.0)
    member.offer(0, 0.5)
    assert member.applied.index(50) < 2
    assert all(call.is_in_time for call in calls)


def test_dropped_writes_have_no_effect_and_are_counted():
    member = overloaded()
    member.offer(0, 2)
    dropped = {number for number, call in enumerate(member.calls) if call.status and call.status.message}
    assert {member.calls[number].status.message for number in dropped} == {"etcdserver: too many requests"}
    assert dropped.isdisjoint(member.applied)
    assert member.metric("actcd_writes_dropped_total") == len(dropped)


def test_an_overload_ends_soon_after_its_last_failure():
    member = overloaded()
    member.offer(0.45, 4)
    assert not member.is_overloaded
    assert member.queue.admission.overload.credit == 0
    assert member.metric("actcd_writes_queued") == 0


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


def test_clients_that_are_too_impatient_for_the_disk_are_not_held():
    member = Member(0.5)
    calls = member.offer(0.3, 5, 0.05)
    assert not any(call.is_in_time for call in calls)
    assert not member.is_overloaded


def test_a_few_impatient_clients_beside_a_backlog_hold_no_patient_write():
    member = Member()
    member.offer(400, 1 / CAPACITY, 60.0)
    for _ in range(40):
        member.write(0.1, "impatient")
        member.offer(1, 0.05, 60.0)
        assert {write.call.peer for write in member.queue._queued.all()} <= {"impatient"}


def test_a_stall_drops_only_the_writes_that_expire_in_it():
    member = Member()
    calls = member.offer(2, 1, 5.0)
    expiring = member.write(2.8, "other")
    member.now_s += 3.0
    member.offer(0, 2)
    assert all(call.is_in_time for call in calls)
    assert not expiring.is_in_time
    assert not member.is_overloaded


def test_paced_writes_do_not_wait_for_results_that_never_come():
    member = overloaded()
    member.committed, member.syncing = deque(), []
    member.raft.take()
    member.offer(0.45, 3)
    calls = member.offer(0.45, 1)
    member.offer(0, 1)
    assert all(call.is_in_time for call in calls)


def test_large_writes_wait_in_order_and_fit_into_the_connection_to_the_leader():
    member = Member(0.2)
    calls = [member.write(20.0, f"client {number % 3}", LARGE) for number in range(500)]
    calls.append(member.write(20.0, "light"))
    for _ in range(100):
        member.offer(0, 0.1)
        assert (len(member.syncing) + len(member.committed)) * len(LARGE) < UNSENT_BYTES_MAX
    assert all(call.is_in_time for call in calls)
    assert member.applied == sorted(member.applied)


def test_an_overload_of_the_disk_ends_with_its_cause():
    """The limit on bytes in flight allows about 80 large writes per second."""
    member = Member(0.2)
    member.offer(0.6, 6, 2.0, LARGE)
    member.offer(0.09, 2, 2.0, LARGE)
    calls = member.offer(0.09, 2, 2.0, LARGE)
    member.offer(0, 2)
    assert all(call.is_in_time for call in calls)


def test_while_nothing_is_applied_writes_time_out_and_the_log_stays_bounded():
    member = Member()
    member.is_applying = False
    calls = member.offer(0.05, 20, None, LARGE)
    member.offer(0, 8)
    assert all(call.done for call in calls)
    assert len(member.committed) * len(LARGE) < IN_FLIGHT_BYTES_MAX + len(LARGE)
    assert member.metric("etcd_server_proposals_failed_total") == len(calls)
    member.is_applying = True
    later = member.offer(0.05, 1, None, LARGE)
    member.offer(0, 1)
    assert all(call.is_in_time for call in later)


def test_hopeless_writes_block_no_paced_write_of_their_connection():
    member = Member()
    member.queue.follow_backlog(6.0)
    patient = member.write(5.0)
    member.queue.follow_backlog(6.1)
    member.write(0.5)
    member.queue.follow_backlog(1.0)
    assert [member.calls[number] for message in member.raft.take() for number, _ in message.proposals] == [patient]


def test_paced_writes_do_not_extend_the_pacing_to_ever_longer_timeouts():
    member = overloaded()
    for step in range(30):
        member.offer(3, 0.1, 1.05**step)
        if not member.is_overloaded:
            break
    assert step < 15


@pytest.mark.parametrize("data", [DATA, tags.ENTRY_LEASE_GRANT], ids=["patient write", "lease"])
def test_what_is_not_paced_does_not_wait_behind_paced_writes_after_an_election(data):
    member = overloaded()
    member.queue.admission.has_leader = False
    call = member.write(None, data=data)
    member.offer(3, 0.1)
    member.queue.follow_leader()
    assert call in [member.calls[number] for message in member.raft.take() for number, _ in message.proposals]


def test_in_an_overload_of_the_disk_patient_writes_keep_their_order():
    member = Member(0.2)
    member.offer(0.6, 10, 2.0, LARGE)
    calls = []
    for _ in range(20):
        calls.append(member.write(None, data=LARGE))
        member.offer(0.6, 0.1, 2.0, LARGE)
    member.offer(0.6, 3, 2.0, LARGE)
    assert all(call.is_in_time for call in calls)
    assert [member.calls[number] for number in member.applied if member.calls[number] in calls] == calls
