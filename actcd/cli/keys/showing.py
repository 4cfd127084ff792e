"""Keys, values and their changes as lines of text.

Keys and values are any bytes. The text contains no control characters of theirs, so it cannot change a terminal or
pretend to be another line.
"""

from __future__ import annotations

import sys
from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.cli.client.quoting import quote
from actcd.cli.keys.differences import GAP_MIN, differences
from actcd.cli.option import switch
from actcd.client.items import decode, encode

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.cli.keys.differences import Place
    from actcd.cli.keys.plan import Change
    from actcd.client.items import Text

SHOW_VALUES: Final = switch("show-values", "Print values, and the reasons of guards")._replace(
    shown_default="on a terminal"
)

_VALUE_LENGTH_MAX: Final = 100
"""Characters that are shown of a value, or of one difference."""
_DIFFERENCES_MAX: Final = 10
"""Differences that are shown for one key."""


def key_text(key: Text) -> str:
    """Return *key* in quotes, unless it is a single printable word."""
    text = decode(encode(key))
    plain = text.isprintable() and " " not in text and not text.startswith('"')
    return text if plain else quote(encode(key))


def value_text(value: bytes) -> str:
    """Return *value* in quotes; of a long one, only the beginning."""
    text = decode(value)
    if len(text) <= _VALUE_LENGTH_MAX:
        return quote(value)
    return f"{quote(encode(text[:_VALUE_LENGTH_MAX]))}... ({len(value)} bytes)"


def change_text(key: Text, before: bytes | None, after: bytes | None) -> str:
    """Return a line with + for a new key, - for a deleted one, or ~ for a changed one.

    The differences of long values follow in indented lines.
    """
    if before is None or after is None:
        return f"{'+' if before is None else '-'} {key_text(key)} {value_text(before or after or b'')}"
    old, new = decode(before), decode(after)
    if max(len(old), len(new)) <= _VALUE_LENGTH_MAX or old == new:
        return f"~ {key_text(key)} {value_text(before)} -> {value_text(after)}"
    places = differences(old, new)
    lines = [
        f"~ {key_text(key)} ({len(before)} -> {len(after)} bytes)",
        *(_place_line(old, place) for place in islice(places, _DIFFERENCES_MAX)),
    ]
    if count := sum(1 for _ in places):
        lines.append(f"and {count} more difference{'s' * (count > 1)}")
    return "\n    ".join(lines)


def _place_line(text: str, place: Place) -> str:
    """Return both sides of a *place* in *text*, between the equal characters around it."""
    start, end = max(place.start - GAP_MIN, 0), place.start + len(place.old)
    head, tail = text[start : place.start], text[end : end + GAP_MIN]

    def side(part: str) -> str:
        if (left_count := len(part) - _VALUE_LENGTH_MAX) > 0:
            return f"{quote(encode(head + part[:_VALUE_LENGTH_MAX]))}... ({left_count} more characters)"
        return quote(encode(head + part + tail)) + "..." * (end + GAP_MIN < len(text))

    return " -> ".join("..." * (start > 0) + side(part) for part in (place.old, place.new))


def shows_values(given: Invocation) -> bool:
    """Whether a preview has values. Without a terminal it may go to a log, where secrets must not appear."""
    return given[SHOW_VALUES] if SHOW_VALUES in given else sys.stdout.isatty()


def planned_text(change: Change, *, with_values: bool) -> str:
    if not with_values:
        return f"{'+' if change.present is None else '-' if change.value is None else '~'} {key_text(change.key)}"
    return change_text(change.key, None if change.present is None else change.present.value, change.value)


def keys_text(count: int) -> str:
    return "1 key" if count == 1 else f"{count} keys"
