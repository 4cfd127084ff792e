"""Names of commands and flags, which determine the modules to import at the start."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

CHECK_CONFIG: Final = "check-config"
TOOL_NAMES: Final = frozenset(
    {"snapshot", "hashkv", "defrag", "dump-log", "dump-db", "migrate", "completion", "dev", "cluster"}
)
"""Commands of cli/tools."""

MODULES: Final = {
    **dict.fromkeys(("put", "get", "del", "compaction", "compact"), "kv"),
    "watch": "watch",
    "txn": "txn",
    "lease": "lease",
    **dict.fromkeys(("status", "endpoint", "alarm", "defrag"), "endpoints"),
    **dict.fromkeys(("member", "move-leader", "downgrade"), "members"),
    **dict.fromkeys(("user", "role", "auth"), "auth"),
    **dict.fromkeys(("lock", "elect"), "lock"),
    "make-mirror": "mirror",
    "du": "du",
    "top": "top",
    "archive": "archive",
}
"""Commands of cli/client, each with the module that contains it."""

DATA_DIR: Final = "data-dir"

SNAPSHOT: Final = "snapshot"
"""A tool for files, except for ``snapshot save``, which is a client command."""

GLOBAL_FLAGS: Final = frozenset(
    {
        "endpoints",
        "write-out",
        "w",
        "hex",
        "user",
        "password",
        "cacert",
        "cert",
        "key",
        "insecure-transport",
        "insecure-skip-tls-verify",
        "dial-timeout",
        "command-timeout",
        "proxy-from-environment",
    }
)
"""Flags of all client commands.  They can also precede the command: ``actcd --endpoints=10.0.0.1:2379 get a``."""


def is_for_client(arguments: Sequence[str]) -> bool:
    """Return whether a command line (without the program's name) is that of a client command."""
    first = arguments[0] if arguments else ""
    if first == "help" and len(arguments) > 1:
        first = arguments[1]
    if first == "defrag" and any(flag_name(each) == DATA_DIR for each in arguments):
        return False  # the tool for the data of a stopped member
    if first == SNAPSHOT:
        return "save" in arguments[1:]
    return first in MODULES or (first.startswith("-") and flag_name(first) in GLOBAL_FLAGS)


def flag_name(argument: str) -> str:
    """Return the name of the flag in *argument*: ``--name``, ``-name`` or ``--name=value``."""
    return argument.removeprefix("-").removeprefix("-").partition("=")[0]
