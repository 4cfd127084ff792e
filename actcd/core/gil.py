"""Lets other threads run during long loops of compiled code, which never gives up the GIL by itself.

This module must stay interpreted.
"""

from __future__ import annotations


def allow_switch() -> None:
    """Do nothing. The interpreter switches to a waiting thread when a function begins."""
