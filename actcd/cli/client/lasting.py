"""The client library's connections for commands that run for long.  Its leases and watches do all their retries."""

from __future__ import annotations

import math
import sys
from threading import Thread
from typing import TYPE_CHECKING, Final, Self

from actcd.cli.client.connection import check_files, client_settings, connect, error_text
from actcd.cli.client.errors import CallError
from actcd.cli.client.options import COMMAND_TIMEOUT, settings_of
from actcd.cli.names import has_etcds_name
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.line import Login
from actcd.client.errors import EtcdError

if TYPE_CHECKING:
    from types import TracebackType

    from actcd.cli.client.connection import Settings
    from actcd.cli.tools.commands import Invocation
    from actcd.client.blocking.caller import Caller

REQUEST_TIMEOUT_S: Final = 30.0
"""The default of --command-timeout.  On a slow link, it has to cover a new connection, a login and the request."""
PING_TIMEOUT_S: Final = 6.0
"""The default of --keepalive-timeout, as in etcdctl."""
CLOSE_S_MAX: Final = 1.0
"""Seconds that the end of a command waits for its threads.  One of them may be connecting to a member that hangs."""


class LastingClient:
    """A context manager, which turns the library's errors into CallError."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.connections = Connections.of(client_settings(settings), Login())
        self._has_connected = False
        check_files(self.connections.calls.settings)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.connections.renewer.close()  # without the limit below, because it revokes leases
        closing = Thread(target=self.connections.close, daemon=True)
        closing.start()
        closing.join(CLOSE_S_MAX)
        if isinstance(error, EtcdError):
            raise CallError(error_text(error)) from error

    def connect(self, caller: Caller) -> None:
        """Connect, unless the client has ever done so.  Raises CallError after the dial timeout.

        etcdctl has that timeout only for its login, and otherwise waits.
        """
        if self._has_connected:
            return
        try:
            connect(caller, self.settings.dial_timeout_s)
        except CallError as error:
            if not (error.may_pass and has_etcds_name()) or self.settings.user:
                raise
            report(f"Warning: {error}; still trying")
            connect(caller, math.inf)
        self._has_connected = True


def lasting_settings(given: Invocation) -> Settings:
    """Return the settings in the flags, with the longer default timeouts of these commands."""
    settings = settings_of(given)
    return settings._replace(
        command_timeout_s=settings.command_timeout_s if COMMAND_TIMEOUT in given else REQUEST_TIMEOUT_S,
        keepalive_timeout_s=settings.keepalive_timeout_s or PING_TIMEOUT_S,
    )


def report(text: str) -> None:
    """Write a line to standard error, while the command goes on."""
    sys.stderr.write(f"{text}\n")
    sys.stderr.flush()
