"""The Client of an extension."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.client.blocking.client import Client
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.line import Login
from actcd.client.endpoints import Endpoint
from actcd.client.settings import TIMEOUT_S, Settings
from actcd.core.wire import tags
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Mapping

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
        )
        self._connections = Connections.of(settings, Login())
        self._caller = self._connections.calls


def _headers_of(write_headers: WriteHeaders, path: str, request: bytes) -> Mapping[str, str]:
    return write_headers(WRITES[path], request) if path in WRITES else {}
