"""Notifies systemd of the start and stop, with a datagram to the socket in NOTIFY_SOCKET."""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.core.printable import printable

if TYPE_CHECKING:
    import structlog


def notify_ready(logger: structlog.stdlib.BoundLogger) -> None:
    """Send READY=1 if systemd expects it.  A failure is only logged, because the member serves in any case."""
    try:
        asked = _notify(b"READY=1")
    except OSError as error:
        logger.error("failed to notify systemd for readiness", error=str(error))  # noqa: TRY400 - no traceback wanted
    else:
        if asked:
            logger.info("notified init daemon")


def notify_stopping(logger: structlog.stdlib.BoundLogger) -> None:
    """Send STOPPING=1 if systemd expects it, so that the unit is shown as deactivating immediately."""
    try:
        _notify(b"STOPPING=1")
    except OSError as error:
        logger.warning("failed to notify systemd of the stop", error=str(error))


def notify_status(text: str) -> None:
    """Send the line that `systemctl status` shows.  The log has the same text, so a failure does not matter."""
    with suppress(OSError):
        _notify(f"STATUS={printable(text)}".encode())


def _notify(state: bytes) -> bool:
    path = os.environ.get("NOTIFY_SOCKET", "")
    if not path:
        return False
    address = "\0" + path[1:] if path.startswith("@") else path
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifier:
        notifier.connect(address)
        notifier.sendall(state)
    return True
