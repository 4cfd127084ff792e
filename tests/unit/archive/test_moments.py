"""Times as people type them."""

import contextlib
from datetime import UTC, datetime, timedelta, timezone

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.archive.moments import BadMoment, read_moment, show_moment

NOW = datetime(2026, 12, 23, 12, 0, tzinfo=timezone(timedelta(hours=1)))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("2026-12-23T10:15Z", "2026-12-23T10:15"),
        ("2026-12-23 10:15:30.500 UTC", "2026-12-23T10:15:30.500"),
        ("2026-12-23T10:15:30+01:00", "2026-12-23T09:15:30"),
        ("2026-12-23 10:15 +0100", "2026-12-23T09:15"),
        (" 2026-12-23  10:15  Europe/Berlin\n", "2026-12-23T09:15"),
        ("20261223T101500Z", "2026-12-23T10:15"),
        ("10 minutes ago", "2026-12-23T10:50"),
        ("1 hour ago", "2026-12-23T10:00"),
        ("1.5h ago", "2026-12-23T09:30"),
        ("2 days ago", "2026-12-21T11:00"),
        ("30 sec ago", "2026-12-23T10:59:30"),
        ("yesterday", "2026-12-22T11:00"),
        ("1h30m ago", "2026-12-23T09:30"),
        ("1 hour and 30 minutes ago", "2026-12-23T09:30"),
        ("2 hrs ago", "2026-12-23T09:00"),
        ("an hour ago", "2026-12-23T10:00"),
        ("10:15 UTC", "2026-12-23T10:15"),
        ("Yesterday 9:15pm UTC", "2026-12-22T21:15"),
        ("2026-12-23 9:15 +01", "2026-12-23T08:15"),
        ("2026-07-23 10:15 CEST", "2026-07-23T08:15"),
        ("2026-07-23 10:15 CET", "2026-07-23T08:15"),
        ("2026-10-25 02:30 CET", "2026-10-25T01:30"),
        ("Thu Jul 23 10:15:30 CET 2026", "2026-07-23T09:15:30"),
        ("2026-12-23 10:15:30,123456789+00:00", "2026-12-23T10:15:30.123"),
        ("Wed Dec 23 10:15:30 CET 2026", "2026-12-23T09:15:30"),
        ("Thu Dec  3 12:15:30 AM UTC 2026", "2026-12-03T00:15:30"),
        ("Wed 23 Dec 10:15:30 GMT 2026", "2026-12-23T10:15:30"),
        ("Wed 23 Dec 2026 10:15:30 PM EST", "2026-12-24T03:15:30"),
        ("Wed, 23 Dec 2026 10:15:30 +0100", "2026-12-23T09:15:30"),
        ("2026-12-23 UTC", "2026-12-23T00:00"),
        ("now", "2026-12-23T11:00"),
    ],
)
def test_times_with_a_zone(text, expected):
    time_ms = read_moment(text, NOW)
    assert datetime.fromtimestamp(time_ms / 1000, UTC) == datetime.fromisoformat(expected).replace(tzinfo=UTC)


def test_a_time_without_a_zone_is_local():
    local = datetime(2026, 12, 23, 10, 15).astimezone()
    assert read_moment("2026-12-23 10:15", NOW) == local.timestamp() * 1000
    assert read_moment("2026-12-23 10:15", NOW) == read_moment("10:15", local)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "soon",
        "10.15",
        "2026-12-23 10.15",
        "2026-12-23 10:15.5",
        "500ms ago",
        "1 month ago",
        "13:15 pm",
        "03/04/2026 10:15",
        "Mon Dec 23 10:15:30 UTC 2026",
        "2026-10-25 02:30 Europe/Berlin",
        "2026-03-29 02:30 Europe/Berlin",
        "2026-13-01",
        "2026-12-23 10:15 Mars/Base",
        "99999999999 weeks ago",
        "-5 minutes ago",
        "2026-12-23 10:15 ../../etc",
    ],
)
def test_other_texts_are_refused(text):
    with pytest.raises(BadMoment, match="is not a time"):
        read_moment(text, NOW)


@given(st.integers(0, 1 << 42))
def test_shown_times_can_be_typed(time_ms):
    assert read_moment(show_moment(time_ms), NOW) == time_ms


@given(st.text(max_size=20))
def test_any_text_is_a_time_or_refused(text):
    with contextlib.suppress(BadMoment):
        read_moment(text, NOW)
