"""The timer wheel that ends calls and connections at their deadlines."""

from __future__ import annotations

from actcd.net.timer_wheel import BUCKETS_PER_SECOND, SWEEP_COUNT_MIN, Bucket, TimerWheel
from tests.unit.net.harness import FakeLoop


class Entry:
    """Records the times at which it expired."""

    def __init__(self, loop: FakeLoop) -> None:
        self._loop = loop
        self.at_s: list[float] = []

    def expired(self, now_s: float) -> None:
        self.at_s.append(self._loop.now_s)


def test_expires_neither_early_nor_much_too_late() -> None:
    """A deadline is never early, and late by at most one bucket."""
    loop = FakeLoop()
    deadlines = TimerWheel(loop.time, loop.call_at)
    entries = [(Entry(loop), loop.now_s + delay_s) for delay_s in (0.0, 0.001, 0.2, 0.2001, 7.0)]
    for entry, at_s in reversed(entries):
        deadlines.add(entry, at_s)
    loop.advance(10)
    for entry, at_s in entries:
        assert len(entry.at_s) == 1
        assert at_s <= entry.at_s[0] <= at_s + 1 / BUCKETS_PER_SECOND


def test_discarded_entries_do_not_expire() -> None:
    """A finished call leaves its bucket, even while another entry of the bucket expires."""
    loop = FakeLoop()
    deadlines = TimerWheel(loop.time, loop.call_at)
    kept, discarded = Entry(loop), Entry(loop)
    bucket: Bucket

    class Discarding(Entry):
        def expired(self, now_s: float) -> None:
            bucket.pop(discarded)

    deadlines.add(Discarding(loop), loop.now_s + 1)
    bucket = deadlines.add(discarded, loop.now_s + 1)
    assert deadlines.add(kept, loop.now_s + 1) is bucket
    loop.advance(2)
    assert kept.at_s
    assert not discarded.at_s


def test_entry_may_add_itself_again() -> None:
    """A periodic check adds itself again when it expires, and runs once per interval."""
    loop = FakeLoop()
    deadlines = TimerWheel(loop.time, loop.call_at)

    class Periodic(Entry):
        def expired(self, now_s: float) -> None:
            super().expired(now_s)
            deadlines.add(self, now_s + 0.5)

    periodic = Periodic(loop)
    deadlines.add(periodic, loop.now_s)
    loop.advance(2)
    assert 4 <= len(periodic.at_s) <= 5


def test_far_deadlines_are_accepted() -> None:
    """A client may send 99999999 hours, which is too long for a timer of the event loop."""
    loop = FakeLoop()
    deadlines = TimerWheel(loop.time, loop.call_at)
    deadlines.add(Entry(loop), loop.now_s + 3600.0 * 99_999_999)
    assert loop.timers[0].at_s < loop.now_s + 11 * 365 * 86_400


def test_close_cancels_the_timer() -> None:
    """A closed listener leaves nothing on the loop."""
    loop = FakeLoop()
    deadlines = TimerWheel(loop.time, loop.call_at)
    entry = Entry(loop)
    deadlines.add(entry, loop.now_s + 1)
    deadlines.close()
    loop.advance(2)
    assert not entry.at_s
    assert all(timer.canceled for timer in loop.timers)


def test_answered_calls_with_long_deadlines_leave_no_buckets():
    """The entry that stays expires at its time, although the timer was set for a removed bucket."""
    loop = FakeLoop()
    deadlines, kept, answered = TimerWheel(loop.time, loop.call_at), Entry(loop), Entry(loop)
    at_s = loop.now_s + 50
    deadlines.add(kept, at_s)
    for seconds in range(1, 10_000):
        del deadlines.add(answered, loop.now_s + seconds)[answered]
    assert len(deadlines._buckets) <= SWEEP_COUNT_MIN
    loop.advance(51)
    assert at_s <= kept.at_s[0] <= at_s + 1 / BUCKETS_PER_SECOND
