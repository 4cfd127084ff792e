"""A client of the gateway's WebSocket."""

import json
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from tests.e2e.harness import Server

TEXT, CLOSE, PING, PONG = 1, 8, 9, 10
KEY: Final = "dGhlIHNhbXBsZSBub25jZQ=="
ACCEPT: Final = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="
"""The example of RFC 6455, section 1.3."""


class Socket:
    """A minimal client of RFC 6455."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._buffer = bytearray()

    def shake(self, path: str, **headers: str) -> tuple[int, dict[str, str]]:
        """Request the upgrade. Returns status and headers of the response."""
        asked = {
            "Host": "localhost", "Connection": "Upgrade", "Upgrade": "websocket",
            "Sec-WebSocket-Key": KEY, "Sec-WebSocket-Version": "13", **headers,
        }  # fmt: skip
        lines = [f"GET {path} HTTP/1.1", *(f"{name}: {value}" for name, value in asked.items()), "", ""]
        self._connection.sendall("\r\n".join(lines).encode())
        while b"\r\n\r\n" not in self._buffer:
            self._more()
        head, _, self._buffer = self._buffer.partition(b"\r\n\r\n")
        first, *rest = head.decode().split("\r\n")
        named = (line.partition(":") for line in rest)
        return int(first.split()[1]), {name.lower(): value.strip() for name, _, value in named}

    def send(self, payload: bytes, kind: int = TEXT, *, last: bool = True) -> None:
        """Send one masked frame."""
        size, mask = len(payload), os.urandom(4)
        length = bytes((0x80 | size,)) if size < 126 else b"\xfe" + size.to_bytes(2, "big")
        masked = bytes(byte ^ mask[at % 4] for at, byte in enumerate(payload))
        self._connection.sendall(bytes(((0x80 if last else 0) | kind,)) + length + mask + masked)

    def receive(self) -> tuple[int, bytes]:
        """Return kind and payload of the next frame."""
        kind, size = self._take(2)
        if size == 126:
            size = int.from_bytes(self._take(2), "big")
        elif size == 127:
            size = int.from_bytes(self._take(8), "big")
        return kind & 0x0F, self._take(size)

    def json(self) -> object:
        """Return the next text message, without ids."""
        kind, payload = self.receive()
        assert kind == TEXT, (kind, payload)
        value = json.loads(payload)
        for part in (value, value.get("result", {})):
            if isinstance(part.get("header"), dict):
                part["header"] = part["header"].get("revision")
        return value

    def _take(self, count: int) -> bytes:
        while len(self._buffer) < count:
            self._more()
        taken, self._buffer = self._buffer[:count], self._buffer[count:]
        return bytes(taken)

    def _more(self) -> None:
        piece = self._connection.recv(65536)
        assert piece, "the server has gone"
        self._buffer += piece


@contextmanager
def opened(server: Server, path: str, **headers: str) -> Iterator[Socket]:
    """Open a socket on *path*."""
    with socket.create_connection(("127.0.0.1", server.client_port), 10.0) as connection:
        client = Socket(connection)
        status, answer = client.shake(path, **headers)
        assert status == 101
        assert answer["sec-websocket-accept"] == ACCEPT
        yield client
