"""Finds the scalars of a JSON Schema in YAML that are read as something else than they seem to be.

No other reading is safe: with `format: yaml`, clients' values have the same booleans and numbers.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

import yaml

from actcd.config.go_yaml import pairs_of

if TYPE_CHECKING:
    from collections.abc import Iterator

WITH_NAMED_SCHEMAS: Final = frozenset(
    ("properties", "patternProperties", "dependencies", "dependentSchemas", "$defs", "definitions")
)
_WITH_CHOICES: Final = frozenset(("enum", "const"))
_WITHOUT_RULES: Final = frozenset(("title", "description", "default", "example", "examples"))
_DECIMAL: Final = r"[-+]?(0|[1-9]\d*|(?=\.))(\.\d*)?([eE][-+]?\d+)?"
_OTHER_BASE: Final = r"[-+]?0[0_]*[1-9]\d+|.*:.*"


def misread_scalars(node: yaml.Node | None, *, is_choice: bool = False) -> Iterator[tuple[int, str]]:
    """Yield the line and the fault of each. *is_choice*: *node* is within an `enum` or a `const`."""
    if isinstance(node, yaml.ScalarNode) and (fault := _fault(node, is_choice=is_choice)):
        yield node.start_mark.line + 1, fault
    for item in node.value if isinstance(node, yaml.SequenceNode) else ():
        yield from misread_scalars(item, is_choice=is_choice)
    for name, value in pairs_of(node):
        if is_choice or name.value in _WITH_CHOICES:
            yield from misread_scalars(value, is_choice=True)
        elif name.value in WITH_NAMED_SCHEMAS:
            for _, schema in pairs_of(value):
                yield from misread_scalars(schema)
        elif name.value not in _WITHOUT_RULES and not name.value.startswith("x-"):
            yield from misread_scalars(value)


def _fault(node: yaml.ScalarNode, *, is_choice: bool) -> str:
    text, kind = node.value, node.tag.rpartition(":")[2]
    if kind == "bool" and is_choice and text.lower() not in {"true", "false"}:
        return f"YAML reads {text} as a boolean: put it in quotes, or write true or false"
    if kind in {"int", "float"} and (
        not re.fullmatch(_DECIMAL, text) if is_choice else re.fullmatch(_OTHER_BASE, text)
    ):
        return f"YAML reads {text} as a number with other digits: put it in quotes, or write it as in JSON"
    return ""
