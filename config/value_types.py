"""The types of settings' values: how each is parsed from a flag, a variable or the file, and shown.

This module checks only the syntax; validators.py checks the meaning.  Parsers raise BadValue with the texts of Go,
which etcd's users know.  Spec: Go's ``flag`` and ``strconv``, etcd's ``pkg/flags``.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple, NoReturn

from actcd.config.booleans import parse_bool
from actcd.config.durations import format_duration, parse_duration_s, to_nanoseconds, to_seconds
from actcd.config.errors import BadValue
from actcd.config.extensions import ExtensionEntry, read_extensions, write_extensions
from actcd.config.feature_gates import GateSwitch, format_gates, parse_gates
from actcd.config.limits import read_limits, write_limits
from actcd.config.seats import read_seats
from actcd.config.urls import InitialMember, Url, parse_initial_cluster, parse_urls
from actcd.config.whole_numbers import DIGITS_MAX, expected_number
from actcd.core.secret import Secret
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.seats.listed import Seat
    from actcd.core.usage.limits import Limit


_NUMBER = re.compile(r"[+-]?(0[xX](_?[0-9a-fA-F])+|0[bB](_?[01])+|0[oO](_?[0-7])+|0(_?[0-7])*|[1-9](_?[0-9])*)")
_PLAIN_NANOSECONDS_MIN = 1_000_000
"""A smaller duration without a unit was meant in seconds or milliseconds."""


class ValueType[T](NamedTuple):
    """Parsers and formatters for values of one type."""

    name: str
    from_text: Callable[[str], T]
    from_file: Callable[[object], T]
    to_text: Callable[[T], str]
    """Formats the value as a flag's text."""
    to_file: Callable[[T], object]
    """Converts the value to plain YAML data."""
    is_switch: bool = False
    """Whether the flag without a value means true, as for Go's boolean flags."""
    empty_is_unset: bool = False
    """Whether an empty text in the file means the default."""
    empty_flag_is_unset: bool = False
    """Whether an empty flag means the default, too."""
    is_text_in_etcd: bool = False
    """Whether etcd accepts any text when it parses the flag, and rejects it only on use.  This decides the exit
    code."""
    input: Input = Input.TEXT
    """Selects the reader that the parsed value goes through."""


def _describe(value: object) -> str:
    match value:
        case bool():
            return f"the boolean {str(value).lower()}"
        case int() | float():
            return f"the number {value}"
        case str():
            return f'the text "{value}"'
        case list():
            return "a list"
        case dict():
            return "an object"
        case _:
            return f"{value}"


def _text_of(value: object) -> str:
    if not isinstance(value, str):
        raise BadValue(f"expected a text (put it into quotes), found {_describe(value)}")
    return value


def _joined(value: object) -> str:
    """Return a text of comma-separated parts, which may also be a YAML list."""
    return ",".join(map(_text_of, value)) if isinstance(value, list) else _text_of(value)


def _texts_of(value: object) -> tuple[str, ...]:
    if not isinstance(value, list):
        raise BadValue(f"expected a list of texts, found {_describe(value)}")
    return tuple(sorted({_text_of(item) for item in value}))


def _bool_of(value: object) -> bool:
    if not isinstance(value, bool):
        raise BadValue(f"expected true or false, found {_describe(value)}")
    return value


def _split(text: str) -> tuple[str, ...]:
    return tuple(sorted({part.strip() for part in text.split(",") if part.strip()}))


def _duration_of(value: object) -> float:
    """Accept nanoseconds, as in etcd's files, and also texts such as ``5s``, which are easier to read."""
    if isinstance(value, str):
        return _duration_of(int(value)) if re.fullmatch(r"-?[1-9][0-9]{0,19}", value) else parse_duration_s(value)
    if isinstance(value, bool) or not isinstance(value, int):
        raise BadValue(f"expected whole nanoseconds or a duration such as 5s, found {_describe(value)}")
    if 0 < value < _PLAIN_NANOSECONDS_MIN:
        raise BadValue(f"a plain number means nanoseconds; write its unit, as in {value}s or {value}ms")
    return to_seconds(value)


