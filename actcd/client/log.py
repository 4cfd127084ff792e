"""The logger ``actcd.client``.  logging is imported on first use, because most short programs log nothing."""

from __future__ import annotations

import sys
from functools import lru_cache
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from logging import Logger

WARNINGS_MAX: Final = 100
"""Distinct warnings after which those of final slashes end, because a program may really have many such keys."""


def logger() -> Logger:
    """Return the logger for mistakes of the program.  Python prints its warnings even without a configuration."""
    from logging import getLogger

    return getLogger("actcd.client")


def report(text: str, *, is_failure: bool) -> None:
    """Log an event that the client handles by itself, if the program has configured logging."""
    if "logging" in sys.modules and (found := logger()).hasHandlers():
        (found.warning if is_failure else found.info)("%s", text)


@lru_cache(256)
def warn_once(text: str) -> None:
    """Warn of a mistake that a loop may repeat."""
    logger().warning("%s", text)


def warn_of_slash(verb: str, key: bytes, end: bytes = b"") -> None:
    """Warn of a single key that looks like a prefix."""
    if not end and key.endswith(b"/") and warn_once.cache_info().currsize < WARNINGS_MAX:
        name = key.decode(errors="backslashreplace")
        warn_once(f"{verb}({name!r}) concerns only this one key; for the keys below it, use prefix={name!r}")


class AwaitReminder:
    """Warns if its owner is dropped before it has started, as Python does for a coroutine."""

    def __init__(self, method: str) -> None:
        """Name the client's *method* that has returned the owner; empty for no warning."""
        self._method = method

    def dismiss(self) -> None:
        self._method = ""

    def __del__(self) -> None:
        if (method := getattr(self, "_method", "")) and not sys.is_finalizing():
            logger().warning("%s() was never awaited, and has had no effect; use 'await' or 'async with'", method)
