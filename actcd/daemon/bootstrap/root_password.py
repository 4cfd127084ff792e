"""Reads the file of the setting `initial-root-password-file`. No message contains a part of the password."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final

from actcd.config.auth import BCRYPT_COST_DEFAULT, is_bcrypt_cost
from actcd.config.bitnami import PASSWORD, PASSWORD_IN_VARIABLE
from actcd.core.secret import Secret, shown_path
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.process.system import decode_text
from actcd.services.tokens.passwords import BYTES_MAX, Passwords

if TYPE_CHECKING:
    import structlog

    from actcd.config.schema import Config

_FILE_BYTES_MAX: Final = 4096


def read_root_password(config: Config) -> Secret:
    """Return the file's only line; empty without the setting. Raises BootstrapError."""
    path = config.own.initial_root_password_file
    if not path:
        return Secret()
    try:
        text = decode_text(_content(path))
    except OSError as error:
        path, fault = shown_path(path), f"cannot be read: {error.strerror}"
    except ValueError:
        fault = "is not UTF-8 text"
    else:
        password = text.strip()
        if not (fault := _fault(password, config.own.auth_password_characters_min)):
            return Secret(password)
    raise BootstrapError(f"initial-root-password-file: {path} {fault}")


def root_password_hash(config: Config, logger: structlog.stdlib.BoundLogger) -> str:
    """Return a new hash of root's initial password; empty without the setting. Raises BootstrapError."""
    password, cost = read_root_password(config), config.auth.bcrypt_cost
    passwords = Passwords(cost if is_bcrypt_cost(cost) else BCRYPT_COST_DEFAULT, 0, os.urandom, logger)
    return passwords.hash(password.reveal()) if password else ""


def _content(path: str) -> bytes:
    if path == PASSWORD_IN_VARIABLE:
        return os.fsencode(os.environ.get(PASSWORD, ""))
    with open(path, "rb") as file:  # noqa: PTH123 - only its beginning is read
        return file.read(_FILE_BYTES_MAX)


def _fault(password: str, characters_min: int) -> str:
    if not password:
        return "is empty"
    if "\n" in password or "\r" in password:
        return "has several lines, but must contain only the password"
    if len(password.encode()) > BYTES_MAX:
        return f"has a password of more than {BYTES_MAX} bytes"
    if "\0" in password:
        return "is not UTF-8 text"
    if len(password) < characters_min:
        return f"has a password of fewer than {characters_min} characters (auth-password-characters-min)"
    return ""
