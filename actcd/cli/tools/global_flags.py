"""Lets the tools accept etcdctl's global flags, which runbooks and aliases put on every command line."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.cli.client.options import GLOBAL

if TYPE_CHECKING:
    from collections.abc import Collection

    from actcd.cli.command import Command


def with_global_flags(command: Command, refused: Collection[str] = ()) -> Command:
    """Return *command*, which now ignores the global flags that it does not use. So do its subcommands.

    The flags with the *refused* names stay unknown.
    """
    if command.commands:
        return command._replace(commands=tuple(with_global_flags(each, refused) for each in command.commands))
    used = {*refused, *(option.name for option in command.all_options)}
    return command._replace(ignored=tuple(option for option in GLOBAL if option.name not in used))
