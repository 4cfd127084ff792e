"""The period of a job outlasts its instance."""

from dataclasses import dataclass
from functools import partial

import pytest

from actcd.actors.extensions.periods import UNSTORED_S_MAX, time_left_s
from actcd.core.prefixes import CURSORS
from actcd.extension import ExtensionActor
from actcd.testing import Cluster, ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, entry, logged
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


class Hourly(ExtensionActor):
    @dataclass
    class Options:
        every_s: float = 3600

    def setup(self):
        self.node.every(self.node.options.every_s, self.count)

    def count(self, key="runs"):
        self.client.update(key, lambda old: int(old or 0) + 1)


class AtLeader(Hourly):
    leader_only = True


class Twins(Hourly):
    def setup(self):
        self.node.every(3600, partial(self.count, "hourly"))
        self.node.every(7200, partial(self.count, "rare"))


class Local(ExtensionActor):
    def setup(self):
        self.runs = []
        self.node.every(65, lambda: self.runs.append(None))

    def on_receive(self, _message):
        return len(self.runs)


class Crashing(Hourly):
    def count(self):
        super().count()
        raise SystemExit("after its write")


class Failing(Hourly):
    def count(self):
        super().count()
        if not self.client.get("mended"):
            raise OSError("the receiver is down")


def runs(node, key="runs"):
    item = node.client.get(key)
    return int(item.text) if item else 0


def test_hourly_jobs_run_although_their_member_restarts_more_often():
    with Node(extensions=[entry(Twins)]) as node:
        for _ in range(5):
            node.advance("50m")
            node.restart()
        assert (runs(node, "hourly"), runs(node, "rare")) == (4, 2)


def test_the_next_leader_goes_on_with_the_period():
    with Cluster(extensions=[entry(AtLeader, options={"every-s": 200})]) as cluster:
        first = cluster.leader
        wait_for(lambda: first.client.count(prefix=CURSORS), WAIT_S, "the period has begun")
        cluster.advance("100s")
        first.kill()
        second = cluster.leader
        wait_for(lambda: second.extension("AtLeader").is_alive(), WAIT_S, "the job has a new instance")
        cluster.advance("20s")
        assert runs(second) == 0
        cluster.advance("90s")
        assert runs(second) == 1


def test_a_job_stores_no_period_while_there_is_no_leader():
    with Cluster(2, extensions=[entry(Local)]) as cluster:
        first, second = cluster.nodes
        wait_for(lambda: first.client.count(prefix=CURSORS) == 2, WAIT_S, "the periods have begun")
        second.kill()
        cluster.advance("70s")
        assert first.extension("Local").ask("the number of runs", timeout=WAIT_S) == 1
        assert logged(first, "extension-attempt-failed") == []


def test_a_crash_does_not_repeat_the_job_before_its_next_period():
    with Node(extensions=[entry(Crashing)]) as node:
        node.advance("61m")
        wait_for(lambda: node.extension("Crashing").is_alive(), WAIT_S, "the job has a new instance")
        node.advance("10m")
        assert runs(node) == 1
        with pytest.raises(ExtensionError):
            node.check_extensions()


def test_a_failed_job_is_still_due_after_a_restart():
    with Node(extensions=[entry(Failing, options={"every-s": 200})]) as node:
        node.advance("270s")
        assert runs(node) == 1
        node.restart()
        node.advance("70s")
        assert runs(node) == 2
        wait_for(lambda: len(logged(node, "extension-failing")) == 2, WAIT_S, "it counts as failing again")
        node.client.put("mended", "yes")
        for _ in range(2):
            node.restart()
            node.advance("10s")
            assert runs(node) == 3


@pytest.mark.parametrize(("every_s", "count"), [(UNSTORED_S_MAX, 0), (UNSTORED_S_MAX + 1, 1)])
def test_only_a_long_period_costs_writes(every_s, count):
    with Node(extensions=[entry(Hourly, options={"every-s": every_s})]) as node:
        node.advance("70s")
        assert (runs(node), node.client.count(prefix=CURSORS)) == (1, count)


@pytest.mark.parametrize(
    ("stored", "left_s"),
    [
        (b"1000.0", 100),
        (b"970.0", 70),
        (b"0.0", 0),
        (b"1000.1", None),
        (b"nan", None),
        (b"\xff", None),
    ],
)
def test_a_period_begins_anew_unless_a_past_time_is_stored(stored, left_s):
    assert time_left_s(stored, 1000, 100) == left_s
