"""Reads keys and values in YAML. Pure.

Only one flat mapping is valid, so the parser's events are checked as they come, and the first unexpected one ends the
reading. Each scalar is the text that was typed: `0700`, `no` and `1.10` are not converted.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

import yaml

from actcd.cli.keys.entries import (
    YAML_EXAMPLE,
    Entry,
    Fault,
    KeyFile,
    base64_entry,
    encoded,
    entry,
    from_base64,
    nested_fault,
)
from actcd.cli.keys.file_writer import FIRST_LINE_START, LAST_LINE
from actcd.client.items import decode
from actcd.inputs.files import DATA_BYTES_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator

_TAG: Final = "tag:yaml.org,2002:"
_NULLS: Final = frozenset(("", "~", "null", "Null", "NULL"))
_SYNTAX_HINT: Final = (
    "Check this line and the one before it: write only lines like `KEY: VALUE`, with a space after the colon, and put "
    "a value with special characters in 'single quotes'"
)
_MARKS: Final = re.compile(rf"^(?:({FIRST_LINE_START})|{LAST_LINE}[ \t\r]*$)", re.MULTILINE)


def read_yaml(text: str, size_bytes: int) -> KeyFile:
    """Return the content of *text*, whose file has *size_bytes*. Raises Fault."""
    is_export = FIRST_LINE_START in text and _check_marks(text)
    try:
        entries = _Parser(text, size_bytes).document()
    except yaml.MarkedYAMLError as error:
        raise _syntax_fault(error, text) from None
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, text.find(chr(error.character))) + 1
        raise Fault(line, f"the character U+{error.character:04X} must be written as an escape") from None
    if entries is None:
        return KeyFile([], is_blank=not is_export)
    is_whole = is_export or text.endswith(("\n", "\r"))
    return KeyFile(entries, may_be_cut=bool(entries) and not is_whole)


def _check_marks(text: str) -> bool:
    """Return whether *text* is an export, or several in a row. Raise Fault unless each is whole."""
    marks = _MARKS.findall(text)
    if not (begun_count := marks.count(FIRST_LINE_START)):
        return False
    text = text.rstrip()
    if len(marks) < 2 * begun_count or not text.endswith(f"\n{LAST_LINE}"):
        problem = f'the export is cut off, or has lines after its end: its last line must be "{LAST_LINE}"'
        raise Fault(text.count("\n") + 1, problem)
    return True


def _syntax_fault(error: yaml.MarkedYAMLError, text: str) -> Fault:
    mark, start = error.problem_mark, error.context_mark
    assert mark is not None
    context = f" ({error.context} that begins in line {start.line + 1})" if start and start.line != mark.line else ""
    if mark.index >= len(text):
        return Fault(len(text.splitlines()), f"the file ends too early: {error.problem}{context}. {_SYNTAX_HINT}")
    return Fault(mark.line + 1, f"{error.problem} at column {mark.column + 1}{context}. {_SYNTAX_HINT}")


class _Parser:
    def __init__(self, text: str, size_bytes: int) -> None:
        self._events: Iterator[Any] = yaml.parse(text, yaml.CBaseLoader)
        self._anchors: dict[str, bytes | None] = {}
        self._size_bytes = size_bytes
        """Of the file, and of the texts that its aliases so far stand for."""

    def document(self) -> list[Entry] | None:
        """Return the entries of the only document; None if it is missing or null."""
        entries, has_begun = None, False
        for event in self._events:
            if isinstance(event, yaml.DocumentStartEvent):
                if has_begun:
                    raise Fault(_line_of(event), "a second document begins: remove this line to join them")
                entries, has_begun = self._root(next(self._events)), True
        return entries

    def _root(self, event: Any) -> list[Entry] | None:
        if isinstance(event, yaml.MappingStartEvent):
            return [self._entry(name) for name in self._items()]
        if isinstance(event, yaml.SequenceStartEvent):
            raise Fault(_line_of(event), f"expected keys and values, as in {YAML_EXAMPLE}, but a list begins")
        if self._text(event) is None:
            return None
        advice = "write only lines like `KEY: VALUE`, with a space after the colon"
        raise Fault(_line_of(event), f"expected keys and values, as in {YAML_EXAMPLE}, but found plain text: {advice}")

    def _items(self) -> Iterator[Any]:
        """Yield the events up to the end of a mapping, except those that the caller takes itself."""
        while not isinstance(event := next(self._events), yaml.MappingEndEvent):
            yield event

    def _entry(self, name: Any) -> Entry:
        line = _line_of(name)
        if isinstance(name, yaml.CollectionStartEvent) or (key := self._text(name)) is None:
            raise Fault(line, "a key must be a text: put it in quotes")
        if key == b"<<" and isinstance(name, yaml.ScalarEvent) and _is_plain(name):
            raise Fault(line, f"merges with << are not read: write each key in its own line, as in {YAML_EXAMPLE}")
        event = next(self._events)
        if not isinstance(event, yaml.CollectionStartEvent):
            return entry(key, self._text(event), line)
        if isinstance(event, yaml.SequenceStartEvent) or not (found := base64_entry(key, self._fields(), line)):
            raise nested_fault(key, line, YAML_EXAMPLE)
        if event.anchor:
            self._anchors[event.anchor] = found.value
        return found

    def _fields(self) -> list[tuple[str, str]]:
        """Return the one or two pairs of texts in a mapping. Any other mapping gives none, and is left unread."""
        texts: list[str] = []
        for event in self._items():
            if len(texts) == 4 or isinstance(event, yaml.CollectionStartEvent) or (text := self._text(event)) is None:
                return []
            texts.append(decode(text))
        return list(zip(texts[::2], texts[1::2], strict=True))

    def _text(self, event: Any) -> bytes | None:
        """Return the bytes of a scalar or an alias; None for null."""
        if isinstance(event, yaml.AliasEvent):
            return self._aliased(event)
        if event.tag == f"{_TAG}binary":
            data: bytes | None = from_base64(event.value, _line_of(event))
        elif event.tag in {None, "!", f"{_TAG}str"}:
            data = None if event.value in _NULLS and _is_plain(event) else encoded(event.value, _line_of(event))
        else:
            raise Fault(_line_of(event), "only !!binary and !!str are tags: put a text that begins with ! in quotes")
        if event.anchor:
            self._anchors[event.anchor] = data
        return data

    def _aliased(self, event: Any) -> bytes | None:
        if event.anchor not in self._anchors:
            raise Fault(_line_of(event), "an alias has no anchor: put a text that begins with * in quotes")
        data = self._anchors[event.anchor]
        self._size_bytes += len(data or b"")
        if self._size_bytes > DATA_BYTES_MAX:
            limit = f"the limit of {DATA_BYTES_MAX >> 20} MiB"
            raise Fault(_line_of(event), f"with the texts of its aliases, the file exceeds {limit}: split it")
        return data


def _is_plain(scalar: Any) -> bool:
    return not (scalar.style or scalar.tag)


def _line_of(event: Any) -> int:
    line: int = event.start_mark.line
    return line + 1
