"""Marks generated text: a whole file in its first line, and a part of a handwritten page by two comments."""

from collections.abc import Mapping
from pathlib import Path


def notice(source: str, command: str = "make generate") -> str:
    """Return the text of a generated file's first line, which the caller makes a comment."""
    return f"Generated from {source} by `{command}`; do not edit."


def filled(path: Path, parts: Mapping[str, str]) -> str:
    """Return the text of the page at *path*, with each part between its marks."""
    text = path.read_text()
    for name, part in parts.items():
        begin, end = f"<!-- begin generated {name} -->", f"<!-- end generated {name} -->"
        text = text[: text.index(begin) + len(begin)] + f"\n\n{part}\n\n" + text[text.index(end) :]
    return text
