"""Converts parsed JSON or YAML to the type that an annotation declares.

This module knows unions, lists and mappings. A subclass adds the single values and the records of its subject.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Annotated, Any, Final, Literal, TypeAliasType, TypeVar, Union, get_args, get_origin

LISTS: Final = (list, tuple, set, frozenset, Sequence)
MAPPINGS: Final = (dict, Mapping)


class Misfit(Exception):
    """A value does not have the declared type."""


class TypedDecoder:
    """All methods raise Misfit."""

    def decode(self, hint: Any, value: object) -> Any:
        """Return *value* converted to the type *hint*."""
        kind, origin, parts = parts_of(hint)
        if origin is Union:
            return self._first_fitting(parts, value)
        if origin in LISTS and isinstance(value, list):
            return self._items(origin, parts, value)
        if origin in MAPPINGS and isinstance(value, dict):
            key_kind, item_kind = parts or (Any, Any)
            return {self.decode_key(key_kind, key): self.decode(item_kind, item) for key, item in value.items()}
        return self.decode_single(kind, value)

    def decode_key(self, kind: Any, key: object) -> Any:
        return self.decode(kind, key)

    def decode_single(self, kind: Any, value: object) -> Any:
        """Return a value that is no collection. Without an override, only one that has the type already fits."""
        if kind in (Any, object, type(value)) or (get_origin(kind) is Literal and value in choices_of(kind)):
            return value
        raise Misfit

    def _first_fitting(self, kinds: Sequence[Any], value: object) -> Any:
        """Try a text as a number last, so that it stays a text if the union allows that."""
        for kind in sorted(kinds, key=lambda kind: isinstance(value, str) and kind in (int, float)):
            with suppress(Misfit):
                return self.decode(kind, value)
        raise Misfit

    def _items(self, origin: Any, parts: tuple[Any, ...], items: list[object]) -> Any:
        if not has_fixed_length(origin, parts):
            parts = (parts[0] if parts else Any,) * len(items)
        if len(parts) != len(items):
            raise Misfit
        collection = tuple if origin is Sequence else origin
        return collection(map(self.decode, parts, items, strict=True))


def choices_of(literal: Any) -> list[object]:
    """Return the values of a `Literal`, whose arguments may be aliases of further ones."""
    nested = (choices_of(part) if get_origin(part) is Literal else [part] for part in parts_of(literal)[2])
    return [choice for choices in nested for choice in choices]


def has_fixed_length(origin: Any, parts: tuple[Any, ...]) -> bool:
    return origin is tuple and bool(parts) and parts[-1] is not ...


def parts_of(hint: Any) -> tuple[Any, Any, tuple[Any, ...]]:
    """Return the type that *hint* stands for, its origin such as `list`, and its arguments."""
    if type(hint) is type:  # the common case, which needs no look-up
        return hint, hint, ()
    kind = unwrapped(hint)[0]
    return kind, get_origin(kind) or kind, tuple(unwrapped(part)[0] for part in get_args(kind))


def unwrapped(kind: Any) -> tuple[Any, tuple[object, ...]]:
    """Return the type that *kind* stands for, and the metadata of `Annotated`. Its parts may be aliases again."""
    origin = get_origin(kind) or kind
    if origin is Annotated:
        inner, metadata = unwrapped(get_args(kind)[0])
        return inner, (*metadata, *get_args(kind)[1:])
    if not isinstance(origin, TypeAliasType):
        return kind, ()
    arguments = {each: each.__default__ for each in origin.__type_params__ if each.has_default()}
    arguments |= zip(origin.__type_params__, get_args(kind), strict=False)
    value = origin.__value__
    if isinstance(value, TypeVar):
        value = arguments.get(value, Any)
    elif variables := getattr(value, "__parameters__", ()):
        value = value[tuple(arguments.get(each, Any) for each in variables)]
    return unwrapped(value)
