"""Output that `actcd du`, `actcd ls` and `actcd top` share."""

from __future__ import annotations

import sys

from actcd.cli.client.options import GLOBAL, WRITE_OUT
from actcd.cli.option import Option, write_out
from actcd.config.errors import BadValue
from actcd.core.printable import printable_key

FORMAT = write_out("simple", "table", "json")
SHARED = tuple(FORMAT if option is WRITE_OUT else option for option in GLOBAL)
"""The options of all client commands, with `--write-out` limited to the formats of these three."""


def _read_separator(text: str) -> str:
    if not text:
        raise BadValue("it cannot be empty")
    return text


SEPARATOR = Option("separator", _read_separator, "/", "The text with which a prefix ends")


def name_text(key: bytes, *, as_hex: bool) -> str:
    """Return *key* as printable text in one line."""
    return "".join(f"\\x{byte:02x}" for byte in key) if as_hex else printable_key(key)


def bar(solid: float, shaded: float, whole: float, width: int) -> str:
    """Return a bar of two parts of *whole*."""
    marks = "\N{FULL BLOCK}\N{LIGHT SHADE}" if _encoding().lower().startswith("utf") else "#-"
    first, both = (round(width * part / whole) if whole else 0 for part in (solid, solid + shaded))
    return (marks[0] * first + marks[1] * (both - first)).ljust(width)


def put_text(text: str, end: str = "\n") -> None:
    """Print *text*, with escapes for the characters that the terminal's encoding lacks."""
    sys.stdout.write((text + end).encode(_encoding(), "backslashreplace").decode(_encoding()))
    sys.stdout.flush()


def _encoding() -> str:
    return sys.stdout.encoding or "utf-8"
