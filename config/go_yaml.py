"""Parses YAML as Go programs do, so that a configuration file means the same for etcd and for actcd.

libyaml, whose port etcd uses, accepts tabs between a key and its value, which PyYAML's own scanner does not.  Of the
types, Go knows ``y`` and ``8e9``, but no dates and no numbers to the base of 60.  Spec: gopkg.in/yaml.v2.
"""

from __future__ import annotations

import math
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import yaml

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterator

_WHOLE: Final = re.compile(r"[-+]?(0b[01_]+|0o?[0-7_]+|0x[0-9a-fA-F_]+|[1-9][0-9_]*|0)")
_FLOAT: Final = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?|[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")
_THOUSANDS: Final = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")
_TRUE: Final = frozenset(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"))
_FALSE: Final = frozenset(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"))
_BASE: Final = "tag:yaml.org,2002:"
_CONVERTED: Final = frozenset(_BASE + name for name in ("null", "bool", "int", "float"))


DEPTH_MAX: Final = 100
ALIASED_SIZE_MAX: Final = 1_000_000
"""Values and characters that aliases may add in total.  Nine lines of nested aliases can stand for a billion."""


class Document(NamedTuple):
    """The first document of a text, which is the only one that counts."""

    data: Any
    repeated: tuple[tuple[str, int], ...]
    """Keys that an object has more than once, in any case, with the line of the repetition."""
    more: bool
    """Whether another document with content follows."""


def parse_yaml(content: bytes) -> Document:
    """Parse *content*; raise YAMLError, ValueError or RecursionError."""
    _check_size(content)
    loader: Any = _Loader(content)  # the stubs lack its methods
    loader.repeated = []
    try:
        data = loader.get_data() if loader.check_data() else None
        return Document(data, tuple(loader.repeated), _has_more(loader))
    finally:
        loader.dispose()


def first_node(content: bytes) -> yaml.Node | None:
    """Return the tree of the first document, which has the places of its values; None if it is not YAML."""
    return next(nodes_of(content), None)


def nodes_of(content: bytes) -> Iterator[yaml.Node]:
    """Yield the tree of each document, up to the first error."""
    with suppress(yaml.YAMLError, ValueError, RecursionError):
        _check_size(content)
        yield from yaml.compose_all(content, _Loader)


def line_of(node: yaml.Node | None, path: tuple[str | int, ...]) -> int:
    """Return the line of the last key or position of *path* that exists below *node*; 0 if none does."""
    line = 0
    for step in path:
        if isinstance(node, yaml.MappingNode):
            found = [pair for pair in node.value if isinstance(pair[0].value, str) and pair[0].value.lower() == step]
        else:
            items = node.value if isinstance(node, yaml.SequenceNode) else ()
            found = [(item, item) for position, item in enumerate(items) if position == step]
        if not found:
            break
        start, node = found[-1]
        line = start.start_mark.line + 1
    return line


def pairs_of(node: yaml.Node | None) -> list[tuple[yaml.ScalarNode, yaml.Node]]:
    """Return the keys and values of an object; nothing for another node."""
    pairs = node.value if isinstance(node, yaml.MappingNode) else ()
    return [(key, value) for key, value in pairs if isinstance(key, yaml.ScalarNode)]


def repeated_keys(node: yaml.Node, *, ignores_case: bool = False) -> list[yaml.ScalarNode]:
    """Return the keys of an object that replace an earlier one."""
    first: dict[str, yaml.Node] = {}
    keys = [key for key, _ in pairs_of(node) if key.value != "<<"]
    return [key for key in keys if first.setdefault(key.value.lower() if ignores_case else key.value, key) is not key]


def number(text: str) -> float:
    """Return the number *text*.  A whole one is an int, as in Go's JSON, unless its dot may separate thousands."""
    value = float(text.lower().replace(".inf", "inf").replace(".nan", "nan"))
    return int(value) if math.isfinite(value) and value.is_integer() and not _THOUSANDS.fullmatch(text) else value


def _check_size(content: bytes) -> None:
    """Raise ValueError if the data is too deep or too large.  This reads only events, and expands nothing."""
    sizes: dict[str | None, int] = {}
    unfinished: list[tuple[str | None, int]] = []
    size = aliased = 0
    with suppress(yaml.YAMLError):  # the loader reports it
        for event in yaml.parse(content, _Loader):
            if isinstance(event, yaml.CollectionStartEvent):
                unfinished.append((event.anchor, size))
                size += 1
                if len(unfinished) > DEPTH_MAX:
                    raise ValueError(f"exceeded max depth of {DEPTH_MAX}")
            elif isinstance(event, yaml.CollectionEndEvent):
                anchor, start = unfinished.pop()
                sizes[anchor] = size - start
            elif isinstance(event, yaml.ScalarEvent):
                sizes[event.anchor] = 1 + len(event.value)
                size += sizes[event.anchor]
            elif isinstance(event, yaml.AliasEvent):
                if any(anchor == event.anchor for anchor, _ in unfinished):
                    raise ValueError(f"anchor '{event.anchor}' value contains itself")
                size += sizes.get(event.anchor, 0)
                aliased += sizes.get(event.anchor, 0)
                if aliased > ALIASED_SIZE_MAX:
                    raise ValueError(f"document contains excessive aliasing: more than {ALIASED_SIZE_MAX} characters")


def _has_more(loader: Any) -> bool:
    try:
        return loader.check_data() and loader.get_data() is not None
    except yaml.YAMLError, ValueError, RecursionError:
        return True


class _Loader(yaml.CSafeLoader):
    """A loader with Go's types, which records repeated keys."""

    yaml_implicit_resolvers = {}  # noqa: RUF012 - PyYAML's table, which this class fills anew
    repeated: list[tuple[str, int]]

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Hashable, Any]:
        """Return the mapping of *node*.  Called by PyYAML."""
        seen = set()
        for key in (key for key, _ in node.value if isinstance(key, yaml.ScalarNode)):
            if key.value.lower() in seen:
                self.repeated.append((key.value, key.start_mark.line + 1))
            seen.add(key.value.lower())
        made: dict[Hashable, Any] = super().construct_mapping(node, deep)
        return made

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        """Keep each key as a text if a conversion would change it, like `no` or `3.10` in an extension's options.

        Called by PyYAML, also for each mapping that `<<` merges.
        """
        for key, _ in pairs_of(node):
            if key.tag in _CONVERTED and str(self.yaml_constructors[key.tag](self, key)) != key.value:
                key.tag = _BASE + "str"
        super().flatten_mapping(node)

    def whole_number(self, node: yaml.ScalarNode) -> float:
        """Return the value of a number without fraction.  Called by PyYAML."""
        text = str(self.construct_scalar(node)).replace("_", "")
        digits = text.lstrip("+-")
        is_octal = len(digits) > 1 and digits[0] == "0" and digits[1] in "01234567"
        return int(text, 8 if is_octal else 0)

    def any_number(self, node: yaml.ScalarNode) -> float:
        """Return the value of a number with fraction or exponent.  Called by PyYAML."""
        return number(str(self.construct_scalar(node)).replace("_", ""))

    def boolean(self, node: yaml.ScalarNode) -> bool:
        """Return the value of a boolean.  Called by PyYAML."""
        text = self.construct_scalar(node)
        if text not in _TRUE | _FALSE:
            raise ValueError(f"cannot decode !!str `{text}` as a !!bool")
        return text in _TRUE


def _one_of(words: frozenset[str]) -> re.Pattern[str]:
    return re.compile(f"(?:{'|'.join(sorted(words))})$")


for _tag, _pattern, _first in (
    ("merge", re.compile("<<$"), "<"),
    ("null", re.compile("(?:~|null|Null|NULL|)$"), ["~", "n", "N", ""]),
    ("bool", _one_of(_TRUE | _FALSE), "yYnNtTfFoO"),
    ("int", re.compile(f"(?:{_WHOLE.pattern})$"), "+-0123456789"),
    ("float", re.compile(f"(?:{_FLOAT.pattern})$"), "+-.0123456789"),
):
    _Loader.add_implicit_resolver(_BASE + _tag, _pattern, list(_first))
for _tag, _read in (("int", _Loader.whole_number), ("float", _Loader.any_number), ("bool", _Loader.boolean)):
    _Loader.add_constructor(_BASE + _tag, _read)
_Loader.add_constructor(_BASE + "merge", _Loader.yaml_constructors[_BASE + "str"])  # as a value it is a text
