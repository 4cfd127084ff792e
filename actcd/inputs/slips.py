"""Finds the traces of templates and word processors in a text. No reason contains the text, which may be a secret."""

from __future__ import annotations

import re
from typing import Final

CURLY_QUOTES: Final = ("\u201c", "\u201d", "\u201e", "\u2018", "\u2019")
_TYPESET_QUOTES: Final = "".join(CURLY_QUOTES) + "\u201a\u00ab\u00bb\u2039\u203a"
LONG_DASHES: Final = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212\ufe58\ufe63\uff0d"
_INVISIBLE: Final = "\u200b\u200e\u200f\u2060\ufeff"

_PLACEHOLDER: Final = r"\$[{(A-Za-z_]|\{\{|<[\w -]+>|^%\w+%"
"""Compiled at its first use, which most processes never reach."""


def has_placeholder(text: str) -> bool:
    """Whether *text* has a variable of a shell or a template, or a placeholder of a manual such as <name>."""
    return not set(text).isdisjoint("${<%") and re.search(_PLACEHOLDER, text) is not None


def pasting_doubt(text: str) -> str:
    """Return why a path or prefix looks unfinished or pasted; empty if it does not."""
    if has_placeholder(text):
        return "it has a variable or placeholder that was not replaced; write the value itself"
    if text != text.strip(_TYPESET_QUOTES):
        return "its curly quotes are part of the value; replace them by straight ones"
    return ""


def prefix_doubt(prefix: str) -> str:
    """Return why *prefix* probably matches none of the keys that were meant; empty if there is no sign of that."""
    if "*" in prefix:
        return "a prefix has no wildcards, so * matches only itself; end the prefix before it"
    if prefix.strip(" ") != prefix.strip():
        return "the line end or unusual space at its beginning or end is part of the prefix"
    return pasting_doubt(re.sub(r"\$(?=\w)", "", prefix))  # $SYS/ is a usual prefix


def mistyped_flag(word: str) -> str:
    """Return the flag that *word* would be with plain hyphens and no space around it; empty for any other word."""
    typed = word.partition("=")[0]
    plain = typed.strip().strip(_INVISIBLE).translate(dict.fromkeys(map(ord, LONG_DASHES), "-"))
    name = plain.lstrip("-")
    is_mistyped = plain != typed and name not in {"", plain}
    return f"{'-' if len(name) == 1 else '--'}{name}" if is_mistyped else ""
