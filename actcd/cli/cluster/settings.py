"""The options that all commands of `actcd cluster` share, and the configuration that they name."""

from __future__ import annotations

import os
import re
import shlex
from typing import TYPE_CHECKING

from actcd.cli.command import BadArguments
from actcd.cli.option import text_option
from actcd.config.errors import ConfigError
from actcd.config.flags import FlagValues
from actcd.config.load import load
from actcd.core.printable import printable
from actcd.core.seats.survey import names
from actcd.daemon.process.system import THIS_MACHINE
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.config.schema import Config

CONFIG_FILE = text_option(
    "config-file",
    "The members' configuration file; by default ETCD_CONFIG_FILE",
    placeholder="FILE",
    kind=Input.READ_PATH,
)
_MEMBERS = text_option("members", "The list, as name=URL,name=URL, if there is no file and no peer TLS")
_NAME = text_option("name", "This member's name, if that is not its host name")
SHARED = (CONFIG_FILE, _MEMBERS, _NAME)


def config_of(given: Invocation, *, is_local: bool = False) -> Config:
    """Return the configuration. *is_local*: the command works on this machine's seat."""
    flags = {option.name: given[option] for option in SHARED if given[option]}
    try:
        config = load(FlagValues(flags), os.environ, THIS_MACHINE).config
    except ConfigError as error:
        raise BadArguments("; ".join(map(str, error.faults))) from error
    listed = config.seats.members
    if not listed:
        raise BadArguments(
            "these commands need the list members: give the members' file with --config-file. For a cluster without "
            "the list, use `actcd status --cluster` and `actcd member list`"
        )
    if is_local and config.member.name not in {seat.name for seat in listed}:
        name = printable(config.member.name)
        raise BadArguments(f"{name} is not one of {names(listed)}: run this on a member's machine, or give --name")
    return config


def with_flags(text: str, given: Invocation) -> str:
    """Add the flags that name the members to each `actcd cluster` command in *text*, which members cannot know."""
    flags = "".join(f" --{option.name}={shlex.quote(given[option])}" for option in SHARED if given[option])
    return re.sub(r"`(actcd cluster [^`]*)`", lambda found: f"`{found[1]}{flags}`", text)
