"""Lists the commands with their subcommands."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.command import Command


def walk(command: Command, path: str) -> Iterator[tuple[Command, list[str]]]:
    """Return *command* and all its subcommands, each with its full name."""
    yield command, path.split()
    for each in command.commands:
        yield from walk(each, f"{path} {each.name}")
