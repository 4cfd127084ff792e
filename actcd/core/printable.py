"""Text of users, made fit for a message or a terminal."""

from __future__ import annotations

import re
from typing import Final

from actcd.core.secret import shown_beginning, shown_part

LOGGED_KEY_BYTES_MAX: Final = 256
_CONTROLS: Final = r"(?!\r\n)[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\udc80-\udcff]"
"""Characters that a terminal acts on, other than tabs and line ends, and bytes that are not UTF-8."""


def printable(text: str) -> str:
    """Return *text* in one line, with escapes for control characters, invisible ones, and bytes that are not UTF-8."""
    return text if text.isprintable() else "".join([each if each.isprintable() else _escape(each) for each in text])


def printable_lines(text: str) -> str:
    """Like printable(), but tabs and line ends stay."""
    return re.sub(r"[^\t\n]+", lambda found: printable(found[0]), text)


def without_controls(data: bytes) -> str:
    """Return a key or value that cannot control a terminal. The spaces and joiners of other scripts stay."""
    return re.sub(_CONTROLS, lambda found: _escape(found[0]), data.decode(errors="surrogateescape"))


def printable_key(key: bytes) -> str:
    """Return a key as printable text. Backslashes are doubled, so that different keys look different."""
    return printable(key.replace(b"\\", b"\\\\").decode(errors="surrogateescape"))


def logged_key(key: bytes) -> str:
    """Return the beginning of a key as printable text. A key may have megabytes."""
    text = printable_key(shown_beginning(key, LOGGED_KEY_BYTES_MAX))
    return text if len(key) <= LOGGED_KEY_BYTES_MAX else f"{text}..."


def shortened(text: str, length_max: int) -> str:
    """Return *text* without its middle and its secrets if it is too long. A message's reason is at its end."""
    if len(text) <= length_max:
        return text
    half = length_max // 2
    first, last = shown_part(text, 0, half), shown_part(text, len(text) - half, len(text))
    return f"{first}...({len(text) - 2 * half} more characters)...{last}"


def _escape(character: str) -> str:
    if "\udc80" <= character <= "\udcff":
        return f"\\x{ord(character) & 0xFF:02x}"
    return character.encode("unicode_escape").decode()
