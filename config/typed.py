"""Passes the value of a setting through the reader of its kind, in `actcd/inputs/`."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from actcd.config.bitnami import PASSWORD_IN_VARIABLE
from actcd.config.validation import NOT_FILES
from actcd.config.value_types import LOG_OUTPUTS, TOKEN_OPTIONS
from actcd.inputs.kinds import read_input
from actcd.inputs.paths import in_folder

if TYPE_CHECKING:
    from actcd.config.value_types import ValueType

_KEY_FILE: Final = r"(?<=-key=)[^,=]+(?=,|$)"


def read_setting(kind: ValueType[Any], value: Any, working_dir: str) -> Any:
    """Return what the parsed *value* means. Raises BadInput."""

    def read_key(found: re.Match[str]) -> str:
        path: str = read_input(kind.input, found[0], working_dir)
        return found[0] if "," in path or "=" in path else path  # these would end the option

    if kind is LOG_OUTPUTS:
        return tuple(sorted({it if it in NOT_FILES else read_input(kind.input, it, working_dir) for it in value}))
    if kind is TOKEN_OPTIONS:
        return re.sub(_KEY_FILE, read_key, value)
    return value if value == PASSWORD_IN_VARIABLE else read_input(kind.input, value, working_dir)


def with_whole_paths(kind: ValueType[Any], value: str, working_dir: str) -> str:
    """Return a setting that names files to read, with absolute paths also for those that are missing."""
    if kind is TOKEN_OPTIONS:
        return re.sub(_KEY_FILE, lambda found: in_folder(found[0], working_dir), value)
    return in_folder(value, working_dir)