def _duration_in_file(duration_s: float) -> int | str:
    nanoseconds = to_nanoseconds(duration_s)
    return format_duration(duration_s) if 0 < nanoseconds < _PLAIN_NANOSECONDS_MIN else nanoseconds


def _number(name: str, least: int, most: int) -> ValueType[int]:
    expected = expected_number(least, most)

    def within(number: int) -> int:
        if number < 0 <= least:
            raise BadValue(f"parse error: {expected}")  # Go's parser for unsigned numbers accepts no sign
        if not least <= number <= most:
            raise BadValue(f"value out of range: {expected}")
        return number

    def from_text(text: str) -> int:
        if len(text) > DIGITS_MAX or not _NUMBER.fullmatch(text):
            raise BadValue(f"parse error: {expected}")
        octal = re.fullmatch(r"[+-]?0[0-7_]+", text)
        return within(int(text, 8 if octal else 0))

    def from_file(value: object) -> int:
        if isinstance(value, str) and len(value) <= DIGITS_MAX and _NUMBER.fullmatch(value):
            return from_text(value)  # templates put numbers into quotes
        if isinstance(value, bool) or not isinstance(value, int):
            raise BadValue(f"{expected}, found {_describe(value)}")
        return within(value)

    return ValueType(name, from_text, from_file, str, lambda number: number, input=Input.NUMBER)


def choice(*options: str, rule: str = 'must be one of {options}, not "{value}"') -> ValueType[str]:
    """Return the type of a text that must be one of *options*; *rule* is the error for any other text."""

    def from_text(text: str) -> str:
        if text not in options:
            raise BadValue(rule.format(options=", ".join(options), value=text))
        return text

    return ValueType(
        "|".join(options), from_text, lambda value: from_text(_text_of(value)), str, str, empty_is_unset=True
    )


def _join_members(members: tuple[InitialMember, ...]) -> str:
    return ",".join(f"{member.name}={url}" for member in members for url in member.peer_urls)


def _join_urls(urls: tuple[Url, ...]) -> str:
    return ",".join(str(url) for url in urls)


