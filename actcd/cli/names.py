"""Names of commands and flags, which determine the modules to import at the start."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

CHECK_CONFIG: Final = "check-config"
TOOL_NAMES: Final = frozenset(
    {"snapshot", "hashkv", "defrag", "dump-log", "dump-db", "migrate", "completion", "dev", "cluster", "cert"}
)
"""Commands of cli/tools."""

MODULES: Final = {
    **dict.fromkeys(("put", "get", "del", "compaction", "compact"), "kv"),
    "ls": "ls",
    "watch": "watch",
    "txn": "txn",
    "lease": "lease",
    **dict.fromkeys(("status", "endpoint", "alarm", "defrag"), "endpoints"),
    **dict.fromkeys(("member", "move-leader", "downgrade"), "members"),
    **dict.fromkeys(("user", "role", "auth"), "auth"),
    **dict.fromkeys(("lock", "elect"), "lock"),
    "make-mirror": "mirror",
    "export": "export",
    "import": "importing",
    "du": "du",
    "top": "top",
    "archive": "archive",
}
"""Commands of cli/client, each with the module that contains it."""

DATA_DIR: Final = "data-dir"

SNAPSHOT: Final = "snapshot"
"""A tool for files, except for ``snapshot save``, which is a client command."""

GLOBAL_SWITCHES: Final = frozenset(
    {"hex", "debug", "insecure-transport", "insecure-skip-tls-verify", "insecure-discovery", "proxy-from-environment"}
)
GLOBAL_FLAGS: Final = GLOBAL_SWITCHES | {
    *("endpoints", "discovery-srv", "d", "discovery-srv-name", "write-out", "w"),
    *("user", "password", "auth-jwt-token", "cacert", "cert", "key"),
    *("dial-timeout", "command-timeout", "keepalive-time", "keepalive-timeout", "max-request-bytes", "max-recv-bytes"),
}
"""Flags of all client commands."""
ALSO_OF_MEMBERS: Final = frozenset({"debug", "discovery-srv", "discovery-srv-name", "max-request-bytes"})
"""Without a command, these flags start a member."""

COMMAND_NAMES: Final = frozenset({*MODULES, *TOOL_NAMES, "help", "version"})

_REPLACEMENTS: Final = {"set": "put KEY VALUE", "rm": "del KEY"}


def has_etcds_name() -> bool:
    """Return whether this program was started as etcdctl or etcdutl. Scripts for those rely on their defaults."""
    return sys.argv[0].rpartition("/")[2] in {"etcdctl", "etcdutl"}


def is_named_etcd() -> bool:
    """Return whether this program was started as etcd."""
    return sys.argv[0].rpartition("/")[2] == "etcd"


def replacement_hint(word: str) -> str:
    """Return the error for a command of etcdctl's v2 API, with its replacement; empty for other words."""
    replacement = _REPLACEMENTS.get(word)
    return f"\"{word}\" is a command of etcd's v2 API: use 'actcd {replacement}'" if replacement else ""


def is_for_client(arguments: Sequence[str]) -> bool:
    """Return whether a command line (without the program's name) is that of a client command."""
    first, *rest = command_first(arguments) or [""]
    if first == "help" and rest:
        first, *rest = rest
    if first == "defrag" and DATA_DIR in map(flag_name, rest):
        return False  # the tool for the data of a stopped member
    if first == SNAPSHOT:
        at = first_word_at(rest)
        return at is not None and completed(rest[at], ("save", "status", "restore")) == "save"
    return first in MODULES or (first.startswith("-") and flag_name(first) in GLOBAL_FLAGS - ALSO_OF_MEMBERS)


def command_first(arguments: Sequence[str]) -> list[str]:
    """Return *arguments* with the name of their command before the flags: ``--endpoints=10.0.0.1:2379 get a``.

    The version and the help lose their global flags, which aliases put on every command line.
    """
    at = first_word_at(arguments)
    if at is None:
        rest = _without_global_flags(arguments)
        return rest if rest in (["-h"], ["--help"]) else list(arguments)
    name, rest = arguments[at], [*arguments[:at], *arguments[at + 1 :]]
    if name not in COMMAND_NAMES:
        return list(arguments)
    return [name, *(_without_global_flags(rest) if name in {"help", "version"} else rest)]


def _without_global_flags(arguments: Sequence[str]) -> list[str]:
    kept, left = [], iter(arguments)
    for argument in left:
        name = flag_name(argument) if argument.startswith("-") else ""
        if name in GLOBAL_FLAGS:
            if "=" not in argument and name not in GLOBAL_SWITCHES:
                next(left, None)  # its value
        elif not (name and _is_joined(argument)):
            kept.append(argument)
    return kept


def first_word_at(arguments: Sequence[str], switches: Collection[str] = GLOBAL_SWITCHES) -> int | None:
    """Return the position of the first argument that is neither a flag nor its value, as cobra finds a command.

    The flags of the command are not known yet, so any flag but one of the *switches* may have a value.
    """
    flag = ""  # the previous argument, if it may still get a value
    for at, argument in enumerate(arguments):
        if flag and (flag in GLOBAL_FLAGS or not argument.startswith("-")):
            flag = ""
        elif argument == "--":
            break
        elif not argument.startswith("-"):
            return at
        else:
            flag = flag_name(argument)
            if "=" in argument or _is_joined(argument) or flag in {*switches, "h", "help"}:
                flag = ""
    return None


def _is_joined(argument: str) -> bool:
    """Whether it is a short flag with its value, as ``-wtable`` and ``-dmy-site.org`` are, and ``-wal-dir`` is not."""
    value = argument[2:]
    return argument[1:2] in GLOBAL_FLAGS and bool(value) and ("." in value or "-" not in value)


def completed(word: str, names: Collection[str]) -> str:
    """Return the only one of *names* that begins with *word*, or else *word*.  etcd's programs accept such prefixes."""
    found = [name for name in names if name.startswith(word)]
    return found[0] if word and len(found) == 1 else word


def flag_name(argument: str) -> str:
    """Return the name of the flag in *argument*: ``--name``, ``-name`` or ``--name=value``."""
    return argument.removeprefix("-").removeprefix("-").partition("=")[0]
