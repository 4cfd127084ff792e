"""The header Date of responses.  Spec: RFC 9110, section 5.6.7."""

from __future__ import annotations

import time
from functools import lru_cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence


def dated(headers: Sequence[tuple[str, str]]) -> Sequence[tuple[str, str]]:
    """Return *headers* with the current date, unless an extension's page has set one."""
    for name, _ in headers:
        if name.lower() == "date":
            return headers
    return [*headers, ("date", _format(int(time.time())))]


@lru_cache(maxsize=1)
def _format(seconds: int) -> str:
    weekday, month, day, clock, year = time.asctime(time.gmtime(seconds)).split()  # English in every locale
    return f"{weekday}, {day:0>2} {month} {year} {clock} GMT"
