"""One state says whether an extension does its work, and the log, the metrics and /debug/vars agree on it."""

import threading
from dataclasses import replace

import pytest

from actcd.actors.extensions.declarations import Declared
from actcd.actors.extensions.jobs import Job
from actcd.actors.messages.extension_config import Configure
from actcd.core.extension_faults import ERRORS_FOR_S, HANGS_AFTER_S, REQUESTS_COUNT_FOR_S, Cause, Failures, Fault
from tests.actors.extension_house import House, failing

FAILING = "an extension is failing"


def skip(house, duration_s):
    """Let time pass for the supervisor, but run no extension."""
    house.dispatcher.later.advance(duration_s)
    house.dispatcher.run()


@pytest.fixture
def blocked():
    """A house whose extension waits in a method, on a thread of its own, until `release` is called."""
    house, began, over = House(), threading.Event(), threading.Event()
    (dispatcher,) = house.running

    def wait_for_the_receiver():
        began.set()
        over.wait()

    dispatcher.tell(Job(wait_for_the_receiver))
    thread = dispatcher.inbox.reader = threading.Thread(target=dispatcher.deliver_next)
    thread.start()
    began.wait()
    house.release = lambda: (over.set(), thread.join())
    yield house
    house.release()


def test_a_call_of_a_minute_is_logged_once_with_its_method_and_stack(blocked):
    skip(blocked, HANGS_AFTER_S - 1)
    assert failing(blocked) == []
    skip(blocked, 1)
    (line,) = blocked.dispatcher.logged(FAILING)
    assert (line["reason"], line["handler"]) == ("hanging", "wait_for_the_receiver")
    assert line["stacktrace"].endswith("in wait\n")
    skip(blocked, HANGS_AFTER_S)
    assert (failing(blocked), blocked.state()["failing"]) == ([("hanging", 0)], True)
    blocked.release()
    assert (failing(blocked), blocked.state()["failing"]) == ([], False)
    assert [len(blocked.dispatcher.logged(text)) for text in (FAILING, "an extension is no longer failing")] == [1, 1]


def test_a_call_may_ask_for_more_time(blocked):
    blocked.probe().node.allow_time(600)
    blocked.probe().node.allow_time(1)
    skip(blocked, 599)
    assert failing(blocked) == []
    skip(blocked, 1)
    assert failing(blocked) == [("hanging", 0)]


def test_an_idle_extension_does_not_hang():
    house = House()
    skip(house, 10 * HANGS_AFTER_S)
    assert failing(house) == []


def run_for(house, duration_s):
    for _ in range(int(duration_s)):
        house.dispatcher.later.advance(1)
        house.run()


def house_with_job(errors):
    """Return a house with a job that runs each ten seconds, and raises the first of *errors* while there is one."""

    def upload():
        if errors:
            raise errors[0]

    house = House()
    house.scripts[0].on_setup = lambda probe: probe.node.every(10, upload)
    house.probe().node.every(10, upload)
    return house


def test_a_job_that_fails_at_every_attempt_counts_until_it_succeeds():
    house = house_with_job(errors := [OSError("no route")])
    run_for(house, 10 + ERRORS_FOR_S - 1)
    assert failing(house) == []
    run_for(house, 1)
    assert failing(house) == [("erroring", 0)]
    (line,) = house.dispatcher.logged(FAILING)
    assert (line["reason"], line["handler"], line["error"]) == ("erroring", "upload", "OSError('no route')")
    assert "in upload" in line["stacktrace"]
    errors.clear()
    run_for(house, 10)
    assert failing(house) == []


def test_a_job_that_sometimes_succeeds_does_not_count():
    house = house_with_job(errors := [])
    for _ in range(3):
        errors.append(OSError())
        run_for(house, ERRORS_FOR_S - 10)
        errors.clear()
        run_for(house, 10)
    assert house.dispatcher.logged(FAILING) == []


def test_a_job_with_a_bug_is_repeated_and_counts_until_its_entry_changes():
    house = house_with_job([ValueError()])
    house.scripts[0].on_setup = lambda _probe: None
    run_for(house, 200)
    assert [line["reason"] for line in house.dispatcher.logged(FAILING)] == ["erroring"]
    assert len(house.dispatcher.logged("a handler of an extension raised an exception")) > 1
    assert house.dispatcher.logged("an extension is no longer failing") == []
    house.tell(Configure({0: replace(house.kinds[0], declared=Declared())}))
    house.run()
    assert failing(house) == []


@pytest.mark.parametrize(
    ("failed_s", "now_s", "counts"),
    [
        ([0] * 5, ERRORS_FOR_S, False),
        ([0] * 4 + [ERRORS_FOR_S - 1], 2 * ERRORS_FOR_S, False),
        ([0] * 3 + [ERRORS_FOR_S], ERRORS_FOR_S, False),
        ([0] * 4 + [ERRORS_FOR_S], ERRORS_FOR_S, True),
        ([0] * 4 + [ERRORS_FOR_S], ERRORS_FOR_S + REQUESTS_COUNT_FOR_S - 1, True),
        ([0] * 4 + [ERRORS_FOR_S], ERRORS_FOR_S + REQUESTS_COUNT_FOR_S, False),
        ([0] * 4 + [REQUESTS_COUNT_FOR_S], REQUESTS_COUNT_FOR_S, False),
    ],
)
def test_a_route_counts_only_while_its_requests_keep_failing(failed_s, now_s, counts):
    failures, fault = Failures(), Fault(Cause.ERRORING, "show")
    for each_s in failed_s:
        failures.note_failure(fault, each_s, is_request=True)
    failures.note_success("another")
    assert failures.lasting(now_s) == (fault if counts else None)
