"""Quoted strings in Go's format (``%q``), and the splitting of lines into words by etcdctl's rules.

Keys and values can be any bytes.  Quoted, they consist of printable characters and escapes.  Words are strings as in a
command line in Python: os.fsencode() returns their bytes.
"""

from __future__ import annotations

import os
import re
from typing import Final, NoReturn

_ESCAPES: Final = {"a": 7, "b": 8, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11, "\\": 92, '"': 34}
_GO_SPELLINGS: Final = (
    ("\\\\", "\0"),  # escaped backslashes are set aside, so that each other one begins an escape
    *((r"\'", "'"), ('"', r"\"")),
    *((r"\x07", r"\a"), (r"\x08", r"\b"), (r"\x0b", r"\v"), (r"\x0c", r"\f")),
    *((r"\x8", r"\u008"), (r"\x9", r"\u009"), (r"\xa", r"\u00a")),
    (r"\udc", r"\x"),  # bytes that are not UTF-8
    ("\0", "\\\\"),
)
"""The replacements that turn the result of repr() into Go's format, in their order."""
_WORD: Final = re.compile(r""""(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?""")
_PART: Final = re.compile(
    r'\\(?:x(?P<x>[0-9a-fA-F]{2})|u(?P<u>[0-9a-fA-F]{4})|U(?P<U>[0-9a-fA-F]{8})|(?P<o>[0-7]{3})|(?P<e>[abfnrtv\\"]))'
    r'|(?P<plain>[^\\"\n]+)'
)


class QuotingError(ValueError):
    """The text is not correctly quoted, or contains an escape that Go does not support."""


def quote(value: bytes) -> str:
    """Return *value* in double quotes, in Go's format ``%q``. repr() escapes the same characters, at the speed of C."""
    text = repr(value.decode(errors="surrogateescape") + '"')[1:-2]  # the added quote makes it use single ones
    for python, go in _GO_SPELLINGS:
        text = text.replace(python, go)
    return f'"{text}"'


def unquote(text: str) -> bytes:
    """Return the bytes of a string in double quotes.  Raises QuotingError."""
    if len(text) < 2 or text[0] != '"' or text[-1] != '"':
        _refuse(text)
    found, position, end = bytearray(), 1, len(text) - 1
    while position < end:
        part = _PART.match(text, position, end)
        if part is None:
            _refuse(text)
        position = part.end()
        found += _meant(part, text)
    return bytes(found)


def _meant(part: re.Match[str], text: str) -> bytes:
    kind = part.lastgroup or ""
    value = part[kind]
    if kind == "plain":
        return os.fsencode(value)
    if kind == "e":
        return bytes([_ESCAPES[value]])
    code = int(value, 8 if kind == "o" else 16)
    try:
        return chr(code).encode() if kind in {"u", "U"} else bytes([code])
    except ValueError, OverflowError:  # not a character, or not a byte
        _refuse(text)


def _refuse(text: str) -> NoReturn:
    raise QuotingError(f"{text} is not a quoted string")


def split(line: str) -> list[str]:
    """Return the words of *line*, which are unquoted, in single quotes (without escapes) or in double quotes.

    As in etcdctl, characters that cannot begin a word, such as an unclosed quote, are ignored.  Raises QuotingError.
    """
    words = []
    for word in _WORD.findall(line):
        if word[0] == '"':
            words.append(os.fsdecode(unquote(word)))
        else:
            words.append(word[1:-1] if word[0] == "'" else word)
    return words
