"""Whole numbers in the decimal notation of commands, and the message that names a number's range."""

from __future__ import annotations

from math import inf
from typing import Final

from actcd.config.errors import BadValue

INT64_MAX: Final = 2**63 - 1
DIGITS_MAX: Final = 1000
"""Python refuses to convert much longer numbers."""


def expected_number(least: int, most: float) -> str:
    return f"expected a whole number from {least} {'on' if most == inf else f'to {most}'}"


def parse_number(text: str, least: int = 0, most: float = INT64_MAX) -> int:
    """Return the number *text*. Raises BadValue."""
    try:
        number = int(text)
    except ValueError:
        raise BadValue(expected_number(least, most)) from None
    if not text.isascii() or not least <= number <= most:
        raise BadValue(expected_number(least, most))
    return number
