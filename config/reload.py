"""Compares the configuration of a running member with a newer one from its file."""

from __future__ import annotations

from typing import NamedTuple

from actcd.config.load import with_whole_paths
from actcd.config.schema import DECLARED, Config
from actcd.inputs.kinds import Input


class Reloaded(NamedTuple):
    """The effect of a newer file.  Settings are named by their keys in the file."""

    config: Config
    """The running configuration, with the new values of the settings that can be reloaded."""
    changed: tuple[str, ...]
    need_restart: tuple[str, ...]
    """Settings that keep their values, although the file has others."""


def reload(running: Config, newer: Config, working_dir: str = "") -> Reloaded:
    """*working_dir* is that of both. A file to read is the same whether it was found there, or is missing."""
    changed: list[str] = []
    need_restart: list[str] = []
    for setting, name, _, attribute in DECLARED:
        section, value = getattr(running, name), getattr(getattr(newer, name), attribute)
        values = [value, getattr(section, attribute)]
        if setting.kind.input is Input.READ_PATH:
            values = [with_whole_paths(setting.kind, each, working_dir) for each in values]
        if values[0] == values[1]:
            continue
        if setting.reloads:
            running = running._replace(**{name: section._replace(**{attribute: value})})
        (changed if setting.reloads else need_restart).append(setting.file_key)
    return Reloaded(running, tuple(changed), tuple(need_restart))
