# Generated from actcd/client/aio/callbacks.py by `make generate`; do not edit.
"""Callbacks of the program, called from background threads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.drivers.blocking import complete
from actcd.client.log import logger

if TYPE_CHECKING:
    from collections.abc import Callable


def notify(callback: Callable[..., object] | None, *arguments: object) -> None:
    """Call *callback*.  Its exceptions are logged, so that other leases and watches continue."""
    if callback is None:
        return
    try:
        complete(callback(*arguments))
    except Exception:  # noqa: BLE001 - the program's code
        logger().exception("a callback has failed")
