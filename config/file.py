"""Parses the configuration file, YAML or JSON, into values by setting.

This module knows the file's structure: the objects, their keys, null values and unknown keys.  Values stay as the
parser returned them; load.py converts them by type.  Any content gives values and faults, never an exception.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

import yaml

from actcd.config.config_warnings import NO_SETTING, ConfigWarning, nearest
from actcd.config.deprecated import RETIRED_FILE_KEYS
from actcd.config.errors import BadValue, Fault
from actcd.config.go_yaml import first_node, line_of, nodes_of, number, pairs_of, parse_yaml
from actcd.config.lost_settings import lost_settings
from actcd.config.protections import Request, lost_root_password
from actcd.config.schema import BY_NAME, DECLARED, ROOT_PASSWORD_FILE

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

UNKNOWN_KEY = "ignored an unknown key in the file"
NOT_FOR_FILES = "ignored a key that only flags and environment variables can set"
"""Both warnings mean that a line of the file has no effect."""
REPEATED_KEY = "a key is given twice in the file; the last one counts, but one in lower case before all others"

_EMPTY = "the file is empty, so every setting would have its default: put its content back, or start without a file"
_NAME_BY_PATH = {each.setting.file_path: each.setting.name for each in DECLARED if each.setting.file_path}
_OBJECTS = frozenset(path[:depth] for path in _NAME_BY_PATH for depth in range(1, len(path)))
_KNOWN_KEYS = {".".join(path) for path in _NAME_BY_PATH} | RETIRED_FILE_KEYS.keys()


class FileValues(NamedTuple):
    """The content of a file: settings and retired names, with their parsed values."""

    by_name: Mapping[str, object]
    faults: tuple[Fault, ...] = ()
    notes: tuple[ConfigWarning, ...] = ()
    valueless: tuple[str, ...] = ()
    """Settings whose keys have no value, which means the default."""
    requests: tuple[Request, ...] = ()


def read_file(content: bytes, path: str = "the file") -> FileValues:
    """Read a configuration file, whose encoding the parsers determine. An error of the encoding names its *path*."""
    notes: list[ConfigWarning] = []
    try:
        root = _parse(content, path, notes)
    except BadValue as error:
        return FileValues({}, (Fault("", None, str(error)),))
    if root in (None, {}) and b"#" not in content:  # the result of a failed template, or of an editor on a full disk
        return FileValues({}, (Fault("", None, _EMPTY),))
    if root is None:
        return FileValues({}, notes=(NO_SETTING,))
    if not isinstance(root, dict):
        reason = "the configuration file must hold keys and values at its top"
        return FileValues({}, (Fault("", None, reason),))
    by_name: dict[str, object] = {}
    faults: list[Fault] = []
    _walk(root, (), by_name, faults, notes)
    if not by_name:
        notes.append(NO_SETTING)
    valueless = tuple(name for name, value in by_name.items() if value is None)
    by_name = {name: value for name, value in by_name.items() if value is not None}
    unknown = [str(note.fields["key"]) for note in notes if note.text == UNKNOWN_KEY]
    documents = _documents(content, root)
    faults += lost_settings(documents, unknown)
    if ROOT_PASSWORD_FILE not in by_name:
        faults += lost_root_password(unknown, 0.66)
    mistakes = tuple(note._replace(fails_strict=True) for note in notes)
    return FileValues(by_name, tuple(faults), mistakes, valueless, tuple(_requests(documents)))


def _documents(content: bytes, root: object) -> list[yaml.Node]:
    """Return the trees in which lost settings are found. Some JSON is no YAML, such as that with an escaped emoji."""
    if documents := list(nodes_of(content)):
        return documents
    return list(nodes_of(json.dumps(root, ensure_ascii=False).encode(errors="replace")))


def _requests(documents: Sequence[yaml.Node]) -> Iterator[Request]:
    """Yield the keys at the top and in the sections, also those that are repeated or follow a `---`."""
    sections = [path[0] for path in _OBJECTS]
    for name, value in (pair for document in documents for pair in pairs_of(document)):
        key = name.value.lower()
        if key.startswith("x-"):
            continue
        is_section = pairs_of(value) and nearest(key.replace("_", "-"), sections, 0.8)
        for inner, given in pairs_of(value) if is_section else [(name, value)]:
            if not inner.value.startswith("x-"):
                items = given.value if isinstance(given, yaml.SequenceNode) else [given]
                text = ",".join(map(_text_of, items))
                yield Request(f"{key}.{inner.value}" if is_section else inner.value, text, inner.start_mark.line + 1)


def _text_of(node: yaml.Node) -> str:
    """Return the text of a scalar, or dots for a collection that is not empty."""
    if isinstance(node.value, str):
        return node.value
    return "..." if node.value else ""


def with_lines(faults: tuple[Fault, ...], content: bytes) -> tuple[Fault, ...]:
    """Return *faults* with the lines of their keys in *content*, as far as it has them."""
    if not all(fault.key for fault in faults):
        return faults  # the text cannot be parsed, and the parser's message has the line
    root = first_node(content)
    return tuple(
        fault._replace(line=fault.line or line_of(root, (*fault.key.split("."), *fault.inside))) for fault in faults
    )


def _parse(content: bytes, path: str, notes: list[ConfigWarning]) -> object:
    with suppress(ValueError, RecursionError):  # the error message of the YAML parser is more useful
        return json.loads(content, parse_float=number)  # YAML accepts most JSON, but not tabs before a key
    try:
        return _load_yaml(content, notes)
    except yaml.reader.ReaderError as error:
        raise BadValue(f"{path} is not UTF-8 text: {error.reason}, at byte {error.position}") from error
    except yaml.MarkedYAMLError as error:
        lines = len(content.splitlines())  # the end of the text counts as another one
        line = "" if error.problem_mark is None else f"line {min(error.problem_mark.line + 1, lines)}: "
        raise BadValue(f"error converting YAML to JSON: yaml: {line}{error.problem}") from error
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise BadValue(f"error converting YAML to JSON: yaml: {error}") from error


def _load_yaml(content: bytes, notes: list[ConfigWarning]) -> object:
    document = parse_yaml(content)
    for key, line in document.repeated:
        notes.append(ConfigWarning("warning", REPEATED_KEY, {"key": key, "line": line}))
    if document.more:
        notes.append(ConfigWarning("warning", "only the part of the file before its second --- counts"))
    return document.data


def _walk(
    values: Mapping[object, object],
    above: tuple[str, ...],
    by_name: dict[str, object],
    faults: list[Fault],
    notes: list[ConfigWarning],
) -> None:
    # Keys count in any case, as for Go's JSON, and those in lower case most.
    for key, value in sorted(values.items(), key=lambda item: str(item[0]).islower()):
        path = (*above, str(key).lower())
        dotted = ".".join(path)
        if path in _OBJECTS:
            if isinstance(value, dict):
                _walk(value, path, by_name, faults, notes)
            elif value is not None:
                faults.append(Fault(dotted, None, f"invalid {dotted}: it must hold keys and values"))
        elif path in _NAME_BY_PATH:
            name = _NAME_BY_PATH[path]
            by_name[name] = by_name.get(name) if value is None else value
        elif dotted in RETIRED_FILE_KEYS:
            if value is not None:
                by_name[dotted] = value
        else:
            notes.append(_unknown(dotted))


def _unknown(key: str) -> ConfigWarning:
    declared = BY_NAME.get(key)
    if declared is not None and not declared.setting.file_path:
        return ConfigWarning("warning", NOT_FOR_FILES, {"key": key})
    if declared is not None:
        return ConfigWarning("warning", UNKNOWN_KEY, {"key": key, "nearest": declared.setting.file_key})
    near = nearest(key, _KNOWN_KEYS, 0.6)
    fields = {"key": key} | ({"nearest": near} if near else {})
    return ConfigWarning("warning", UNKNOWN_KEY, fields)
