"""The kinds of input, and the reader of each.

A reader gets a value that is already parsed, and returns what it means. It refuses a value only if that would silently
cost data or protection.
"""

from __future__ import annotations

import math
from enum import Enum
from typing import Any, Final

from actcd.inputs.pasted import meant_prefix, prefix_fault
from actcd.inputs.paths import exists, has_files, path_fault, read_data_path, read_path, tilde_fault


class Input(Enum):
    """What a setting, a flag, an argument or an option stands for."""

    TEXT = "text"
    """Taken as it is, or checked by a parser of its own: a key, a name, an address, a choice."""
    WRITTEN_PATH = "folder or file to write"
    READ_PATH = "folder or file to read"
    DATA_PATH = "folder with a member's data"
    """Like WRITTEN_PATH, but a folder that has files stays in use under any name."""
    PLACE = "folder or bucket"
    """Of an archive. `actcd/archive/buckets/places.py` reads it."""
    PASSWORD = "password"  # noqa: S105 - the name of a kind
    """Taken as it is, and never shown. passwords.py reads those in files."""
    PREFIX = "prefix"
    DURATION = "duration"
    """In seconds."""
    NUMBER = "whole number"
    """Its parser checks the range."""


PATHS: Final = (Input.WRITTEN_PATH, Input.READ_PATH, Input.DATA_PATH)


class BadInput(ValueError):
    """A value is refused. The text has the cause and the way out, but not the value, which may be a secret."""


def read_input(kind: Input, value: Any, working_dir: str = "") -> Any:
    """Return what *value* means. Raises BadInput.

    Relative paths are resolved in *working_dir*, if that is given.
    """
    meant, fault = value, ""
    match kind:
        case Input.DATA_PATH:
            meant = read_data_path(value, working_dir)
            fault = path_fault(value, working_dir)
            if fault and has_files(meant):
                fault = ""
        case Input.READ_PATH:
            meant = read_path(value, working_dir, is_written=False)
            fault = path_fault(value, working_dir)
            if not fault or exists(meant):
                fault = tilde_fault(value, working_dir)
        case Input.WRITTEN_PATH:
            meant = read_path(value, working_dir, is_written=True)
            fault = path_fault(value, working_dir) or tilde_fault(value, working_dir)
        case Input.PREFIX:
            meant, fault = meant_prefix(value), prefix_fault(value)
        case Input.DURATION if isinstance(value, float) and not math.isfinite(value):
            fault = "it is not a finite number; write the seconds"
    if fault:
        raise BadInput(fault)
    return meant
