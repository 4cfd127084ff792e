"""AlarmStore and Quota: which writes an alarm or a full store blocks."""

from __future__ import annotations

import pytest

from actcd.core.alarms.alarm_store import Alarm, AlarmStore
from actcd.core.alarms.quota import DEFAULT_QUOTA_BYTES, Quota
from actcd.core.errors import CorruptCluster, NoSpace
from actcd.core.types import MemberId

ONE, TWO = MemberId(1), MemberId(2)


def test_an_alarm_is_raised_once_per_member() -> None:
    """Activating an active alarm again reports no change."""
    store = AlarmStore()
    assert store.activate(ONE, Alarm.NOSPACE)
    assert not store.activate(ONE, Alarm.NOSPACE)
    assert store.activate(TWO, Alarm.NOSPACE)
    assert store.activate(ONE, Alarm.CORRUPT)


def test_none_is_no_alarm() -> None:
    """Clients send NONE to ask for all kinds of alarms. Activating it changes nothing."""
    store = AlarmStore()
    assert not store.activate(ONE, Alarm.NONE)
    assert not store.deactivate(ONE, Alarm.NONE)
    assert store.active() == []


def test_list_all_or_of_one_kind() -> None:
    """Alarms are listed in a fixed order, so that all members return the same list."""
    store = AlarmStore()
    store.activate(TWO, Alarm.CORRUPT)
    store.activate(TWO, Alarm.NOSPACE)
    store.activate(ONE, Alarm.NOSPACE)
    assert store.active() == [(ONE, Alarm.NOSPACE), (TWO, Alarm.NOSPACE), (TWO, Alarm.CORRUPT)]
    assert store.active(Alarm.CORRUPT) == [(TWO, Alarm.CORRUPT)]


def test_nospace_stops_growth_only() -> None:
    """Deletes and compactions stay allowed, because they free space."""
    store = AlarmStore()
    store.activate(TWO, Alarm.NOSPACE)
    store.check_write()
    with pytest.raises(NoSpace):
        store.check_growth()


def test_corrupt_stops_every_write_and_comes_first() -> None:
    """Members with different data must not diverge further, so CORRUPT blocks even the writes that free space."""
    store = AlarmStore()
    store.activate(ONE, Alarm.NOSPACE)
    store.activate(ONE, Alarm.CORRUPT)
    for check in (store.check_write, store.check_growth):
        with pytest.raises(CorruptCluster):
            check()


def test_writes_go_on_when_the_last_member_is_clear() -> None:
    """NOSPACE holds for the whole cluster until its last member is clear."""
    store = AlarmStore()
    store.check_growth()
    store.activate(ONE, Alarm.NOSPACE)
    store.activate(TWO, Alarm.NOSPACE)
    assert store.deactivate(ONE, Alarm.NOSPACE)
    assert not store.deactivate(ONE, Alarm.NOSPACE)
    with pytest.raises(NoSpace):
        store.check_growth()
    assert store.deactivate(TWO, Alarm.NOSPACE)
    store.check_growth()


@pytest.mark.parametrize("number", [3, 99, -1])
def test_an_unknown_alarm_is_kept_and_forbids_nothing(number: int) -> None:
    """Clients may send any number. An unknown alarm must not crash the member that applies it."""
    store = AlarmStore()
    assert store.activate(ONE, Alarm(number))
    assert not store.activate(ONE, Alarm(number))
    assert [(member, int(alarm)) for member, alarm in store.active()] == [(ONE, number)]
    assert [int(alarm) for _, alarm in store.active(Alarm(number))] == [number]
    store.check_growth()
    assert store.deactivate(ONE, Alarm(number))
    assert store.active() == []


def test_an_alarm_is_a_number() -> None:
    """Any other type is a programming error."""
    with pytest.raises(ValueError, match="NOSPACE"):
        Alarm("NOSPACE")


@pytest.mark.parametrize(("configured", "limit"), [(0, DEFAULT_QUOTA_BYTES), (-1, None), (5000, 5000)])
def test_quota_as_configured(configured: int, limit: int | None) -> None:
    """0 means the default of 2 GiB; a negative number means no limit."""
    assert Quota(configured).limit_bytes == limit


@pytest.mark.parametrize(
    ("data_bytes", "cost_bytes", "room"),
    [(0, 999, True), (0, 1000, False), (999, 1, False), (998, 1, True), (5000, 1, False), (5000, 0, True)],
)
def test_quota_is_reached_before_it_is_exceeded(data_bytes: int, cost_bytes: int, room: bool) -> None:
    """Size plus cost must stay below the quota. A write without cost always fits."""
    assert Quota(1000).has_room(data_bytes=data_bytes, cost_bytes=cost_bytes) is room
    assert Quota(-1).has_room(data_bytes=data_bytes, cost_bytes=cost_bytes)
