"""The content of a file of keys, and the rules for an entry that YAML and JSON share. Pure."""

from __future__ import annotations

from base64 import b64decode
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.cli.keys.file_writer import KEY_FIELD, VALUE_FIELD
from actcd.cli.keys.showing import key_text
from actcd.client.items import encode
from actcd.core.printable import printable

if TYPE_CHECKING:
    from collections.abc import Sequence

YAML_EXAMPLE: Final = "`/config/db/host: localhost`"
JSON_EXAMPLE: Final = '`{"/config/db/host": "localhost"}`'


class Entry(NamedTuple):
    key: bytes
    value: bytes
    line: int
    """0 in JSON, whose parser gives no places."""


class KeyFile(NamedTuple):
    """The content of a file."""

    entries: Sequence[Entry]
    """In the file's order. A key may occur more than once."""
    is_blank: bool = False
    """Whether it has only comments and space. An export of no keys is told apart by its marks."""
    may_be_cut: bool = False
    """Whether it has entries, ends within a line, and has no mark that it is whole."""
    leased: Sequence[Entry] = ()
    """Further entries, which had a lease. Only a dump records that."""


class Fault(Exception):
    """The reason to refuse a file."""

    def __init__(self, line: int, problem: str) -> None:
        self.line = line
        self.problem = problem


def entry(key: bytes, value: bytes | None, line: int) -> Entry:
    if not key:
        raise Fault(line, "a key is empty")
    if value is None:
        raise Fault(line, f'{key_text(key)} has no value: write its text in quotes, or "" for an empty one')
    return Entry(key, value, line)


def base64_entry(key: bytes, pairs: Sequence[tuple[object, object]], line: int) -> Entry | None:
    """Return the entry that a mapping of *pairs* stands for; None unless it has the fields for bytes."""
    fields = {name: text for name, text in pairs if isinstance(text, str)}
    if len(fields) != len(pairs) or fields.keys() - {KEY_FIELD} != {VALUE_FIELD}:
        return None
    value = from_base64(fields[VALUE_FIELD], line, key)
    return entry(from_base64(fields[KEY_FIELD], line, key) if KEY_FIELD in fields else key, value, line)


def nested_fault(key: bytes, line: int, example: str) -> Fault:
    advice = f"write each key in full, as in {example}, or put the whole value in quotes"
    return Fault(line, f"the value of {key_text(key)} is nested: {advice}")


def encoded(text: str | bytes, line: int) -> bytes:
    try:
        return encode(text)
    except UnicodeEncodeError as error:
        raise Fault(line, f"the escape {printable(error.object[error.start])} is half of a character") from None


def from_base64(text: object, line: int, key: bytes = b"") -> bytes:
    if isinstance(text, str):
        with suppress(ValueError):
            return b64decode("".join(text.split()), validate=True)
    raise Fault(line, f"invalid base64{f' for {key_text(key)}' if key else ''}")
