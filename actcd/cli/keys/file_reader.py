"""Reads a file of keys and values in YAML or JSON: an export, a handwritten file, or the seed of a fixture. Pure.

Each scalar is the text that was typed, so `0700`, `no` and `1.10` are not converted. YAML is read as events, which is
several times as fast as building its nodes.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import yaml

from actcd.cli.keys.file_writer import FIRST_LINE_START, KEY_FIELD, LAST_LINE, VALUE_FIELD
from actcd.cli.keys.showing import key_text
from actcd.client.items import encode
from actcd.core.printable import printable

if TYPE_CHECKING:
    from collections.abc import Iterator

_JSON_START: Final = re.compile(r'\s*\{\s*"')
_TAG: Final = "tag:yaml.org,2002:"
_NULLS: Final = frozenset(("", "~", "null", "Null", "NULL"))
_MERGE: Final = object()
"""Stands for the name `<<`."""
_DEPTH_MAX: Final = 20
_SYNTAX_HINT: Final = (
    "Check this line and the one before it: write only lines like `KEY: VALUE`, with a space after the colon, and put "
    "a value with special characters in 'single quotes'"
)
_MARKS: Final = re.compile(rf"^(?:({FIRST_LINE_START})|{LAST_LINE}[ \t\r]*$)", re.MULTILINE)


class BadKeyFile(ValueError):
    """The file is refused. The text names the file and the place."""


class Entry(NamedTuple):
    key: bytes
    value: bytes
    line: int
    """0 in JSON, whose parser gives no places."""


class KeyFile(NamedTuple):
    """The content of a file."""

    entries: list[Entry]
    """In the file's order. A key may occur more than once."""
    is_blank: bool = False
    """Whether it has only comments and space. An export of no keys is told apart by its marks."""
    may_be_cut: bool = False
    """Whether it has entries, ends within a line, and has no mark that it is whole."""


class _Pairs(list[tuple[str | bytes, object, int]]):
    """A mapping: its names and values, each with a line."""


class _Fault(Exception):
    def __init__(self, line: int, problem: str) -> None:
        self.line = line
        self.problem = problem


def read_key_file(content: bytes, name: str) -> KeyFile:
    """Return the keys and values in *content*. Raises BadKeyFile, which calls the file *name*.

    A file that begins like JSON must be valid JSON. YAML would take its comments for keys.
    """
    try:
        return _read(_decoded(content))
    except _Fault as fault:
        raise BadKeyFile(f"{place(name, fault.line)}: {fault.problem}") from None


def place(name: str, line: int) -> str:
    """Return a place in a file for a message."""
    return printable(f"{name}, line {line}" if line else name)


def _decoded(content: bytes) -> str:
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        raise _Fault(content.count(b"\n", 0, error.start) + 1, "it is not UTF-8 text, or is cut off") from None


def _read(text: str) -> KeyFile:
    try:
        root = json.loads(text, object_pairs_hook=_json_pairs, parse_int=str, parse_float=str, parse_constant=str)
        is_export = may_be_cut = False
    except (ValueError, RecursionError) as error:
        if isinstance(error, json.JSONDecodeError) and _JSON_START.match(text):
            problem = f"{error.msg.removesuffix(' at')} at column {error.colno}"
            raise _Fault(error.lineno, f"the JSON is invalid or cut off: {problem}") from None
        is_export = _check_marks(text)
        root = _yaml_root(text)
        may_be_cut = not is_export and not text.rstrip(" \t").endswith(("\n", "\r"))
    if isinstance(root, _Pairs):
        return KeyFile([_entry(*pair) for pair in root], may_be_cut=may_be_cut and bool(root))
    if root:
        raise _Fault(1, "expected keys and values, as in `/config/color: blue`")
    return KeyFile([], is_blank=not is_export)


def _json_pairs(pairs: list[tuple[str, Any]]) -> _Pairs:
    return _Pairs((name, json.dumps(value) if isinstance(value, bool) else value, 0) for name, value in pairs)


def _check_marks(text: str) -> bool:
    """Return whether *text* is an export, or several in a row. Raise _Fault unless each is whole."""
    marks = _MARKS.findall(text)
    if not (begun_count := marks.count(FIRST_LINE_START)):
        return False
    text = text.rstrip()
    if len(marks) < 2 * begun_count or not text.endswith(f"\n{LAST_LINE}"):
        problem = f'the export is cut off, or has lines after its end: its last line must be "{LAST_LINE}"'
        raise _Fault(text.count("\n") + 1, problem)
    return True


def _yaml_root(text: str) -> object:
    try:
        return _document(yaml.parse(text, yaml.CBaseLoader))
    except yaml.MarkedYAMLError as error:
        raise _syntax_fault(error, text) from None
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, text.find(chr(error.character))) + 1
        raise _Fault(line, f"the character U+{error.character:04X} must be written as an escape") from None


