"""Reads clients' JSON and YAML as the data that a JSON Schema describes. Raises ValueError or RecursionError.

A name that occurs twice is refused, because another parser might use the value that was not checked.
"""

from __future__ import annotations

import json
import math
import re
from typing import TYPE_CHECKING, Any, Final, NoReturn

import yaml

if TYPE_CHECKING:
    from collections.abc import Iterable

_SURROGATES: Final = re.compile(r"(\\\\|\\u(?i:d[89ab])..\\u(?i:d[c-f])..)|\\u(?i:d[89a-f][0-9a-f]{2})")
"""The group has what stays. Half a pair, as JavaScript writes it for a cut emoji, counts as U+FFFD."""


class _Loader(yaml.CSafeLoader, yaml.composer.Composer):
    """Parses in C, but builds the tree in Python: in C, deep nesting would end the process."""

    get_single_node = yaml.composer.Composer.get_single_node

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.anchors = {}


def read_json(text: str) -> object:
    if text.startswith("\ufeff"):
        raise ValueError("it begins with a byte order mark")
    if "\\u" in text:
        text = _SURROGATES.sub(lambda found: found[1] or r"\ufffd", text)
    return json.loads(text, object_pairs_hook=_object, parse_float=_finite, parse_constant=_no_number)


def read_yaml(text: str) -> object:
    try:
        loader = _Loader(text)
        root = loader.get_single_node()
        return None if root is None else _data(loader, root, set())
    except yaml.MarkedYAMLError as error:
        problem = ", ".join(filter(None, (error.context, error.problem)))
        raise ValueError(f"line {error.problem_mark.line + 1 if error.problem_mark else 1}: {problem}") from None
    except (yaml.YAMLError, LookupError) as error:
        raise ValueError(str(error)) from None


def _data(loader: Any, node: yaml.Node, seen: set[yaml.Node]) -> object:
    if node in seen:
        raise ValueError("aliases are not supported")  # a few lines of them can stand for gigabytes
    seen.add(node)
    if isinstance(node, yaml.SequenceNode):
        return [_data(loader, each, seen) for each in node.value]
    if isinstance(node, yaml.MappingNode):
        if not all(isinstance(name, yaml.ScalarNode) and not name.tag.endswith(":merge") for name, _ in node.value):
            raise ValueError("a name must be a text, and not <<")
        return _object((name.value, _data(loader, each, seen)) for name, each in node.value)
    value = node.value if node.tag.endswith((":timestamp", ":binary", ":value")) else loader.construct_object(node)
    return _no_number(node.value) if isinstance(value, float) and not math.isfinite(value) else value


def _object(pairs: Iterable[tuple[str, object]]) -> dict[str, object]:
    found: dict[str, object] = {}
    for name, value in pairs:
        if name in found:
            raise ValueError(f"the name {name!r} occurs twice")
        found[name] = value
    return found


def _finite(text: str) -> float:
    return value if math.isfinite(value := float(text)) else _no_number(text)


def _no_number(text: str) -> NoReturn:
    raise ValueError(f"{text} is not a number")
