"""Each command is tried on the tutorial's cluster."""

from actcd.cli.tools.programs import program
from tests.console.command_rows import ROWS


def paths(command):
    return [f"{each.name} {rest}" for each in command.commands for rest in paths(each)] or [""]


def test_every_command_has_a_row():
    assert [path for path in paths(program()) if not any(f"{row.line} ".startswith(path) for row in ROWS)] == []
