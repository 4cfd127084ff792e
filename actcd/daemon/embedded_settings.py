"""Converts the settings that a program passes to a Node to the values of a configuration file."""

from __future__ import annotations

import dataclasses
import json
import os
from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from typing import Any

from actcd.config.errors import ConfigError, Fault


def plain_settings(settings: Mapping[str, object]) -> dict[str, object]:
    """Return *settings* with only the types of JSON. Raises ConfigError for a value that has no such form."""
    plain: dict[str, object] = {}
    for key, value in settings.items():
        try:
            plain[key] = json.loads(json.dumps(value, default=_plain))
        except (TypeError, ValueError) as error:
            raise ConfigError((Fault(key, None, f"{key}: {error}"),)) from None
    return plain


def actor_classes(entries: Any) -> list[type | None]:
    """Return the class of each valid entry of `extensions`; None if the entry names its class."""
    return [each["actor"] if isinstance(each["actor"], type) else None for each in entries or ()]


def _plain(value: object) -> object:
    if isinstance(value, type):
        return f"{value.__module__}:{value.__name__}"
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if dataclasses.is_dataclass(value):
        return {each.name: getattr(value, each.name) for each in dataclasses.fields(value) if each.init}
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, AbstractSet):
        return list(value)
    raise TypeError(f"a {type(value).__name__} is no setting: pass texts, numbers, paths, lists, dicts or dataclasses")
