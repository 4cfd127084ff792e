"""Finds prefixes of an import whose last character does not fit the keys of its file. Pure.

Keys consist of names and separators, which are all characters of ASCII but letters and digits. The functions return
the fault with its remedy, or an empty text.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.cli.keys.showing import key_text

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable


def move_slip(wanted: Iterable[bytes], prefix: bytes, there: bytes) -> str:
    """Check that the move from *prefix* to *there*, which gave the *wanted* keys, adds no slash and joins no names."""
    if there.endswith(b"/") and not prefix.endswith(b"/"):
        slips = (key for key in wanted if key.startswith(there + b"/"))
        remedy = f"remove the last slash of --dest-prefix, or use --prefix {key_text(prefix + b'/')}"
    elif _ends_in_name(there) and not _ends_in_name(prefix):
        slips = (key for key in wanted if key != there and not key.startswith(there + b"/"))
        remedy = f"use --dest-prefix {key_text(there + (prefix[-1:] or b'/'))}"
    else:
        return ""
    key = next(slips, None)
    return f"{key_text(prefix + key.removeprefix(there))} would become {key_text(key)}: {remedy}" if key else ""


def prune_slip(wanted: Collection[bytes], deleted: Iterable[bytes], prefix: bytes, there: bytes) -> str:
    """Check that the *deleted* keys have the same separator after *there* as all *wanted* keys, if those have one."""
    separator, *others = {key.removeprefix(there)[:1] for key in wanted if key != there} or {b"/"}
    if others or _ends_in_name(separator) or not _ends_in_name(there):
        return ""
    folder = there + separator
    if not (key := next((each for each in deleted if not each.startswith(folder)), None)):
        return ""
    remedy = f"use --prefix {key_text(prefix + separator)}"
    if there != prefix:
        remedy += f" --dest-prefix {key_text(folder)}"
    if there in wanted:
        remedy += f" for a file without the key {key_text(prefix)}"
    return f"--prune would delete {key_text(key)}, though the file is only for {key_text(folder)}: {remedy}"


def _ends_in_name(text: bytes) -> bool:
    return text[-1:].isalnum() or not text[-1:].isascii()
