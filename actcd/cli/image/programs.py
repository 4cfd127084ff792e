"""The image's programs, which are all links to `actcd`: translates their command lines to that of `actcd`."""

from __future__ import annotations

import os
import signal
import sys
from pathlib import PurePath
from typing import TYPE_CHECKING, Final, NoReturn

from actcd.cli.image import health
from actcd.cli.names import COMMAND_NAMES, DATA_DIR, TOOL_NAMES, completed, first_word_at, flag_name, is_for_client
from actcd.cli.standard_output import end_output

if TYPE_CHECKING:
    from collections.abc import Sequence

_OF_BOTH: Final = ("completion", "defrag", "help", "snapshot", "version")
_COMMANDS_OF: Final = {
    "etcdctl": (
        *_OF_BOTH,
        *("alarm", "auth", "check", "compaction", "del", "downgrade", "elect", "endpoint", "get", "lease", "lock"),
        *("make-mirror", "member", "move-leader", "options", "put", "role", "txn", "user", "watch"),
    ),
    "etcdutl": (*_OF_BOTH, "hashkv", "migrate"),
}
"""The commands of etcd's programs, which decide what an abbreviation means."""


def actcd_arguments(argv: Sequence[str]) -> list[str]:
    """Return the arguments of `actcd` for *argv*.  Does not return if `actcd` has nothing to do."""
    name, arguments = PurePath(argv[0]).name, list(argv[1:])
    match name:
        case "actcd-entrypoint" | "entrypoint.sh" if arguments and _is_program(arguments[0]):
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, which the program would inherit
            try:
                os.execvp(arguments[0], arguments)  # noqa: S606 - the container's command
            except OSError as error:
                sys.exit(f"cannot run {arguments[0]}: {error.strerror}")
        case "actcd-health" | "healthcheck.sh":
            return health.check_arguments(os.environ)
        case "etcdctl" | "etcdutl":
            return _tool_arguments(name, arguments)
    return arguments


def _is_program(word: str) -> bool:
    """Our commands come first, because `du` is also a program.  With `ls`, people look into a container's volumes."""
    import shutil  # slow to import, and the health check does not need it

    return word not in COMMAND_NAMES - {"ls"} and not word.startswith("-") and ("/" in word or bool(shutil.which(word)))


def _tool_arguments(name: str, arguments: list[str]) -> list[str]:
    """Return arguments that never start a member."""
    if arguments in ([], ["-h"], ["--help"]):
        return ["help"]
    at = first_word_at(arguments)
    if at is None:
        sys.exit(f'Error: unknown command or flag "{arguments[0].partition("=")[0]}" for "{name}"')
    command, rest = completed(arguments[at], _COMMANDS_OF[name]), [*arguments[:at], *arguments[at + 1 :]]
    match command:
        case "version":
            # It imports a compiled module.  Before actcd.daemon, that would make a member run as plain Python.
            from actcd.core.version import CLUSTER_VERSION, SERVER_VERSION

            _finish(f"{name} version: {SERVER_VERSION}\nAPI version: {CLUSTER_VERSION.rpartition('.')[0]}")
        case "options" if name == "etcdctl":
            from actcd.cli.client.options import GLOBAL
            from actcd.cli.help import option_lines

            _finish("\n".join(option_lines("Flags of all client commands", GLOBAL)).lstrip())
        case "check" if name == "etcdctl":
            sys.exit('Error: "check perf" and "check datascale" are not supported: use the etcdctl of etcd')
        case "completion" if (shell_at := first_word_at(rest)) is not None:
            return [command, rest[shell_at]]  # without the flags of an alias
    if name == "etcdctl" and is_for_client([command, *rest]):
        return [command, *rest]
    if command == "defrag" and DATA_DIR not in map(flag_name, rest):
        sys.exit(f'Error: required flag(s) "{DATA_DIR}" not set')  # `actcd defrag` would go to a running member
    if command not in {*TOOL_NAMES, "help"}:
        sys.exit(f'Error: unknown command "{command}" for "{name}"')
    return [command, *rest]


def _finish(text: str) -> NoReturn:
    sys.exit(end_output(0, text))
