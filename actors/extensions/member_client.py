"""The Client of an extension."""

from __future__ import annotations

import threading
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, Final, cast

from actcd.client.blocking.client import Client
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.line import Login
from actcd.client.endpoints import Endpoint
from actcd.client.methods import PATHS
from actcd.client.settings import TIMEOUT_S, Settings
from actcd.core.wire import tags

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Mapping

    from google.protobuf.message import Message

    from actcd.client.blocking.caller import Caller
    from actcd.client.methods import Method
    from actcd.client.settings import CallInfo

    WriteHeaders = Callable[[bytes, bytes], Mapping[str, str]]
    """Returns further headers for a write, given its tag in an entry and its bytes."""

WRITES: Final = {
    PATHS["Put"]: tags.ENTRY_PUT,
    PATHS["DeleteRange"]: tags.ENTRY_DELETE_RANGE,
    PATHS["Txn"]: tags.ENTRY_TXN,
}

_write: Final = threading.local()
"""`headers` are those of the write that this thread is making."""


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
            trace=None if write_headers is None else _add_write_headers,
        )
        self._connections = Connections.of(settings, Login())
        if write_headers is not None:
            calls = _CallsWithWriteHeaders(self._connections.calls, write_headers)
            self._connections = self._connections._replace(calls=cast("Caller", calls))
        self._caller = self._connections.calls


class _CallsWithWriteHeaders:
    """Wraps a Caller, because the hook `trace`, which can add headers, does not see the request."""

    def __init__(self, calls: Caller, write_headers: WriteHeaders) -> None:
        self._calls = calls
        self._write_headers = write_headers

    def call(self, method: Method, request: Message, *args: Any, **kwargs: Any) -> Any:
        if method.path in WRITES:
            _write.headers = self._write_headers(WRITES[method.path], request.SerializeToString())
        try:
            return self._calls.call(method, request, *args, **kwargs)
        finally:
            _write.headers = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._calls, name)


def _add_write_headers(call: CallInfo) -> AbstractContextManager[None]:
    call.headers.update(getattr(_write, "headers", {}))
    return nullcontext()
