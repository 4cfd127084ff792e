"""The kinds of input, and the reader of each.

A reader gets a value that is already parsed. It returns what the value means, and why that may not be what its author
meant. Such a doubt is a warning and never a refusal, because a running service may depend on the value.
"""

from __future__ import annotations

import math
from enum import Enum
from typing import Any, Final

from actcd.inputs.paths import read_path
from actcd.inputs.slips import prefix_doubt

PERIOD_S_MIN: Final = 0.001


class Input(Enum):
    """What a setting, a flag, an argument or an option stands for."""

    TEXT = "text"
    """Taken as it is, or checked by a parser of its own: a key, a name, an address, a choice."""
    WRITTEN_PATH = "folder or file to write"
    READ_PATH = "folder or file to read"
    PLACE = "folder or bucket"
    """Of an archive. `actcd/archive/buckets/places.py` reads it."""
    PASSWORD = "password"  # noqa: S105 - the name of a kind
    """Taken as it is, and never shown. passwords.py reads those in files."""
    PREFIX = "prefix"
    DURATION = "duration"
    """In seconds."""
    NUMBER = "whole number"
    """Its parser checks the range."""


def read_input(kind: Input, value: Any, working_dir: str = "") -> tuple[Any, str]:
    """Return what *value* means, and the doubt about it, which is empty if there is none.

    Relative paths are resolved in *working_dir*, if that is given.
    """
    match kind:
        case Input.WRITTEN_PATH | Input.READ_PATH:
            return read_path(value, working_dir, is_written=kind is Input.WRITTEN_PATH)
        case Input.PREFIX:
            return value, prefix_doubt(value)
        case Input.DURATION:
            return value, _period_doubt(value)
        case _:
            return value, ""


def _period_doubt(period_s: float) -> str:
    if not math.isfinite(period_s):
        return "it is not a finite number of seconds"
    return "it is shorter than a millisecond; check its unit" if 0 < period_s < PERIOD_S_MIN else ""
