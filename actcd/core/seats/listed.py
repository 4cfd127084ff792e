"""The settings of a list: its seats, and the limits on automatic changes."""

from __future__ import annotations

from typing import NamedTuple


class Seat(NamedTuple):
    name: str
    url: str

    def __str__(self) -> str:
        return f"{self.name}={self.url}"


class Policy(NamedTuple):
    """The settings that limit automatic changes."""

    founds: bool = True
    voters_min: int = 3
    rebuilds: bool = True
    was_rebuilt: bool = False
    """Whether this seat has moved damaged data aside within the last day."""
    may_restore: bool = False
    """Whether an extension may supply data instead of an empty cluster."""
