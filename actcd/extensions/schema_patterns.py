"""Translates a pattern of Python's re for Rust's engine, which reserves more characters and has fewer escapes."""

from __future__ import annotations

import re
from typing import Final

_ESCAPE: Final = r"\\(?:[pPxuN]\{[^}]*\}|x\w{2}|u\w{4}|U\w{8}|[0-7]{3}|0[0-7]?|.)"
_PART: Final = re.compile(rf"{_ESCAPE}|(\[\^?)(\]?(?:\\.|[^\]\\])*)\]|\{{(?:\d+\}}|\d*,\d*\}})?", re.DOTALL)
_MEMBER: Final = rf"(\\[0-7]{{1,3}}|{_ESCAPE}|.)"
_RANGE: Final = re.compile(rf"{_MEMBER}(?:-{_MEMBER})?", re.DOTALL)
_SURROGATE: Final = re.compile(r"\\u[dD][89a-fA-F]..")
_ASCII_FLAG: Final = re.compile(r"\(\?([imsx]*)a([imsx]*)\)")
_SPELLINGS: Final = {r"\Z": r"\z", r"\<": "<", r"\>": ">", "{": r"\{"}
_ASCII_SETS: Final = {
    r"\w": "[[:word:]]",
    r"\W": "[[:^word:]]",
    r"\d": "[0-9]",
    r"\D": "[^0-9]",
    r"\s": "[[:space:]]",
    r"\S": "[[:^space:]]",
}
_ASCII_EDGE: Final = "(?<![[:word:]])(?=[[:word:]])|(?<=[[:word:]])(?![[:word:]])"
_ASCII_EDGES: Final = {r"\b": f"(?:{_ASCII_EDGE})", r"\B": f"(?!{_ASCII_EDGE})"}


def for_engine(pattern: str) -> str:
    """Return a pattern with the same meaning. Most stay as they are, because refusals quote them."""
    inside = outside = _SPELLINGS
    if flag := _ASCII_FLAG.match(pattern):
        pattern = (f"(?{flag[1]}{flag[2]})" if any(flag.groups()) else "") + pattern[flag.end() :]
        inside, outside = inside | _ASCII_SETS, outside | _ASCII_SETS | _ASCII_EDGES

    def replaced(found: re.Match[str]) -> str:
        if found[1]:
            return f"{found[1]}{_set(found[2], inside)}]"
        is_reference = re.fullmatch(r"\\[1-9]", found[0])
        return found[0] if is_reference else _spelt(found[0], outside).replace("{,", "{0,")

    return _PART.sub(replaced, pattern)


def _set(members: str, spellings: dict[str, str]) -> str:
    operators = {sign: "\\" + sign for sign in "-&~" if 2 * sign in members}
    spellings = spellings | operators | {"[": r"\[", "]": r"\]"}
    return "".join(_range(first, last, spellings) for first, last in _RANGE.findall(members))


def _range(first: str, last: str, spellings: dict[str, str]) -> str:
    if not last:
        return _spelt(first, spellings)
    if _SURROGATE.match(first) and not _SURROGATE.match(last):
        first = r"\ue000"
    elif _SURROGATE.match(last) and not _SURROGATE.match(first):
        last = r"\ud7ff"
    return f"{_spelt(first, spellings)}-{_spelt(last, spellings)}"


def _spelt(part: str, spellings: dict[str, str]) -> str:
    if re.match(r"\\([0-7]|N\{)", part):
        return rf"\x{{{ord(part.encode().decode('unicode_escape')):x}}}"
    return r"\ufffd" if _SURROGATE.match(part) else spellings.get(part, part)  # as in values
