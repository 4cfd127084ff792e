"""The line that `systemctl status` shows: what the member waits for, and why it could not start again."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

from actcd.actors.messages.seat import Waiting
from actcd.daemon.process.systemd import notify_status

if TYPE_CHECKING:
    from actcd.actors.messages.common import ConfigUpdate


class UnitStatus:
    """An observer that sends each change of the line to systemd. For any thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._wait = self._refusal = self._sent = ""

    def tell(self, message: Waiting | ConfigUpdate) -> None:
        with self._lock:
            if isinstance(message, Waiting):
                self._wait = message.reason and f"waiting for {message.reason}"
            else:
                self._refusal = message.refusal and f"could not start again: {message.refusal}"
            self._send()

    def clear(self) -> None:
        """Begin a new run, whose actors know no wait or refusal yet, and report only changes."""
        with self._lock:
            self._wait = self._refusal = ""
            self._send()

    def _send(self) -> None:
        if (line := "; ".join(filter(None, (self._wait, self._refusal)))) != self._sent:
            self._sent = line
            notify_status(line)
