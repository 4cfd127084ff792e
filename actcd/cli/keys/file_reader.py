"""Reads a file of keys and values: an export, a handwritten file, a dump of etcdctl, or the seed of a fixture. Pure."""

from __future__ import annotations

import json
import re
from typing import Final

from actcd.cli.keys.entries import Fault, KeyFile
from actcd.cli.keys.json_reader import read_json
from actcd.cli.keys.yaml_reader import read_yaml
from actcd.core.printable import printable

_JSON_START: Final = re.compile(r'\s*\{\s*"')


class BadKeyFile(ValueError):
    """The file is refused. The text names the file and the place."""


def read_key_file(content: bytes, name: str) -> KeyFile:
    """Return the keys and values in *content*. Raises BadKeyFile, which calls the file *name*.

    A file that begins like JSON must be valid JSON. YAML would take its comments for keys.
    """
    try:
        text = _decoded(content)
        return read_json(text) if _JSON_START.match(text) else read_yaml(text, len(content))
    except Fault as fault:
        raise BadKeyFile(f"{place(name, fault.line)}: {fault.problem}") from None


def place(name: str, line: int) -> str:
    """Return a place in a file for a message."""
    return printable(f"{name}, line {line}" if line else name)


def _decoded(content: bytes) -> str:
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        raise Fault(content.count(b"\n", 0, error.start) + 1, "it is not UTF-8 text, or is cut off") from None
