"""The notes of a superseded seat that members act on. All other notes are only shown."""

from __future__ import annotations

from enum import Enum


class Cause(Enum):
    """The values are a format, and never change: every release stores them in `member/superseded`, and reports them."""

    DIVERGED = "it has committed entries that the other members have lost, and may have the only copy of those writes"
    """The member must not start, with or without a list, until a person has chosen one side's data."""
    REPLACED = "a restore has replaced its cluster"
    """The seat joins the restored cluster by itself."""


def cause_in(note: str) -> Cause | None:
    return next((cause for cause in Cause if cause.value == note), None)
