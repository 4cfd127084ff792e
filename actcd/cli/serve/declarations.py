"""Declares a member's flags, and the commands that are neither tools nor clients, for help and completion.

The options of a member come from config/schema.py, and those of a proxy from the fields of its dataclass. A start of a
member does not import this module: config/flags.py checks its flags, to report all faults at once and in Go's words.
"""

from __future__ import annotations

from dataclasses import fields
from typing import TYPE_CHECKING, Any, Final

from actcd.cli.command import BadArguments, Command, Word
from actcd.cli.help import help_of
from actcd.cli.names import CHECK_CONFIG
from actcd.cli.option import Option, switch
from actcd.cli.parser import BadFlag, HelpWanted, read
from actcd.config.flags import CONFIG_FILE_FLAG, VERSION_FLAG
from actcd.config.gateway import GatewayFlags
from actcd.config.grpc_proxy import ProxyFlags
from actcd.config.schema import DECLARED
from actcd.config.value_types import DURATION_S, READ_PATH
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.config.value_types import ValueType


def _option(name: str, kind: ValueType[Any], default: Any, meaning: str, **more: Any) -> Option[Any]:
    choices = tuple(filter(None, kind.name.split("|"))) if "|" in kind.name else ()
    value = "DURATION" if kind is DURATION_S else "NUMBER" if isinstance(default, int) else "TEXT"
    placeholder = {"dir": "DIR", "file": "FILE"}.get(name.rpartition("-")[2], value)
    more.setdefault("shown_default", kind.to_text(default))
    return Option(
        name, kind.from_text, default, meaning, placeholder, choices, is_switch=kind.is_switch, kind=kind.input, **more
    )


def _proxy[Flags: (GatewayFlags, ProxyFlags)](name: str, meaning: str, flags: type[Flags]) -> Command:
    options = (_option(each.name.replace("_", "-"), default=each.default, **each.metadata) for each in fields(flags))
    return Command(name, meaning, commands=(Command("start", meaning, options=tuple(options)),))


GATEWAY: Final = _proxy(
    "gateway",
    "Forward TCP connections of any protocol to the members of a cluster, so that clients need only one address.",
    GatewayFlags,
)
GRPC_PROXY: Final = _proxy(
    "grpc-proxy",
    "Serve etcd's API in front of a cluster, and reduce the members' load.\n\nThe proxy caches ranges for serializable "
    "reads, combines watchers of the same range, and forwards each lease's keep-alives only once.",
    ProxyFlags,
)
STRICT: Final = switch("strict", "Also fail on warnings, such as that of a misspelt key")
SEAT: Final = Option("name", str, "", "The entry of `members` to check it for; by default that of this host", "NAME")
FILE: Final = Option(
    CONFIG_FILE_FLAG, str, "", "The configuration file, in place of the argument", "FILE", kind=Input.READ_PATH
)
CHECK: Final = Command(
    CHECK_CONFIG,
    "Report whether a member would start, with all errors and warnings.\n\nIt takes the flags and variables of a "
    "member, and reads its files, its extensions and its data directory. The member may be running.",
    words=(
        Word(
            "FILE", "The configuration file; by default that of ETCD_CONFIG_FILE", optional=True, kind=Input.READ_PATH
        ),
    ),
    options=(STRICT, SEAT, FILE),
)


def member() -> Command:
    """Return `actcd` without a command, with the flags of a member in etcd's sections."""
    settings = ((each.setting, each.title) for each in DECLARED if each.setting.flag)
    from_file = (
        "Path to the configuration file. Other flags and variables are ignored, except a listed member's --name."
    )
    options = (
        *(_option(s.name, s.kind, s.default, s.meaning, shown_default=s.default_text, section=t) for s, t in settings),
        _option(CONFIG_FILE_FLAG, READ_PATH, "", from_file, section="Other"),
        switch(VERSION_FLAG, "Print the version and exit.")._replace(section="Other"),
    )
    meaning = (
        "Start a member. Every flag has an environment variable: --listen-client-urls is ETCD_LISTEN_CLIENT_URLS. A "
        "flag and its variable exclude each other."
    )
    return Command("", meaning, options=options)


def read_start[Flags: (GatewayFlags, ProxyFlags)](
    proxy: Command, flags: type[Flags], arguments: Sequence[str]
) -> Flags | HelpWanted:
    """Return the flags in the arguments of a proxy. Raises BadArguments.

    As in etcd, flags may precede the word `start`, and further words are ignored.
    """
    start, path = proxy.command("start"), f"actcd {proxy.name}"
    any_words = (Word("", "", optional=True, repeated=True),)
    asked = read(start._replace(name=proxy.name, words=any_words), arguments)
    if isinstance(asked, HelpWanted) or not arguments:
        return HelpWanted(help_of(start, f"{path} start"))
    _, given = asked
    if not given.words:
        raise BadFlag(f"unknown flag: {arguments[0].partition('=')[0]} without a command; see '{path} --help'")
    proxy.command(given.words[0])
    values = flags(*(given[option] for option in start.options))
    for refusal in values.refusals():
        raise BadArguments(refusal)
    return values
