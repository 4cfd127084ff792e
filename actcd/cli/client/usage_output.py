"""Output that `actcd du` and `actcd top` share."""

from __future__ import annotations

import sys

from actcd.cli.client.options import GLOBAL, WRITE_OUT
from actcd.cli.option import write_out

FORMAT = write_out("simple", "table", "json")
SHARED = tuple(FORMAT if option is WRITE_OUT else option for option in GLOBAL)
"""The options of all client commands, with `--write-out` limited to the formats of `du` and `top`."""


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
