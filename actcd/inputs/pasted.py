"""Finds the traces of templates and word processors in a text. No reason contains the text, which may be a secret."""

from __future__ import annotations

import re
from typing import Final

_CURLY_QUOTES: Final = "\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb\u2039\u203a"
_REAL_STAR: Final = r"\*"
LONG_DASHES: Final = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212\ufe58\ufe63\uff0d"
_INVISIBLE: Final = (
    "\u00a0\u00ad\u202f\u200b\u200e\u200f\u2060\ufeff\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"
)

_PLACEHOLDER: Final = r"\$[{(A-Za-z_]|\{\{|<[\w -]+>|^%\w+%"
"""Compiled at its first use, which most processes never reach."""


def has_placeholder(text: str) -> bool:
    """Whether *text* has a variable of a shell or a template, or a placeholder of a manual such as <name>."""
    return not set(text).isdisjoint("${<%") and re.search(_PLACEHOLDER, text) is not None


def has_curly_quotes(text: str) -> bool:
    return text != text.strip(_CURLY_QUOTES)


def has_invisible_end(text: str) -> bool:
    """Whether *text* begins or ends with an invisible character or a no-break space, as pasted texts do."""
    return text != text.strip(_INVISIBLE)


def meant_prefix(prefix: str) -> str:
    return prefix.replace(_REAL_STAR, "*")


def typed_prefix(prefix: str) -> str:
    """Return the text for which meant_prefix() gives *prefix*."""
    return prefix.replace("*", _REAL_STAR)


def prefix_fault(prefix: str) -> str:
    """Return why *prefix* would match none of the keys that were meant; empty if there is no sign of that."""
    if "*" in prefix.replace(_REAL_STAR, ""):
        return f"there are no wildcards; end the text before the *, or write a real one as {_REAL_STAR}"
    if prefix.strip(" ") != prefix.strip() or has_invisible_end(prefix):
        return "it begins or ends with a line end, an unusual space or an invisible character; remove that"
    if has_placeholder(re.sub(r"\$(?=\w)", "", prefix)):  # $SYS/ is a usual prefix
        return "it has a variable or placeholder that was not replaced; write the value itself"
    return "it has curly quotes; replace them by straight ones" if has_curly_quotes(prefix) else ""


def mistyped_flag(word: str) -> str:
    """Return the flag that *word* would be with plain hyphens and no space around it; empty for any other word."""
    typed = word.partition("=")[0]
    plain = typed.strip().strip(_INVISIBLE).translate(dict.fromkeys(map(ord, LONG_DASHES), "-"))
    name = plain.lstrip("-")
    is_mistyped = plain != typed and name not in {"", plain}
    return f"{'-' if len(name) == 1 else '--'}{name}" if is_mistyped else ""
