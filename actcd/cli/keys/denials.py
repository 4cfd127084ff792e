"""Adds the key or prefix to "permission denied", which names neither."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from actcd.cli.client.errors import CallError
from actcd.cli.keys.showing import key_text
from actcd.client.errors import PermissionDenied

if TYPE_CHECKING:
    from collections.abc import Iterator


def is_denied(error: CallError) -> bool:
    return isinstance(error.__cause__, PermissionDenied)


def denial(error: CallError, action: str) -> CallError:
    """Return *error* with the refused *action*. Raise it from the cause of *error*."""
    return CallError(f"{error} (this user may not {action})", error.exit_code)


@contextmanager
def reading_prefix(prefix: bytes) -> Iterator[None]:
    """Let a denial in this context name *prefix*."""
    try:
        yield
    except CallError as error:
        if not is_denied(error):
            raise
        keys = f"all keys that begin with {key_text(prefix)}" if prefix else "all keys"
        raise denial(error, f"read {keys}; name a prefix of their roles, up to its last character") from error.__cause__
