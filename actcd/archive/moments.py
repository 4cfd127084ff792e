"""Moments as people type them: "2026-12-23 10:15", "yesterday 9:30", "1h30m ago", and the output of `date`.

Times without a zone are local. A moment includes everything that happened until then, so 10:15 excludes the changes of
that minute. A text with two meanings is an error: libraries for dates guess instead, and a restore must not.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from actcd.archive.errors import ArchiveError

_SECONDS: Final = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86_400),
    **dict.fromkeys(("w", "week", "weeks"), 604_800),
}
_AMOUNT: Final = r"(\d+(?:\.\d+)?|an? ) ?([a-z]+)"
_AGO: Final = re.compile(rf"(?:{_AMOUNT},? (?:and )?|{_AMOUNT}(?=\d))+ago", re.ASCII)
_DAYS_AGO: Final = {"today": 0, "yesterday": 1}
_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_WEEKDAYS: Final = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_OFFSETS_H: Final = {
    **dict.fromkeys(("Z", "UTC", "GMT", "WET"), 0),
    "WEST": 1,
    "CET": 1,
    "CEST": 2,
    "EET": 2,
    "EEST": 3,
    "MSK": 3,
    "JST": 9,
    "KST": 9,
    "EDT": -4,
    "EST": -5,
    "MDT": -6,
    "MST": -7,
    "PDT": -7,
    "PST": -8,
}
"""Abbreviations with one usual meaning. Others, such as CST and IST, are accepted only for the local zone."""
_CLOCK: Final = r"(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<part>\d+))?)?(?: ?(?P<half>[ap]m))?"
_ZONE: Final = r"(?: ?(?P<zone>[+-]\d\d(?::?\d\d)?|[a-z][a-z_/+-]*\d*))?"
_WEEKDAY: Final = rf"(?:(?P<weekday>{'|'.join(_WEEKDAYS)}),? )?"
_MONTH: Final = rf"(?P<month>{'|'.join(_MONTHS)})"
_FORMS: Final = tuple(
    re.compile(form, re.ASCII | re.IGNORECASE)
    for form in (
        rf"(?:(?P<relative>today|yesterday),? (?:at )?)?{_CLOCK}{_ZONE}",
        rf"(?P<year>\d{{4}})-(?P<month>\d\d?)-(?P<day>\d\d?)[ T_]{_CLOCK}{_ZONE}",
        rf"{_WEEKDAY}{_MONTH} (?P<day>\d\d?) {_CLOCK}{_ZONE} (?P<year>\d{{4}})",
        rf"{_WEEKDAY}(?P<day>\d\d?) {_MONTH} {_CLOCK}{_ZONE} (?P<year>\d{{4}})",
        rf"{_WEEKDAY}(?P<day>\d\d?) {_MONTH} (?P<year>\d{{4}}) {_CLOCK}{_ZONE}",
    )
)
_SHORT_ISO: Final = re.compile(
    rf"(?P<iso>\d{{4}}-?(?:\d\d-?\d\d|W\d\d-?\d)(?:[ T]\d\d(?:\d\d(?:\d\d(?:[.,]\d+)?)?)?)?)(?!\d){_ZONE}",
    re.ASCII | re.IGNORECASE,
)
"""The forms of ISO 8601 without colons. Only seconds can have a fraction, so "10.15" is none of them."""
_EXAMPLES: Final = '"2026-12-23 10:15", "2026-12-23T10:15:30+01:00", "yesterday 10:15" and "1h30m ago"'


class BadMoment(ArchiveError):
    """The text is not a time."""


class _Unclear(ValueError):
    """The text has the form of a time, but not exactly one meaning."""


def read_moment(text: str, now: datetime) -> int:
    """Return the time in *text* in ms since 1970. Raises BadMoment."""
    try:
        return milliseconds(_read(" ".join(text.split()), now))
    except _Unclear as error:
        raise BadMoment(f"{text!r} is not a time: {error}") from error
    except (OverflowError, OSError, ValueError) as error:
        raise BadMoment(f"{text!r} is not a time. Valid are for example {_EXAMPLES}") from error


def is_now(text: str) -> bool:
    return text.strip().lower() == "now"


def _read(given: str, now: datetime) -> datetime:
    lower = given.lower()
    if lower in {"now", "yesterday"}:
        return now - timedelta(days=_DAYS_AGO.get(lower, 0))
    if _AGO.fullmatch(lower):
        return now - timedelta(seconds=sum(_seconds(*each) for each in re.findall(_AMOUNT, lower)))
    if found := next(filter(None, (form.fullmatch(given) for form in _FORMS)), None):
        fields = {name: value for name, value in found.groupdict().items() if value}
        zone = _zone(fields.get("zone", ""), now)
        clock = datetime.combine(_day(fields, now.astimezone(zone).date()), _clock(fields))
        is_printed = "weekday" in fields  # by `date`, whose abbreviations are exact
        return _in_zone(clock, zone if is_printed else _in_summer(fields.get("zone", ""), clock) or zone)
    if found := _SHORT_ISO.fullmatch(given):
        clock, name = datetime.fromisoformat(found["iso"]), found["zone"] or ""
        return _in_zone(clock, _in_summer(name, clock) or _zone(name, now))
    raise ValueError(given)


def _seconds(count: str, unit: str) -> float:
    if unit not in _SECONDS:
        raise _Unclear(f'{unit!r} is no unit. Use seconds, minutes, hours, days or weeks, as in "0.5s ago"')
    return (1 if count.startswith("a") else float(count)) * _SECONDS[unit]


def _day(fields: dict[str, str], today: date) -> date:
    if "year" not in fields:
        return today - timedelta(days=_DAYS_AGO[fields.get("relative", "today").lower()])
    month = fields["month"].lower()
    day = date(int(fields["year"]), int(month) if month.isdigit() else _MONTHS.index(month) + 1, int(fields["day"]))
    if fields.get("weekday", "").lower() not in {"", _WEEKDAYS[day.weekday()]}:
        raise _Unclear(f"{day} is no {fields['weekday']}")
    return day


def _clock(fields: dict[str, str]) -> time:
    hour = int(fields["hour"])
    if "half" in fields:
        if not 1 <= hour <= 12:
            raise ValueError(hour)
        hour = hour % 12 + 12 * (fields["half"].lower() == "pm")
    return time(hour, int(fields["minute"]), int(fields.get("second", 0)), int(f"{fields.get('part', ''):0<6.6}"))


def _zone(name: str, now: datetime) -> tzinfo | None:
    """Return the zone of this *name*; None for the local one, if the name is empty."""
    if not name:
        return None
    if name[0] in "+-":
        return time.fromisoformat(f"00:00{name}").tzinfo
    for days in (0, 91, 182, 273):  # the local names of summer and winter
        local = (now - timedelta(days=days)).astimezone()
        if local.tzname() == name.upper():
            return local.tzinfo
    if name.upper() in _OFFSETS_H:
        return timezone(timedelta(hours=_OFFSETS_H[name.upper()]))
    try:
        return ZoneInfo(name)
    except ZoneInfoNotFoundError, OSError, ValueError:
        raise _Unclear(f"the zone {name!r} is unknown or ambiguous. Use an offset such as +01:00") from None


def _in_summer(name: str, clock: datetime) -> tzinfo | None:
    """Return the region that *name* stands for, if it has summer time at *clock*: people write CET all year."""
    if name.upper() in {"CET", "EET", "WET"}:
        with suppress(ZoneInfoNotFoundError):
            region = ZoneInfo(name.upper())
            if clock.replace(tzinfo=region, fold=1).dst():
                return region
    return None


def _in_zone(clock: datetime, zone: tzinfo | None) -> datetime:
    first, second = (clock.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    if first != second:
        raise _Unclear("the clocks were changed then, so it occurs twice or never. Add an offset such as +01:00")
    return first


def milliseconds(date: datetime) -> int:
    """Return *date* in ms since 1970, rounded down. Without a zone it is local."""
    return (date.astimezone(UTC) - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)


def show_moment(time_ms: int) -> str:
    """Return a time in the local zone, in the format that read_moment() accepts."""
    date = datetime.fromtimestamp(time_ms // 1000, UTC).astimezone().replace(microsecond=time_ms % 1000 * 1000)
    return date.isoformat(" ", "milliseconds")
