"""Text of users, made fit for a message or a terminal."""

from __future__ import annotations

from typing import Final

from actcd.core.secret import shown_beginning, shown_part

LOGGED_KEY_BYTES_MAX: Final = 256


def printable(text: str) -> str:
    """Return *text* in one line, with escapes for control characters, invisible ones, and bytes that are not UTF-8."""
    return text if text.isprintable() else "".join([each if each.isprintable() else _escape(each) for each in text])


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
