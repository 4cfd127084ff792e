"""The messages of a webhook, its pauses, and the cursors that it trusts."""

import json
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.actors.extensions.cursors import StoredPosition, StoreOrigin
from actcd.client import Event
from actcd.extensions import webhook_times
from actcd.extensions.webhook_connection import retry_after_s
from actcd.extensions.webhook_messages import CHANGED, RELOADED, Limits, Subject, messages

NOW = datetime(2026, 1, 5, 9, 30, 0, 1, UTC)


def put(key, value):
    return Event(**dict.fromkeys(Event._fields, 0) | {"key": key, "value": value, "revision": 7})


@given(st.lists(st.tuples(st.sampled_from([b"a", b"\0", b"\xff", "я".encode()]), st.integers(0, 700))))
def test_pages_are_bounded_name_each_key_once_and_never_look_like_a_whole_reload(values):
    events = [put(str(number), part * count) for number, (part, count) in enumerate(values)]
    sent = list(messages(Subject(RELOADED, "/w/", 1 << 62, 1), events, Limits(1000, skips_oversized=True)))
    bodies = [each.body(NOW.isoformat()) for each in sent]
    data = [json.loads(body)["data"] for body in bodies]
    assert max(map(len, bodies)) <= 1000
    keys = [int(item["key"]) for each in data for item in each["changes"] + each.get("skipped", [])]
    assert sorted(keys) == list(range(len(events)))
    assert {each.kind for each in sent} == {RELOADED if len(sent) == 1 else CHANGED}
    if len(sent) > 1:
        places = [(each["page"]["number"], each["page"]["last"]) for each in data]
        assert places == [(number, number == len(sent)) for number in range(1, len(sent) + 1)]


def test_an_oversized_change_is_sent_alone_by_default():
    sent = messages(Subject(CHANGED, "", 7, 1), [put("a", b""), put("b", b"x" * 2000), put("c", b"")], Limits(1000))
    assert [[item["key"] for item in each.data["changes"]] for each in sent] == [["a"], ["b"], ["c"]]


@pytest.mark.parametrize(
    ("header", "wait_s"),
    [
        ("60 ", 60),
        ("9" * 5000, 3600),
        ("Mon, 05 Jan 2026 09:32:00 GMT", 120),
        ("Mon Jan  5 09:32:00 2026", 120),
        *((header, 0) for header in ("Mon, 05 Jan 2020 09:32:00 GMT", "", "-1", "nan", "²")),
    ],
    ids=lambda value: str(value)[:20],
)
def test_retry_after(header, wait_s):
    assert round(retry_after_s(header, NOW)) == wait_s


def test_a_cursor_counts_only_in_the_store_that_wrote_it():
    cursor = StoredPosition(10, 77, 2**64 - 1)
    value = cursor.encode().encode()
    origins = (StoreOrigin(77), StoreOrigin(77, 10), StoreOrigin(77, 11), StoreOrigin(78))
    assert [origin.cursor_in(value, 11) for origin in origins] == [cursor, cursor, None, None]


def test_the_last_release_and_this_one_read_each_others_cursors():
    value = StoredPosition(10, 77, 5).encode()
    assert (value.isdigit(), int(value[:20])) == (True, 10)
    assert StoreOrigin(77).cursor_in(b"10", 11) == StoredPosition(10, 0, 0)


def test_the_time_of_the_oldest_undelivered_revision_stays_while_samples_are_dropped(monkeypatch):
    monkeypatch.setattr(webhook_times, "SAMPLES_MAX", 4)
    times = webhook_times.RevisionTimes(iter(range(8, 100)).__next__, lambda: 6)
    first = times.time_of(7)
    for _ in range(20):
        times.sample()
    sampled = datetime.now(UTC)
    assert first == times.time_of(7) <= times.time_of(20) <= sampled <= times.time_of(99)
