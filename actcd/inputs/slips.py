"""Finds the traces of templates and word processors in a text. No reason contains the text, which may be a secret."""

from __future__ import annotations

import re
from typing import Final

CURLY_QUOTES: Final = ("\u201c", "\u201d", "\u201e", "\u2018", "\u2019")
LONG_DASHES: Final = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212\ufe58\ufe63\uff0d"

_PLACEHOLDER: Final = r"\$[{(A-Za-z_]|\{\{|<[\w -]+>|^%\w+%"
"""Compiled at its first use, which most processes never reach."""


def has_placeholder(text: str) -> bool:
    """Whether *text* has a variable of a shell or a template, or a placeholder of a manual such as <name>."""
    return not set(text).isdisjoint("${<%") and re.search(_PLACEHOLDER, text) is not None


def pasting_doubt(text: str) -> str:
    """Return why a path or prefix looks unfinished or pasted; empty if it does not."""
    if has_placeholder(text):
        return "it has a variable or placeholder that was not replaced; write the value itself"
    if text.startswith(CURLY_QUOTES):
        return "its curly quotes are part of the value; replace them by straight ones"
    return ""


def prefix_doubt(prefix: str) -> str:
    """Return why *prefix* probably matches none of the keys that were meant; empty if there is no sign of that."""
    if "*" in prefix:
        return "a prefix has no wildcards, so * matches only itself; end the prefix before it"
    if prefix != prefix.strip():
        return "the space at its beginning or end is part of the prefix"
    return pasting_doubt(prefix)
