"""Finds mistakes in the file by which a running member would lose a setting that it reloads, or a part of one.

They are faults. In etcd's settings the same mistakes are only warnings, because etcd accepts such a file.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import yaml

from actcd.config.config_warnings import nearest
from actcd.config.errors import Fault
from actcd.config.extensions import ENTRY_KEYS
from actcd.config.go_yaml import pairs_of, repeated_keys
from actcd.config.limits import LIMIT_KEYS
from actcd.config.schema import DECLARED
from actcd.config.schema_scalars import misread_scalars

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

PROTECTED: Final = frozenset(each.setting.file_key for each in DECLARED if each.setting.reloads) - {"log-level"}
_ITEMS: Final = {"limits": ("a limit", LIMIT_KEYS), "extensions": ("an extension", frozenset(ENTRY_KEYS))}
"""The lists of objects, with the keys of these."""


def lost_settings(documents: Sequence[yaml.Node], unknown_keys: Iterable[str]) -> Iterator[Fault]:
    """Yield the faults of a file. Its *unknown_keys* are in lower case, with dots between the levels."""
    top: dict[str, yaml.Node] = {}
    names: dict[str, yaml.Node] = {}
    for number, document in enumerate(documents):
        for name, value in pairs_of(document):
            key, line = name.value.lower(), name.start_mark.line + 1
            if key in PROTECTED and number:
                yield Fault(key, None, f"{key} would be ignored; remove the --- above it", line=line)
            elif key in PROTECTED and key in top:
                remedy = f"put all {key} into one list" if isinstance(value, yaml.SequenceNode) else "remove one"
                yield Fault(key, None, f"{key} is given twice; {remedy}", line=line)
            elif not number:
                names[key], top[key] = name, value
    for key in _ITEMS:
        yield from _merged_items(key, top.get(key))
    yield from _misread_schemas(top.get("extensions"))
    in_use = {node for key in PROTECTED for node in _within(top.get(key))}
    for key in unknown_keys:
        if key.startswith("x-") or (key in names and _defines(names[key], top[key], in_use)):
            continue  # set aside on purpose, or a place for anchors
        if reason := _misplaced(key, top) or _misspelt(key, top):
            yield Fault(key, None, reason)


def _merged_items(key: str, items: yaml.Node | None) -> Iterator[Fault]:
    one = _ITEMS[key][0]
    for item in _items(items):
        for name in repeated_keys(item, ignores_case=True)[:1]:
            reason = f"{one} has {name.value} twice; each {one.split()[1]} begins with a dash"
            yield Fault(key, None, reason, line=name.start_mark.line + 1)
        for section, value in pairs_of(item):
            for name in (name for inner in _within(value) for name in repeated_keys(inner)):
                rule = f"{one} has {name.value} twice below {section.value}, so the first would be lost; remove one"
                yield Fault(key, None, rule, line=name.start_mark.line + 1)


def _misread_schemas(entries: yaml.Node | None) -> Iterator[Fault]:
    options = (value for entry in _items(entries) for name, value in pairs_of(entry) if name.value == "options")
    for schema in (value for each in options for name, value in pairs_of(each) if name.value == "schema"):
        for line, fault in misread_scalars(schema) if pairs_of(schema) else ():
            yield Fault("extensions", None, f"in a schema, {fault}", line=line)


def _misplaced(key: str, top: dict[str, yaml.Node]) -> str:
    if (name := key.rpartition(".")[2]) in PROTECTED:
        return f"{name} would be ignored; write it without indentation"
    for setting, (one, keys) in _ITEMS.items():
        if setting in top and key in keys:
            return f"{key} belongs to {one}; indent it like the other keys of that {one.split()[1]}"
    return ""


def _misspelt(key: str, top: dict[str, yaml.Node]) -> str:
    has_objects = any(isinstance(item, yaml.MappingNode) for item in _items(top.get(key)))
    meant = nearest(key, PROTECTED, 0.6 if has_objects else 0.8)
    return f"there is no setting {key}; did you mean {meant}?" if meant else ""


def _defines(name: yaml.Node, value: yaml.Node, in_use: set[yaml.Node]) -> bool:
    """Whether the value or one of its items is in use, and is written here instead of being an alias."""
    return any(each in in_use and each.start_mark.index > name.start_mark.index for each in (value, *_items(value)))


def _within(node: yaml.Node | None) -> Iterator[yaml.Node]:
    if node is not None:
        yield node
        for inner in (*_items(node), *(value for _, value in pairs_of(node))):
            yield from _within(inner)


def _items(node: yaml.Node | None) -> list[yaml.Node]:
    return node.value if isinstance(node, yaml.SequenceNode) else []
