"""Keys, values and their changes as text on one line each.

Keys and values are any bytes. The text contains no control characters of theirs, so it cannot change a terminal or
pretend to be another line.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

from actcd.cli.client.quoting import quote
from actcd.cli.option import switch
from actcd.client.items import decode, encode

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.cli.keys.plan import Change
    from actcd.client.items import Text

SHOW_VALUES: Final = switch("show-values", "Print the values beside the keys")._replace(shown_default="on a terminal")

_VALUE_LENGTH_MAX: Final = 100
_CONTEXT_BYTES: Final = 30
"""Equal bytes that are shown before the first difference of two long values."""


def key_text(key: Text) -> str:
    """Return *key* in quotes, unless it is a single printable word."""
    text = decode(encode(key))
    plain = text.isprintable() and " " not in text and not text.startswith('"')
    return text if plain else quote(encode(key))


def value_text(value: bytes, start: int = 0) -> str:
    """Return *value* in quotes; of a long one, only the part at *start*."""
    if len(value) <= _VALUE_LENGTH_MAX:
        return quote(value)
    end = start + _VALUE_LENGTH_MAX
    return f"{'...' * (start > 0)}{quote(value[start:end])}{'...' * (end < len(value))} ({len(value)} bytes)"


def values_line(key: Text, before: bytes | None, after: bytes | None) -> str:
    """Return + for a new key, - for a deleted one, or ~ for a changed one, with the place where the values differ."""
    if before is None or after is None:
        return f"{'+' if before is None else '-'} {key_text(key)} {value_text(before or after or b'')}"
    differing = (at for at, (old, new) in enumerate(zip(before, after, strict=False)) if old != new)
    equal_bytes = next(differing, min(len(before), len(after)))
    start = 0 if equal_bytes < _VALUE_LENGTH_MAX else equal_bytes - _CONTEXT_BYTES
    return f"~ {key_text(key)} {value_text(before, start)} -> {value_text(after, start)}"


def shows_values(given: Invocation) -> bool:
    """Whether a preview has values. Without a terminal it may go to a log, where secrets must not appear."""
    return given[SHOW_VALUES] if SHOW_VALUES in given else sys.stdout.isatty()


def planned_line(change: Change, *, with_values: bool) -> str:
    if not with_values:
        return f"{'+' if change.present is None else '-' if change.value is None else '~'} {key_text(change.key)}"
    return values_line(change.key, None if change.present is None else change.present.value, change.value)


def keys_text(count: int) -> str:
    return "1 key" if count == 1 else f"{count} keys"