def _syntax_fault(error: yaml.MarkedYAMLError, text: str) -> _Fault:
    mark, start = error.problem_mark, error.context_mark
    assert mark is not None
    context = f" ({error.context} that begins in line {start.line + 1})" if start and start.line != mark.line else ""
    if mark.index >= len(text):
        return _Fault(len(text.splitlines()), f"the file ends too early: {error.problem}{context}. {_SYNTAX_HINT}")
    return _Fault(mark.line + 1, f"{error.problem} at column {mark.column + 1}{context}. {_SYNTAX_HINT}")


def _document(events: Iterator[Any]) -> object:
    """Return the data of the only document; None if there is none."""
    roots: list[object] = []
    for event in events:
        if isinstance(event, yaml.DocumentStartEvent):
            if roots:
                raise _Fault(_line_of(event), "a second document begins: remove this line to join them")
            roots.append(_node(next(events), events, {}, _DEPTH_MAX))
    return roots[0] if roots else None


def _line_of(event: Any) -> int:
    line: int = event.start_mark.line
    return line + 1


def _node(event: Any, events: Iterator[Any], anchors: dict[str, object], depth_left: int) -> object:
    """Return the data that begins with *event*."""
    data: object
    if isinstance(event, yaml.ScalarEvent):
        data = _scalar(event)
    elif isinstance(event, yaml.AliasEvent):
        if event.anchor not in anchors:
            raise _Fault(_line_of(event), "an alias has no anchor: put a text that begins with * in quotes")
        return anchors[event.anchor]
    elif not depth_left:
        raise _Fault(_line_of(event), "it is nested too deeply")
    else:
        items = []
        while not isinstance(each := next(events), yaml.CollectionEndEvent):
            items.append((_node(each, events, anchors, depth_left - 1), _line_of(each)))
        data = _mapping(items) if isinstance(event, yaml.MappingStartEvent) else [item for item, _ in items]
    if event.anchor:
        anchors[event.anchor] = data
    return data


def _scalar(event: Any) -> object:
    text = event.value
    if event.tag == f"{_TAG}binary":
        return _from_base64(text, _line_of(event))
    if event.tag not in {None, "!", f"{_TAG}str"}:
        raise _Fault(_line_of(event), "only !!binary and !!str are tags: put a text that begins with ! in quotes")
    if event.style or event.tag:
        return text
    return None if text in _NULLS else _MERGE if text == "<<" else text


def _mapping(items: list[tuple[object, int]]) -> _Pairs:
    """Pair the names with their values. The mappings of `<<` add the names that are missing."""
    pairs = _Pairs()
    defaults: list[_Pairs] = []
    for (name, line), (value, _) in zip(items[::2], items[1::2], strict=True):
        if isinstance(name, str | bytes):
            pairs.append((name, "<<" if value is _MERGE else value, line))
            continue
        merged: list[Any] = value if type(value) is list else [value]
        if name is not _MERGE or not all(isinstance(each, _Pairs) for each in merged):
            raise _Fault(line, "a key must be a text: put it in quotes")
        defaults += merged
    for each in defaults:
        names = {name for name, _, _ in pairs}
        pairs += [pair for pair in each if pair[0] not in names]
    return pairs


def _entry(name: str | bytes, value: object, line: int) -> Entry:
    key = _encoded(name, line)
    if isinstance(value, _Pairs):
        fields = {field: text for field, text, _ in value if isinstance(field, str) and isinstance(text, str)}
        if len(fields) == len(value) and fields.keys() - {KEY_FIELD} == {VALUE_FIELD}:
            value = _from_base64(fields[VALUE_FIELD], line, key)
            key = _from_base64(fields[KEY_FIELD], line, key) if KEY_FIELD in fields else key
    if not key:
        raise _Fault(line, "a key is empty")
    if value is None:
        raise _Fault(line, f'{key_text(key)} has no value: write its text in quotes, or "" for an empty one')
    if not isinstance(value, str | bytes):
        raise _Fault(line, f"the value of {key_text(key)} is nested: write each key in full, or the value in quotes")
    return Entry(key, _encoded(value, line), line)


def _encoded(text: str | bytes, line: int) -> bytes:
    try:
        return encode(text)
    except UnicodeEncodeError as error:
        raise _Fault(line, f"the escape {printable(error.object[error.start])} is half of a character") from None


def _from_base64(text: str, line: int, key: bytes = b"") -> bytes:
    with suppress(ValueError):
        return b64decode("".join(text.split()), validate=True)
    raise _Fault(line, f"invalid base64{f' for {key_text(key)}' if key else ''}")
