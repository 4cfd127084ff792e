"""The logger ``actcd.client``.  logging is imported on first use, because most short programs log nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from logging import Logger


def logger() -> Logger:
    """Return the logger for mistakes of the program.  Python prints its warnings even without a configuration."""
    from logging import getLogger

    return getLogger("actcd.client")


def report(text: str, *, is_failure: bool) -> None:
    """Log an event that the client handles by itself, if the program has configured logging."""
    import sys

    if "logging" in sys.modules and (found := logger()).hasHandlers():
        (found.warning if is_failure else found.info)("%s", text)
