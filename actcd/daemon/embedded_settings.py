"""Converts the settings that a program passes to a Node to the values of a configuration file."""

from __future__ import annotations

import dataclasses
import json
import os
import re
from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from pathlib import Path
from typing import Any, Final

from actcd.config.errors import ConfigError, Fault
from actcd.config.validation import NOT_FILES
from actcd.inputs.paths import forced, path_fault, read_data_path

_BACKUP: Final = "actcd.extensions.backup:BackupActor"


def plain_settings(settings: Mapping[str, object]) -> dict[str, object]:
    """Return *settings* with only the types of JSON. Raises ConfigError for a value that has no such form."""
    plain: dict[str, object] = {}
    for key, value in settings.items():
        try:
            plain[key] = json.loads(json.dumps(value, default=_plain))
        except (TypeError, ValueError) as error:
            raise ConfigError((Fault(key, None, f"{key}: {error}"),)) from None
    return plain


def starting_anew(plain: dict[str, Any]) -> dict[str, object]:
    """Return *plain* settings for a temporary node, which is meant to start empty beside its earlier snapshots."""
    entries = plain.get("extensions")
    for entry in entries if isinstance(entries, list) else ():
        if isinstance(entry, dict) and entry.get("actor") == _BACKUP and isinstance(entry.get("options"), dict):
            entry["options"].pop("start_anew", None)
            entry["options"]["start-anew"] = True
    return plain


def with_absolute_paths(settings: Mapping[str, object]) -> dict[str, object]:
    """Return *settings* with absolute paths, because the program may change its directory while its node runs."""
    return {key: _anchored(str(key), value) for key, value in settings.items()}


def _anchored(key: str, value: object) -> object:
    if key.endswith("-transport-security") and isinstance(value, Mapping):
        return with_absolute_paths(value)
    if key == "log-outputs" and isinstance(value, list | tuple):
        return [each if str(each) in NOT_FILES else _absolute(each) for each in value]
    return _absolute(value) if key.endswith(("-dir", "-file", "certificates")) else value


def _absolute(value: Any) -> object:
    return path_setting(value) if value and isinstance(value, str | os.PathLike) else value


def path_setting(given: str | os.PathLike[str]) -> str:
    """Return the absolute path. One with `~` or with a fault stays as it is, because the loader has rules for these."""
    text = _text_of(given)
    return text if text.startswith("~") or path_fault(text) else forced(str(absolute_path(text)))


def _text_of(given: str | os.PathLike[str]) -> str:
    """Return a path as text. A path object is forced unless it is a URL, because pathlib drops its `./`."""
    text = os.fsdecode(given)
    if isinstance(given, str) or not path_fault(text) or re.match(r"[\w+.-]+:/", text):
        return text
    return text.replace("/", "/./", 1) if text.startswith(("/", "~/")) else f"./{text}"


def absolute_path(given: str | os.PathLike[str]) -> Path:
    """Return the path that *given*, a data directory or snapshot, means in the present working directory."""
    return Path(read_data_path(os.fsdecode(given))).absolute()


def actor_classes(entries: Any) -> list[type | None]:
    """Return the class of each valid entry of `extensions`; None if the entry names its class."""
    return [each["actor"] if isinstance(each["actor"], type) else None for each in entries or ()]


def _plain(value: object) -> object:
    if isinstance(value, type):
        return f"{value.__module__}:{value.__name__}"
    if isinstance(value, os.PathLike):
        return _text_of(value)
    if dataclasses.is_dataclass(value):
        return {each.name: getattr(value, each.name) for each in dataclasses.fields(value) if each.init}
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, AbstractSet):
        return list(value)
    raise TypeError(f"a {type(value).__name__} is no setting: pass texts, numbers, paths, lists, dicts or dataclasses")
