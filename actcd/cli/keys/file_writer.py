"""Writes keys and values as YAML or JSON, in a form that changes only in the lines of changed keys. Pure.

Every parser of YAML 1.1 or 1.2 reads the scalars as texts. PyYAML's emitter would leave `1e3` and `y` without quotes,
and put a text with a tab or a trailing space on one line.
"""

from __future__ import annotations

import json
import re
from base64 import b64encode
from typing import TYPE_CHECKING, Final

from actcd.cli.client.quoting import quote
from actcd.core.printable import printable_key

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

FIRST_LINE_START: Final = "# actcd export:"
LAST_LINE: Final = "# end of export"
"""YAML that is cut off is often valid, so an export marks its end. Formatters keep comments, but drop `...`."""
KEY_FIELD: Final = "key_base64"
VALUE_FIELD: Final = "value_base64"
"""JSON has no bytes, so an object with these fields takes the place of such a value."""

_PLAIN: Final = re.compile(rb"(?!(?i:y|n|yes|no|on|off|true|false|null)\Z)(?=[A-Za-z/])(?:[ :]?[\w./@=+-]++)++")
_SIMPLE_KEY_BYTES_MAX: Final = 1000
"""A key of more than 1,024 characters needs a question mark."""


def yaml_pieces(pairs: Iterable[tuple[bytes, bytes]]) -> Iterator[str]:
    """Yield the text of a YAML file with these keys and values."""
    yield f'{FIRST_LINE_START} this file is whole if it ends with the line "{LAST_LINE}".\n'
    for key, value in pairs:
        name = _scalar(key)
        if len(name.encode()) > _SIMPLE_KEY_BYTES_MAX:
            name = f"? {name}\n"
        yield f"{name}: {_lines(value) if b'\n' in value and _text(value) else _scalar(value)}\n"
    yield f"{LAST_LINE}\n"


def _scalar(data: bytes) -> str:
    if _PLAIN.fullmatch(data):
        return data.decode()
    return f"!!binary {_base64(data)}" if _text(data) is None else quote(data)


def _lines(value: bytes) -> str:
    """Return a text with one line of the file for each of its own: as a block, unless editors would damage that."""
    text = value.decode()
    body = text.removesuffix("\n")
    lines = body.split("\n")
    is_visible = all(line.replace("\t", " ").isprintable() and line == line.rstrip() for line in lines)
    if is_visible and lines[-1] and not body[0].isspace():
        return ("|-" if body == text else "|") + "".join(f"\n  {line}" if line else "\n" for line in lines)
    quoted = quote(body.encode()).replace("\\\\", "\0")  # without escaped backslashes, each \n is a line end
    broken = quoted.replace(r"\n", "\\n\\\n  ").replace("\n   ", "\n  \\ ").replace("\0", "\\\\")
    opened = '"\\ ' + broken[2:] if body.startswith(" ") else broken
    return opened if body == text else opened[:-1] + '\\n"'


def json_pieces(pairs: Iterable[tuple[bytes, bytes]]) -> Iterator[str]:
    """Yield the text of a JSON file with these keys and values."""
    yield "{"
    separator = "\n"
    for key, value in pairs:
        name, text = _text(key), _text(value)
        if name is None:  # the name is only for readers
            name = printable_key(key)
            written = json.dumps({KEY_FIELD: _base64(key), VALUE_FIELD: _base64(value)})
        else:
            written = json.dumps({VALUE_FIELD: _base64(value)}) if text is None else _json_string(text)
        yield f"{separator}  {_json_string(name)}: {written}"
        separator = ",\n"
    yield "\n}\n"


def _json_string(text: str) -> str:
    return json.encoder.encode_basestring(text) if text.isprintable() else json.dumps(text)


def _text(data: bytes) -> str | None:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return None


def _base64(data: bytes) -> str:
    return b64encode(data).decode()
