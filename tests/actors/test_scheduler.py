"""The scheduler of long work: the order of steps, and the time that each turn takes."""

from types import SimpleNamespace

import pytest

from actcd.actors.runtime.scheduler import (
    APPLYING,
    READING,
    REST_TURNS,
    RUNNING_PER_CLIENT_MAX,
    UPKEEP,
    Scheduler,
    unsliced,
)
from actcd.core.errors import Compacted


class Loop:
    """A scheduler with slices of 8 s, whose steps take a second each, and write their job's name."""

    def __init__(self):
        self.steps = ""
        self.wakes_count = 0
        self.outcomes = []
        self.scheduler = Scheduler(lambda: float(len(self.steps)), self._wake, 8.0)

    def _wake(self):
        self.wakes_count += 1

    def job(self, name, count):
        for _ in range(count - 1):
            self.steps += name
            yield
        self.steps += name
        return name

    def run(self, name, count, priority=READING, client=None, **options):
        self.scheduler.run(self.job(name, count), self.outcomes.append, priority, client, **options)

    def turn(self, after_s=9):
        """Return the steps of a turn that follows so many seconds of other work."""
        self.steps += "-" * after_s
        before = len(self.steps)
        self.scheduler.turn()
        return self.steps[before:]


def client(peer):
    return SimpleNamespace(peer=peer, done=False)


def test_a_short_job_ends_at_once():
    loop = Loop()
    loop.run("a", 8, paused=pytest.fail)
    assert (loop.outcomes, loop.wakes_count) == (["a"], 0)


def test_only_one_new_job_in_a_turn_gets_a_whole_slice():
    """A hundred large reads may become ready together. Small ones still end in their first step."""
    loop = Loop()
    for name, count in (("a", 99), ("b", 99), ("c", 1)):
        loop.run(name, count)
    assert (loop.steps, loop.outcomes, loop.wakes_count) == ("a" * 8 + "bc", ["c"], 1)


def test_many_short_jobs_do_not_keep_the_thread():
    loop = Loop()
    for _ in range(100):
        loop.run("a", 8)
    assert len(loop.outcomes) == 11


def test_each_priority_gets_its_share_of_every_turn():
    loop = Loop()
    for name, priority in (("u", UPKEEP), ("r", READING), ("a", APPLYING)):
        loop.run(name, 99, priority, at_once=False)
    assert loop.turn(2) == "aaaaaaaarruu"
    assert loop.turn(99) == "a" * 32 + "r" * 4 + "u" * 8, "the slices grow with the other work"
    assert loop.wakes_count == 3


@pytest.mark.parametrize(("others_s", "turns_count"), [(0, REST_TURNS), (10, 2)])
def test_reads_rest_after_a_step_that_waited_for_the_disk(others_s, turns_count):
    loop, slow = Loop(), "r" * 30
    loop.run(slow, 9, at_once=False)
    assert [loop.turn(others_s) for _ in range(turns_count + 2)] == [slow, *[""] * turns_count, slow]


def test_long_reads_take_no_more_time_than_the_other_work():
    loop = Loop()
    loop.run("r", 99, at_once=False)
    assert [loop.turn(after_s) for after_s in (0, 2, 9)] == ["r", "rr", "rrrr"]


def test_clients_get_equal_shares_whatever_their_number_of_jobs():
    loop, greedy = Loop(), client("1")
    for name in "abcdef":
        loop.run(name, 99, client=greedy, at_once=False)
    loop.run("x", 99, client=client("2"), at_once=False)
    assert RUNNING_PER_CLIENT_MAX == 4
    assert "".join(loop.turn()[0] for _ in range(10)) == "axbxcxdxax"


def test_a_job_is_cancelled_when_its_client_has_left():
    loop, leaving, pauses = Loop(), client("1"), []
    loop.run("a", 99, client=leaving, paused=lambda: pauses.append(len(loop.steps)))
    loop.turn()
    leaving.done = True
    assert (loop.turn(), loop.outcomes, pauses, loop.scheduler.counts) == ("", [], [8, 21], [0, 0, 0, 0])


@pytest.mark.parametrize("at_once", [True, False])
def test_an_error_for_the_client_is_the_outcome_and_any_other_is_raised(at_once):
    def failing(error):
        yield
        raise error

    outcomes = []
    unsliced().run(failing(Compacted()), outcomes.append, READING, at_once=at_once)
    assert [type(each) for each in outcomes] == [Compacted]
    with pytest.raises(KeyError):
        unsliced().run(failing(KeyError()), outcomes.append, READING, at_once=at_once)
