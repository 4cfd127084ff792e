"""The shell command that undoes an import: it exports the changed keys at an earlier revision, and imports those.

Its prefixes are as long as possible, so that it needs few permissions, and undoes few changes of others.
"""

from __future__ import annotations

import os
import re
from itertools import takewhile
from typing import TYPE_CHECKING, Final

from actcd.cli.client.options import CONNECTION, USER
from actcd.cli.keys.showing import key_text
from actcd.client.items import decode
from actcd.client.variables import variable_of
from actcd.inputs.pasted import prefix_fault, typed_prefix

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from actcd.cli.command import Invocation
    from actcd.cli.keys.plan import Change

_FIRST_NAME: Final = re.compile(rb"/*[^/]*/?")
_NAMES_MAX: Final = 5
"""Keys with more first names are grouped by their first byte."""
_PREFIX_BYTES_MAX: Final = 200


def undo_text(given: Invocation, changes: Sequence[Change], revision: int) -> str:
    """Return the lines that name the *revision* before *changes*, and the command that returns to it."""
    commands, notes = [], []
    for group in _groups(changes):
        if prefix := _prefix([each.key for each in group]):
            commands.append(_command(given, prefix, group, revision))
        else:
            notes.append(f"No command line can name the key {key_text(group[0].key)}, so it stays changed.")
    if any(each.lease for each in changes):
        notes.append("Keys with a lease stay changed: one that returned without its lease would never expire.")
    if not commands:
        return "\n".join([f"The revision before this import is {revision}.", *notes])
    first = f"The revision before this import is {revision}. To return to it:"
    return "\n".join([first, " &&\n".join(commands), *notes])


def _groups(changes: Sequence[Change]) -> Collection[list[Change]]:
    """Split *changes* by the beginning of their keys: `/a/x` and `/b/y` share only a prefix that most keys have."""
    groups: dict[bytes, list[Change]] = {}
    names = [_FIRST_NAME.findall(each.key)[0] for each in changes]
    if len(set(names)) > _NAMES_MAX:
        names = [name[:1] for name in names]
    for name, change in zip(names, changes, strict=True):
        groups.setdefault(name, []).append(change)
    return groups.values()


def _prefix(keys: Sequence[bytes]) -> str:
    """Return the longest prefix of all *keys* that can be pasted, and that the commands accept; empty if none can."""
    first, last = min(keys)[:_PREFIX_BYTES_MAX], max(keys)
    while not last.startswith(first):
        first = first[:-1]
    prefix = "".join(takewhile(str.isprintable, decode(first)))
    while prefix_fault(typed_prefix(prefix)):
        prefix = prefix[:-1]
    return typed_prefix(prefix)


def _command(given: Invocation, prefix: str, changes: Sequence[Change], revision: int) -> str:
    flags = [f"--prefix={prefix}"]
    if any(each.present is None for each in changes):
        flags.append("--prune")
        if not prefix.endswith("/"):
            flags.append("--exact-prefixes")
        if all(each.present is None for each in changes):
            flags.append("--allow-empty")
    # As a flag, the user would replace the variable and the password in it.
    kept = [each for each in CONNECTION if each is not USER or given[USER] != os.environ.get(variable_of(USER.name))]
    export = given.for_command("actcd export", [prefix], kept).command_line(f"--rev={revision}")
    return f"  {export} | {given.for_command('actcd import', ['-'], kept).command_line(*flags)}"
