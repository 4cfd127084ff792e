"""The status of an ended call, and the errors of connections.  Pure."""

from __future__ import annotations

from typing import Final, NamedTuple

UNKNOWN: Final = 2
RESOURCE_EXHAUSTED: Final = 8
DEADLINE_EXCEEDED: Final = 4
UNAVAILABLE: Final = 14
INTERNAL: Final = 13
UNAUTHENTICATED: Final = 16


class Outcome(NamedTuple):
    """The status of an ended call."""

    code: int
    """gRPC's status code; 0 is success."""
    message: str = ""
    refused: bool = False
    """The server did not process the call, so it may be sent again."""
    lost: bool = False
    """The connection ended before the answer."""


CANCELLED: Final = Outcome(1, "cancelled by the caller")


class WireError(Exception):
    """The server does not speak HTTP/2 as a gRPC server does, or the connection is closed; the text says which."""


class MismatchError(WireError):
    """The server is incompatible with this client, so a retry cannot help."""


def may_be_settings(data: bytes) -> bool:
    """Whether *data*, fewer than nine bytes, may begin a SETTINGS frame."""
    return len(data) >= 9 or (data[:1] == b"\0" and data[3:4] in {b"", b"\x04"})


def describe_stranger(data: bytes) -> str:
    """Describe a server that sent *data* instead of an HTTP/2 SETTINGS frame."""
    if data[:1] in {b"\x15", b"\x16"} and data[1:2] == b"\x03":
        return "the server speaks TLS: use https://"
    if b"to an HTTPS server" in data:
        return "the server speaks TLS: use https://"
    if data.startswith(b"HTTP/1."):
        return f"not an etcd client port: the server speaks HTTP/1.1 ({data[9:40].splitlines()[0].decode('latin-1')})"
    return f"not an etcd client port: the server began with {data[:20]!r}"
