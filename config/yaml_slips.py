"""Finds slips in the tree of a YAML text: values that YAML drops or changes, and traces of pasting."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

import yaml

from actcd.config.go_yaml import repeated_keys
from actcd.config.slips import doubtful_value
from actcd.inputs.slips import prefix_doubt

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.config.config_warnings import ConfigWarning

_THOUSANDS: Final = re.compile(r"(?<![\w.])[1-9]\d{0,2}\.\d{3}(?![\w.])")
_INVISIBLE: Final = re.compile("[\u00a0\u00ad\u2000-\u200b\u200e\u200f\u202f\u2060\ufeff]")


def doubtful_values(root: yaml.Node | None) -> Iterator[ConfigWarning]:
    """Yield warnings for the file's tree. They are no faults, because each of these values can be meant."""
    for key, node in _nodes(root, ""):
        if isinstance(node, yaml.ScalarNode) and (reason := _reason(key, node.value)):
            yield doubtful_value(key=key, line=node.start_mark.line + 1, reason=reason)
        if key.replace("_", "-") == "extensions.options.encrypt-to" and node.value == []:
            reason = "it has no key, so nothing is encrypted; give it one, or remove it"
            yield doubtful_value(key=key, line=node.start_mark.line + 1, reason=reason)
        if key == "extensions.options":
            yield from (doubtful_value(key=key, line=line, reason=reason) for line, reason in misread_parts(node))


def misread_parts(root: yaml.Node | None, root_key: str = "") -> Iterator[tuple[int, str]]:
    """Yield the line and the reason for each part of free-form data, such as a schema, that YAML drops or changes."""
    for key, node in _nodes(root, root_key):
        for name in repeated_keys(node):
            yield name.start_mark.line + 1, f"{name.value} is given twice, and only the last one counts"
        if isinstance(node, yaml.ScalarNode) and (reason := _misread_scalar(node, key.split("."))):
            yield node.start_mark.line + 1, reason


def _misread_scalar(node: yaml.ScalarNode, keys: list[str]) -> str:
    text, is_number = node.value, node.tag.endswith((":int", ":float"))
    if is_number and ":" in text:
        return f"YAML reads {text} as a number in base 60: put it in quotes"
    is_choice = not {"enum", "const"}.isdisjoint(keys)
    is_octal = "schema" in keys and re.match(r"[-+]?0\d", text)  # in other options, 0700 is usually meant so
    if is_number and (is_octal or (is_choice and re.match(r"[-+]?0[\dbox]|.*_", text))):
        return f"YAML reads {text} as a number with other digits: put it in quotes, or write it as in JSON"
    if is_choice and node.tag.endswith(":bool") and text.lower() not in {"true", "false"}:
        return f"YAML reads {text} as a boolean: put it in quotes, or write true or false"
    return ""


def _nodes(node: yaml.Node | None, key: str) -> Iterator[tuple[str, yaml.Node]]:
    if node is not None:
        yield key, node
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _nodes(item, key)
    elif isinstance(node, yaml.MappingNode):
        for name, value in node.value:
            yield from _nodes(value, f"{key}.{name.value}".lower().removeprefix("."))


def _reason(key: str, value: str) -> str:
    """Return the reason without the value, which may be a secret."""
    if _THOUSANDS.fullmatch(value):
        return "the dot is a decimal point; write thousands without a separator"
    if found := _INVISIBLE.search(value):
        return f"it has a no-break space or an invisible character, U+{ord(found[0]):04X}"
    if key in {"limits.prefix", "limits.user"}:
        return "limits have no wildcards, so * matches only itself" if "*" in value else prefix_doubt(value)
    return ""
