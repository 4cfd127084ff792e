"""No batch of reads holds the loop, whatever each read costs."""

from types import SimpleNamespace

import pytest

from actcd.actors.messages.serve import ReadIndexResult
from actcd.actors.runtime.scheduler import Scheduler
from actcd.actors.serve.reads import ServerReads
from actcd.net.rpc import Code, Status
from tests.support.fakes import FakeCall, FakeMailbox

COST_S = 0.018


class Listener:
    def __init__(self):
        self.now_s, self._raft = 0.0, FakeMailbox()
        self.scheduler = Scheduler(lambda: self.now_s, lambda: None)
        self.reads = ServerReads(self._raft, None, self.scheduler, None, None, None, None, lambda: self.now_s, float)
        view = SimpleNamespace(applied_index=1, reader=SimpleNamespace(openings_count=0), copy=lambda: view)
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
        self.reads.begin_round(self.now_s)
        self.reads.confirm(ReadIndexResult(self._raft.take()[-1].context, 1), self.now_s)
        return calls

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
