"""No batch of reads holds the loop, whatever each read costs."""

from types import SimpleNamespace

import pytest

from actcd.actors.messages.serve import ReadIndexResult
from actcd.actors.runtime.scheduler import Scheduler
from actcd.actors.serve.reads import WAITING_READS_MAX, ServerReads
from actcd.net.rpc import Code, Status
from tests.support.fakes import FakeCall, FakeMailbox

COST_S = 0.018
STEP_S = 0.0003


class Listener:
    def __init__(self):
        self.now_s, self._raft = 0.0, FakeMailbox()
        self.scheduler = Scheduler(lambda: self.now_s, lambda: None)
        self.reads = ServerReads(self._raft, None, self.scheduler, None, None, None, None, lambda: self.now_s, float)
        view = SimpleNamespace(applied_index=1, copy=lambda: view, hold=int)
        self.reads.publish(view)

    def spend(self):
        self.now_s += COST_S
        return b"answer"

    def steps(self, _view):
        yield from ()
        return self.spend()

    def linearizable(self, count):
        calls = [FakeCall() for _ in range(count)]
        for call in calls:
            self.reads.read(call, lambda _view, call=call: call.reply(self.spend()))
        self.confirm()
        return calls

    def confirm(self):
        self.reads.begin_round(self.now_s)
        self.reads.confirm(ReadIndexResult(self._raft.take()[-1].context, 1), self.now_s)

    def read(self, peer, steps_count=0):
        """Begin a linearizable list. Without steps, it is a get, a probe or a login."""

        def steps(_view):
            for number in range(steps_count):
                if number:
                    yield
                self.now_s += STEP_S
            return b"list"

        call = FakeCall()
        call.peer = peer
        self.reads.read(call, lambda _view: self.reads.run(call, steps) if steps_count else call.reply(b"key"))
        return call

    def wait_for(self, call):
        while not call.done:
            assert any(self.scheduler.counts)
            began_s = self.now_s
            self.scheduler.turn()
            assert self.now_s - began_s < 0.01
        assert call.answer

    def serializable(self, count):
        """Such a batch follows an election, a login or a rate limit."""
        calls = [FakeCall() for _ in range(count)]
        for call in calls:
            self.reads.run(call, self.steps)
        return calls


@pytest.mark.parametrize("batch", [Listener.linearizable, Listener.serializable])
def test_costly_reads_are_spread_over_turns(batch):
    listener = Listener()
    calls = batch(listener, 100)
    assert listener.now_s <= 2 * COST_S
    while any(listener.scheduler.counts):
        began_s = listener.now_s
        listener.scheduler.turn()
        assert listener.now_s - began_s < 2 * COST_S
    assert {call.answer for call in calls} == {b"answer"}


def test_a_later_read_does_not_wait_for_an_earlier_batch():
    listener = Listener()
    listener.linearizable(100)
    assert listener.linearizable(1)[0].done


def test_a_stop_fails_the_rest_of_a_batch():
    listener = Listener()
    calls = listener.linearizable(100)
    listener.reads.fail_all(Status(Code.UNAVAILABLE, "stopped"))
    assert all(call.done for call in calls)


@pytest.mark.parametrize("connections_count", [1, 30, 300])
@pytest.mark.parametrize("steps_count", [5, 16, 100])
def test_a_get_waits_for_no_list_and_a_short_list_for_one_try_of_each_client(connections_count, steps_count):
    listener = Listener()
    crowd = [listener.read(f"heavy {number % connections_count}", steps_count) for number in range(300)]
    short_list, get = listener.read("light", 1), listener.read("light")
    listener.confirm()
    listener.wait_for(get)
    assert listener.now_s < 0.01
    listener.wait_for(short_list)
    assert listener.now_s < 0.01 + 4 * STEP_S * connections_count
    for call in crowd:
        listener.wait_for(call)


@pytest.mark.long
def test_a_flood_of_reads_is_refused_only_on_its_own_connection_and_only_while_it_lasts():
    listener = Listener()
    flood = [listener.read("heavy") for _ in range(2 * WAITING_READS_MAX + 1)]
    light = listener.read("light")
    listener.confirm()
    assert flood[-1].status.message == "etcdserver: too many requests"
    assert flood[-2].answer == light.answer == b"key"
    assert not any(listener.read("heavy").done for _ in range(WAITING_READS_MAX + 1))
