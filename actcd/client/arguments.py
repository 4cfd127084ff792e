"""Arguments that may be None or an empty text, because they come from a variable that is not set.  Pure."""

from __future__ import annotations

from operator import index
from typing import SupportsIndex


def is_on(flag: object) -> bool:
    """Return a *flag* that is on by default.  Only False and 0 turn it off."""
    return flag != 0


def id_of(lease: SupportsIndex | None) -> int:
    """Return the id of a key's *lease*; 0 for none."""
    return 0 if lease is None else index(lease)