def _proxy_of(value: object) -> str:
    """Parse one of off, readonly and on.  YAML converts off and on to booleans."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return _PROXY_WORDS.from_text(_text_of(value))


def _level_of(value: object) -> str:
    """Parse a version such as 3.7, which YAML converts to a number."""
    return _LEVELS.from_text(str(value) if isinstance(value, float) else _text_of(value))


def _log_level(text: str) -> str:
    """Parse a log level, in any case; an empty text means info."""
    return _LOG_LEVELS.from_text({"": "info", "warning": "warn"}.get(text.lower(), text.lower()))


_LOG_LEVELS = choice("debug", "info", "warn", "error", "dpanic", "panic", "fatal", rule='unrecognized level: "{value}"')
LOG_LEVEL: ValueType[str] = ValueType(_LOG_LEVELS.name, _log_level, lambda value: _log_level(_text_of(value)), str, str)
_V2_STAGES = choice("write-only", "write-only-drop-data", "gone", rule='invalid value "{value}"')


def _enforced(text: str) -> str:
    """Check *text*, and return the only stage that etcd still has."""
    _V2_STAGES.from_text(text)
    return "write-only"


V2_DEPRECATION: ValueType[str] = ValueType(
    _V2_STAGES.name, _enforced, lambda value: _enforced(_text_of(value)), str, str, empty_is_unset=True
)
_PROXY_WORDS = choice("off", "readonly", "on")
PROXY: ValueType[str] = ValueType("off|readonly|on", _PROXY_WORDS.from_text, _proxy_of, str, str, empty_is_unset=True)
_LEVELS = choice("3.5", "3.6", "3.7")
LEVEL: ValueType[str] = ValueType("3.5|3.6|3.7", _LEVELS.from_text, _level_of, str, str, empty_is_unset=True)
TEXT: ValueType[str] = ValueType("text", str, _text_of, str, str)
WRITTEN_PATH: ValueType[str] = TEXT._replace(input=Input.WRITTEN_PATH)
DATA_PATH: ValueType[str] = TEXT._replace(input=Input.DATA_PATH)
READ_PATH: ValueType[str] = TEXT._replace(input=Input.READ_PATH)
SECRET: ValueType[Secret] = ValueType(
    "text", Secret, lambda value: Secret(_text_of(value)), str, str, input=Input.PASSWORD
)
SWITCH: ValueType[bool] = ValueType("boolean", parse_bool, _bool_of, lambda on: str(on).lower(), bool, is_switch=True)
SIGNED: ValueType[int] = _number("integer", -(2**63), 2**63 - 1)
UNSIGNED: ValueType[int] = _number("unsigned integer", 0, 2**64 - 1)
UNSIGNED_32: ValueType[int] = _number("unsigned integer", 0, 2**32 - 1)
DURATION_S: ValueType[float] = ValueType(
    "duration", parse_duration_s, _duration_of, format_duration, _duration_in_file, input=Input.DURATION
)
URLS: ValueType[tuple[Url, ...]] = ValueType(
    "URLs",
    parse_urls,
    lambda value: parse_urls(_joined(value)),
    _join_urls,
    _join_urls,
    empty_is_unset=True,
    empty_flag_is_unset=True,
)
OPTIONAL_URLS: ValueType[tuple[Url, ...]] = ValueType(
    "URLs",
    lambda text: parse_urls(text) if text else (),
    lambda value: parse_urls(text) if (text := _joined(value)) else (),
    _join_urls,
    _join_urls,
)
INITIAL_CLUSTER: ValueType[tuple[InitialMember, ...]] = ValueType(
    "name=URL pairs",
    parse_initial_cluster,
    lambda value: parse_initial_cluster(_joined(value)),
    _join_members,
    _join_members,
    is_text_in_etcd=True,
)
SEATS: ValueType[tuple[Seat, ...]] = ValueType(
    "name=URL pairs",
    read_seats,
    read_seats,
    lambda seats: ",".join(map(str, seats)),
    lambda seats: [str(seat) for seat in seats],
)
ALLOWED: ValueType[tuple[str, ...]] = ValueType(
    "list", _split, lambda value: _split(_joined(value)), ",".join, ",".join
)
"""Comma-separated in flags and in the file, which may also have a list."""
LIST: ValueType[tuple[str, ...]] = ValueType("list", _split, _texts_of, ",".join, list)
"""Comma-separated in a flag, a YAML list in the file."""
LOG_OUTPUTS: ValueType[tuple[str, ...]] = LIST._replace(
    from_file=lambda value: _split(value) if isinstance(value, str) else _texts_of(value),
    empty_is_unset=True,
    input=Input.WRITTEN_PATH,
)
"""Has paths among other words, and so does TOKEN_OPTIONS. load.py finds them. Files for etcd 3.3 have a text."""
TOKEN_OPTIONS: ValueType[str] = TEXT._replace(input=Input.READ_PATH)
GATES: ValueType[tuple[GateSwitch, ...]] = ValueType(
    "feature gates", parse_gates, lambda value: parse_gates(_text_of(value)), format_gates, format_gates
)


def _no_flag(text: str) -> NoReturn:
    raise BadValue(f'can be set in the configuration file only, not as "{text}"')


EXTENSIONS: ValueType[tuple[ExtensionEntry, ...]] = ValueType(
    "list of {actor, options}", _no_flag, read_extensions, str, write_extensions
)
LIMITS: ValueType[tuple[Limit, ...]] = ValueType(
    "list of limits", _no_flag, read_limits, lambda limits: ", ".join(each.name for each in limits), write_limits
)
