"""The declaration of a setting next to its field in a named tuple.

schema.py declares each setting in this way.  Flags, variables, file keys, help and the sample file are generated from
the declarations.  Independent of the sources of values.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.core.secret import Secret

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.config.value_types import ValueType


FILE_KEY_AS_NAME = "="
"""The setting's key in the file equals its flag: the common case."""

DECLARED_SETTINGS: list[Setting] = []
"""All declared settings, in the order of their fields."""


class Setting(NamedTuple):
    """One setting: name, type, default, meaning, and where it can be set."""

    name: str
    """Name of the flag without dashes; for a setting that only the file has, its dotted path there."""
    kind: ValueType[Any]
    default: Any
    meaning: str
    file_path: tuple[str, ...]
    """Path of the key in the file; empty if the file cannot set it."""
    flag: bool
    """Whether it has a flag and an environment variable."""
    check: Callable[[Any], str | None] | None
    """Returns the rule that a value violates, or None."""
    zero_means: Any
    """The value that 0 stands for; None if 0 is an ordinary value."""
    shown_default: str | None
    """Text that help shows if the default is derived from other settings."""
    note: str | None
    """Warning that is logged if the value differs from the default."""
    deprecated: bool
    """Whether etcd will remove the flag, so that the warning is logged whenever the flag is given."""
    reloads: bool = False
    """Whether a running member follows changes in the file."""

    @property
    def secret(self) -> bool:
        """Whether the value must never be shown, not even in error messages."""
        return isinstance(self.default, Secret)

    @property
    def variable(self) -> str:
        """Name of the environment variable."""
        return "ETCD_" + self.name.upper().replace("-", "_")

    @property
    def file_key(self) -> str:
        """Key in the file, with dots if it is inside an object."""
        return ".".join(self.file_path)

    @property
    def default_text(self) -> str:
        """The default as shown in help."""
        return str(self.kind.to_text(self.default)) if self.shown_default is None else self.shown_default


def flag[T](meaning: str, kind: ValueType[T], default: T, *, adds_up: bool = False) -> T:
    """Declare a field of a proxy's dataclass as a flag, which has the field's name with dashes.

    With *adds_up* it can be repeated, and its values are joined by commas.
    """
    from dataclasses import field  # not needed by the start of a member

    return field(default=default, metadata={"kind": kind, "meaning": meaning, "adds_up": adds_up})


def setting[T](
    name: str,
    kind: ValueType[T],
    default: T,
    meaning: str,
    *,
    file: str | None = FILE_KEY_AS_NAME,
    flag: bool = True,
    check: Callable[[T], str | None] | None = None,
    zero_means: T | None = None,
    shown_default: str | None = None,
    note: str | None = None,
    deprecated: bool = False,
    reloads: bool = False,
) -> T:
    """Declare a setting for a field; return the field's default.

    *file* is the dotted path of its key in the file; None if the file cannot set it.
    """
    file_path = () if file is None else (name,) if file == FILE_KEY_AS_NAME else tuple(file.split("."))
    DECLARED_SETTINGS.append(
        Setting(
            name=name,
            kind=kind,
            default=default,
            meaning=meaning,
            file_path=file_path,
            flag=flag,
            check=check,
            zero_means=zero_means,
            shown_default=shown_default,
            note=note,
            deprecated=deprecated,
            reloads=reloads,
        )
    )
    return default
