"""Reads the annotations of extensions, also those that name what only type checkers import."""

from __future__ import annotations

import dataclasses
import inspect
import sys
from annotationlib import Format, get_annotations
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, Literal, get_type_hints

OPTION_TYPES: Final = {"Any": Any, "Literal": Literal, "Mapping": Mapping, "Path": Path, "Sequence": Sequence}
"""The types of options that need an import, which linters move below `if TYPE_CHECKING`."""


def parameters_of(function: Callable[..., object]) -> list[inspect.Parameter]:
    """Return the parameters of *function*, without evaluating deferred annotations."""
    return list(inspect.signature(function, annotation_format=Format.STRING).parameters.values())


def parameter_types(function: Callable[..., object]) -> dict[str, Any]:
    """Return the types of the parameters of *function*, except those that are unknown at run time."""
    with suppress(NameError):
        return get_type_hints(function)
    names = OPTION_TYPES | inspect.unwrap(function).__globals__
    types: dict[str, Any] = {}
    for name, text in get_annotations(function, format=Format.STRING).items():
        with suppress(NameError):
            types |= get_type_hints(SimpleNamespace(__annotations__={name: text}), names)
    return types


def field_types(kind: type[Any]) -> dict[str, Any]:
    """Return the type of each field of the dataclass *kind*, with its `Annotated` parts. Raises NameError."""
    try:
        return get_type_hints(kind, include_extras=True)
    except NameError:
        names: dict[str, Any] = dict(OPTION_TYPES)
        for base in reversed(kind.__mro__):
            names |= vars(sys.modules[base.__module__])
        fields = SimpleNamespace(__annotations__={each.name: each.type for each in dataclasses.fields(kind)})
        return get_type_hints(fields, names, dict(vars(kind)), include_extras=True)
