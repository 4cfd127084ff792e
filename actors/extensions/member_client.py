"""The Client of an extension."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, override

from actcd.client.blocking.client import Client
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.line import Login
from actcd.client.drivers.blocking import current
from actcd.client.endpoints import Endpoint
from actcd.client.settings import TIMEOUT_S, Settings
from actcd.core.wire import tags
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    import socket
    from collections import deque
    from collections.abc import Callable, Mapping

    from actcd.client.drivers.blocking import Channel

    WriteHeaders = Callable[[bytes, bytes], Mapping[str, str]]
    """Returns further headers for a write, given its tag in an entry and its bytes."""

WRITES: Final = {
    PATHS["Put"]: tags.ENTRY_PUT,
    PATHS["DeleteRange"]: tags.ENTRY_DELETE_RANGE,
    PATHS["Txn"]: tags.ENTRY_TXN,
}


class MemberClient(Client):
    """A Client whose connections come from *dial*. It reads no variable of the environment."""

    def __init__(
        self,
        dial: Callable[[], socket.socket],
        token: str,
        headers: Mapping[str, str],
        write_headers: WriteHeaders | None = None,
    ) -> None:
        settings = Settings(
            endpoints=[Endpoint("this member", None, tls=False, dial=dial)],
            connect_timeout_s=TIMEOUT_S,
            token=token and (lambda: token),  # with a function, a call is repeated if the permissions change meanwhile
            headers=tuple(headers.items()),
            headers_of=None if write_headers is None else partial(_headers_of, write_headers),
            keeps_cluster=False,  # there is no other one, and the audit log would show the check as a refused call
        )
        self._connections = Connections.of(settings, Login())
        self._caller = self._connections.calls


class RequestClient(MemberClient):
    """The client of one request. It borrows its connection for calls from *spares*, and shares nothing else.

    A connection has no identity: each call carries its own token and headers.
    """

    def __init__(
        self,
        dial: Callable[[], socket.socket],
        token: str,
        headers: Mapping[str, str],
        write_headers: WriteHeaders,
        spares: deque[Channel],
    ) -> None:
        super().__init__(dial, token, headers, write_headers)
        self._spares = spares
        self._caller.login.token = token
        with suppress(IndexError):
            self._caller.adopt(spares.pop(), token)

    @override
    def close(self) -> None:
        """Close like any client, but give an idle connection back, after the revocations that need it."""
        try:
            self._connections.renewer.note_closer(current())
            self._connections.renewer.close()
            if (channel := self._caller.release()) is not None:
                self._spares.append(channel)
        finally:
            super().close()


def _headers_of(write_headers: WriteHeaders, path: str, request: bytes) -> Mapping[str, str]:
    return write_headers(WRITES[path], request) if path in WRITES else {}
