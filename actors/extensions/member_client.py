"""The Client of an extension."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.blocking.client import Client
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.line import Login
from actcd.client.endpoints import Endpoint
from actcd.client.settings import TIMEOUT_S, Settings

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Mapping


class MemberClient(Client):
    """A Client whose connections come from *dial*. It reads no variable of the environment."""

    def __init__(self, dial: Callable[[], socket.socket], token: str, headers: Mapping[str, str]) -> None:
        settings = Settings(
            endpoints=[Endpoint("this member", None, tls=False, dial=dial)],
            user="",
            password="",
            timeout_s=TIMEOUT_S,
            connect_timeout_s=TIMEOUT_S,
            ca=None,
            cert=None,
            key=None,
            verify=True,
            server_name="",
            wants_tls=False,
            token=token and (lambda: token),  # with a function, a call is repeated if the permissions change meanwhile
            headers=tuple(headers.items()),
        )
        self._connections = Connections.of(settings, Login())
        self._caller = self._connections.calls
