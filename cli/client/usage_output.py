"""Output that `actcd du` and `actcd top` share."""

from __future__ import annotations

import sys

from actcd.cli.tools.commands import BadChoice


def json_wanted(how: str) -> bool:
    """Return whether the format *how* is JSON, and not a table. Raises BadChoice for all others."""
    if how not in {"simple", "table", "json"}:
        raise BadChoice(f'invalid argument "{how}" for "--write-out" flag: expected one of simple, table, json')
    return how == "json"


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
