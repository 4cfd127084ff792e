"""Loads a configuration that has to be refused."""

from __future__ import annotations

from actcd.cli.serve.arguments import CheckConfig, Report, check_config, parse
from actcd.config.errors import ConfigError
from actcd.config.flags import read_flags
from actcd.config.load import SystemInfo, load

MACHINE = SystemInfo(read_bytes=lambda _path: b"", default_host=lambda: None)


def checked(*arguments: object, **environ: str) -> Report:
    """Return the report of `actcd check-config` on this machine."""
    command = parse(["check-config", *map(str, arguments)], environ)
    assert isinstance(command, CheckConfig), command
    return check_config(command)


def refusal_of(*arguments: str) -> list[str]:
    """Return the errors for *arguments*, none if they are valid."""
    try:
        load(read_flags(arguments), {}, MACHINE)
    except ConfigError as refused:
        return [str(fault) for fault in refused.faults]
    return []
