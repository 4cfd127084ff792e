"""The image's programs, which are all links to `actcd`: translates their command lines to that of `actcd`."""

from __future__ import annotations

import os
import shutil
import signal
import sys
from pathlib import PurePath
from typing import TYPE_CHECKING, Final

from actcd.cli.image import health
from actcd.cli.names import DATA_DIR, MODULES, TOOL_NAMES, flag_name, is_for_client
from actcd.core.version import CLUSTER_VERSION, SERVER_VERSION

if TYPE_CHECKING:
    from collections.abc import Sequence

_COMMANDS: Final = frozenset({*MODULES, *TOOL_NAMES, "help", "version"})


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
    """Our commands come first, because `du` is also a program."""
    return word not in _COMMANDS and not word.startswith("-") and ("/" in word or bool(shutil.which(word)))


def _tool_arguments(name: str, arguments: list[str]) -> list[str]:
    """Return arguments that never start a member."""
    if arguments in ([], ["-h"], ["--help"]):
        return ["help"]
    at = next((at for at, word in enumerate(arguments) if word in _COMMANDS), 0)
    if arguments[0] == "version" or arguments[at:] == ["version"]:
        sys.stdout.write(f"{name} version: {SERVER_VERSION}\nAPI version: {CLUSTER_VERSION.rpartition('.')[0]}\n")
        sys.exit(0)
    if name == "etcdctl" and is_for_client(arguments):
        return arguments
    if arguments[at] == "defrag" and DATA_DIR not in map(flag_name, arguments):
        sys.exit(f'Error: required flag(s) "{DATA_DIR}" not set')  # `actcd defrag` would go to a running member
    if arguments[at] not in {*TOOL_NAMES, "help"}:
        sys.exit(f'Error: unknown command or flag "{arguments[0].partition("=")[0]}" for "{name}"')
    return [*arguments[at:], *arguments[:at]]  # etcd's tools accept any flag before the command
