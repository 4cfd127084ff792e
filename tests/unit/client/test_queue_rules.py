"""The pauses of failing jobs, and the arguments of queues."""

import pytest

from actcd import Client
from actcd.client.queues.entries import State, state_after
from actcd.client.queues.layout import END, FIRST, layout_of
from actcd.client.queues.sections import Sections


@pytest.mark.parametrize(
    ("failures_count", "failures_max", "result"),
    [
        (1, 1, (State.FAILED, 0)),
        (1, 2, (State.WAITING, 0)),
        (2, 3, (State.PAUSED, 4)),
        (4, 3, (State.FAILED, 0)),
        (10**9, None, (State.PAUSED, 3600)),
    ],
)
def test_the_state_after_a_failure(failures_count, failures_max, result):
    assert state_after(failures_count, failures_max) == result


def test_five_attempts_outlast_an_outage_of_45_seconds():
    assert sum(state_after(count, 5)[1] for count in range(1, 5)) > 45


@pytest.mark.parametrize(
    ("options", "error"),
    [({"attempts": 0}, ValueError), ({"attempts": "3"}, TypeError), ({"stop": True}, TypeError)],
)
def test_wrong_options_are_refused_before_a_job_is_taken(options, error):
    with Client("unix:///absent") as client, pytest.raises(error):
        client.queue("q").take(**options)


def test_only_an_event_after_the_last_look_is_news():
    sections = Sections(layout_of("q", has_priorities=False), 0)
    sections.note_oldest((FIRST, END), 7)
    assert [sections.note_event(b"1" * 19, revision, 0) for revision in (7, 8)] == [False, True]
