"""Notices changes of the files that a start would read, without reading them."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Final

from actcd.config.auth import parse_token_options
from actcd.config.tls import clients_side, peers_side
from actcd.config.validation import NOT_FILES
from actcd.daemon.tls.load import tls_files
from actcd.inputs.files import is_stream

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.config.schema import Config

_OWN_PACKAGE: Final = "actcd"


def named_files(config: Config) -> list[str]:
    """Return the certificates, keys and password file that *config* names."""
    tls = (each for side in (clients_side(config), peers_side(config)) for each in tls_files(config, side))
    tokens = parse_token_options(config.auth.auth_token)
    others = (config.own.initial_root_password_file, tokens.private_key, tokens.public_key)
    return [*(str(each) for each in tls if isinstance(each, os.PathLike)), *filter(None, others)]


def module_files(config: Config) -> list[str]:
    """Return the imported files of the extensions' packages, and of the packages beside the configuration file.

    Of actcd and of libraries, only the top module counts, which every installation replaces.
    """
    entries = config.own.extensions
    packages = {entry.actor.partition(":")[0].partition(".")[0] for entry in entries}
    folders = {os.path.abspath(entry.folder) for entry in entries}  # noqa: PTH100
    found = []
    for name, module in sys.modules.copy().items():
        package = name.partition(".")[0]
        if package in sys.stdlib_module_names or package == "__main__" or not (entries or package == _OWN_PACKAGE):
            continue
        path = getattr(module, "__dict__", {}).get("__file__")
        if isinstance(path, str):
            is_beside = path.startswith(tuple(f"{folder}/{package}/" for folder in folders))
            if name == package or (package != _OWN_PACKAGE and (package in packages or is_beside)):
                found.append(path)
    return found


def stamps(config: Config, modules: Iterable[str], required_logs: Iterable[str]) -> list[object]:
    """Return a value that changes with the named files, the *modules*, and the places of the logs."""
    logs = [*(each for each in config.logging.log_outputs if each not in NOT_FILES), *required_logs]
    return [*map(_stamp, (*named_files(config), *modules)), *map(_log_stamp, logs)]


def _stamp(path: str) -> object:
    try:
        found = None if is_stream(path) else os.stat(path)  # noqa: PTH116 - a stream's times change with its traffic
    except OSError, ValueError:
        return None
    return found and (found.st_ino, found.st_size, found.st_ctime_ns)


def _log_stamp(path: str) -> bool:
    """Return whether the log can be opened again. Its size and its rotation do not matter."""
    # hides errors: the result is only compared with the previous one
    return "\0" not in path and os.access(path if os.path.isfile(path) else os.path.split(path)[0] or ".", os.W_OK)  # noqa: PTH113
