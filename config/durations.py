"""Durations in Go's notation (``1h30m``, ``100ms``), which etcd's flags and messages use.

Parsed and formatted as whole nanoseconds, so that a value is printed exactly as it was read.  Config holds seconds.
"""

from __future__ import annotations

import re

from actcd.config.errors import BadValue

NANOSECONDS_PER_S = 1_000_000_000
EXPECTED_DURATION = "expected a number with the unit ms, s, m or h, such as 500ms, 1m30s or 24h for a day"
_NANOSECONDS_MAX = 2**63 - 1
_UNITS_NS = {
    "ns": 1,
    "us": 1_000,
    "µs": 1_000,  # the micro sign
    "\N{GREEK SMALL LETTER MU}s": 1_000,
    "ms": 1_000_000,
    "s": NANOSECONDS_PER_S,
    "m": 60 * NANOSECONDS_PER_S,
    "h": 3600 * NANOSECONDS_PER_S,
}
_PART = re.compile(r"(\d{1,500}(?:\.\d{0,500})?|\.\d{1,500})(ns|us|µs|\u03bcs|ms|s|m|h)", re.ASCII)


def parse_duration_s(text: str) -> float:
    """Parse a duration; raise BadValue, which begins with the text of Go's flag package."""
    return to_seconds(_parse_nanoseconds(text))


def to_seconds(nanoseconds: int) -> float:
    """Convert *nanoseconds* to seconds; raise BadValue if they exceed Go's Duration."""
    if abs(nanoseconds) > _NANOSECONDS_MAX:
        raise BadValue("value out of range: the longest duration is 2562047h")
    return nanoseconds / NANOSECONDS_PER_S


def to_nanoseconds(seconds: float) -> int:
    """Return the whole nanoseconds nearest to *seconds*."""
    return round(seconds * NANOSECONDS_PER_S)


def format_duration(seconds: float) -> str:
    """Return *seconds* as Go prints a Duration: ``1h30m0s``, ``100ms``, ``0s``."""
    nanoseconds = to_nanoseconds(seconds)
    sign, nanoseconds = ("-", -nanoseconds) if nanoseconds < 0 else ("", nanoseconds)
    if nanoseconds == 0:
        return "0s"
    if nanoseconds < NANOSECONDS_PER_S:
        unit = next(unit for unit in ("ms", "µs", "ns") if nanoseconds >= _UNITS_NS[unit])
        return f"{sign}{_decimal(nanoseconds, _UNITS_NS[unit])}{unit}"
    minutes, below_ns = divmod(nanoseconds, _UNITS_NS["m"])
    hours, minutes = divmod(minutes, 60)
    head = f"{hours}h{minutes}m" if hours else f"{minutes}m" if minutes else ""
    return f"{sign}{head}{_decimal(below_ns, NANOSECONDS_PER_S)}s"


def _parse_nanoseconds(text: str) -> int:
    body = text.removeprefix("-") if text.startswith("-") else text.removeprefix("+")
    if body == "0":
        return 0
    total = position = 0
    while part := _PART.match(body, position):
        whole, _, rest = part[1].partition(".")
        total += int(whole + rest) * _UNITS_NS[part[2]] // 10 ** len(rest)
        position = part.end()
    if not body or position != len(body) or total > _NANOSECONDS_MAX:
        raise BadValue(f"parse error: {EXPECTED_DURATION}")
    return -total if text.startswith("-") else total


def _decimal(amount: int, unit: int) -> str:
    whole, rest = divmod(amount, unit)
    digits = f"{rest:0{len(str(unit)) - 1}d}".rstrip("0")  # unit is a power of ten
    return f"{whole}.{digits}" if digits else str(whole)
