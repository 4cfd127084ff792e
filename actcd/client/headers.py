"""Header blocks of gRPC calls: encodes those of requests, and decodes those of responses.  Pure."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from actcd.client.outcome import UNAVAILABLE, UNKNOWN, Outcome, WireError

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

FIELDS_BYTES_MAX: Final = 15_000
"""Total size of a program's headers.  With the client's own, they stay below 16 KiB, a common limit of servers."""
_RESERVED: Final = frozenset(("connection", "content-length", "content-type", "hasleader", "host", "te", "user-agent"))
_BY_HTTP_STATUS: Final = {"400": 13, "401": 16, "403": 7, "404": 12} | dict.fromkeys(
    ("429", "502", "503", "504"), UNAVAILABLE
)
"""gRPC's codes for responses of proxies."""
_BEGIN: Final = {b":status": b"200", b"content-type": b"application/grpc"}
_SUCCESS: Final = {b"grpc-status": b"0", b"grpc-message": b""}
USUAL_BLOCKS: Final = {
    b"\x88\x00\x0ccontent-type\x10application/grpc": _BEGIN,
    b"\x00\x0bgrpc-status\x010\x00\x0cgrpc-message\x00": _SUCCESS,
    bytes.fromhex("880f108b1d75d0620d263d4c4d6564"): _BEGIN,
    bytes.fromhex("00889acac8b21234da8f013000899acac8b5254207317f00"): _SUCCESS,
}
"""The blocks of a successful call at actcd and at etcd.  Importing hpack would take a fifth of a short command."""
_NO_TABLE: Final = b"\x20"
"""Begins the first block of a connection, and confirms that the server uses no table."""


def checked_fields(headers: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return a program's *headers* as HTTP/2 requires them; raises ValueError, which never quotes a value."""
    fields = [(name.strip().lower(), str(value).strip()) for name, value in headers.items()]
    for name, value in fields:
        if not re.fullmatch(r"[0-9a-z_.-]+", name):
            raise ValueError(f"the name of a header consists of letters, digits and _.-, unlike {name!r}")
        if name in _RESERVED:
            raise ValueError(f"the header {name} is reserved for the client")
        if not (value.isascii() and value.isprintable()):
            raise ValueError(f"the value of the header {name} must be printable ASCII")
    if sum(len(name) + len(value) + 8 for name, value in fields) > FIELDS_BYTES_MAX:
        raise ValueError(f"the headers have more than {FIELDS_BYTES_MAX} bytes")
    return fields


def request_block(
    path: str, authority: str, user_agent: str, *, tls: bool, fields: Iterable[tuple[str, str]] = ()
) -> bytes:
    """Encode the header block of calls of one method, without any table."""
    parts = [b"\x83", b"\x87" if tls else b"\x86", b"\x04", _string(path), b"\x01", _string(authority)]
    parts += [b"\x0f\x10", _string("application/grpc"), b"\x0f\x2b", _string(user_agent)]
    for name, value in (("te", "trailers"), *fields):
        parts += [b"\x10", _string(name), _string(value)]  # never to be indexed: tokens are secrets
    return b"".join(parts)


def _string(text: str) -> bytes:
    encoded = text.encode()
    length = len(encoded)
    if length < 0x7F:
        return bytes((length,)) + encoded
    head = bytearray(b"\x7f")
    length -= 0x7F
    while length >= 0x80:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    head.append(length)
    return bytes(head) + encoded


def read_block(block: bytes) -> tuple[bool, Outcome]:
    """Return whether *block* refuses the call, and the outcome if it is the last one; raises WireError."""
    fields = _decode(block)
    status = fields.get(b":status", b"200")
    return status != b"200" and not status.startswith(b"1"), _outcome(fields)  # 1xx precedes the response


def _decode(block: bytes) -> dict[bytes, bytes]:
    if usual := USUAL_BLOCKS.get(block.removeprefix(_NO_TABLE)):
        return usual
    from hpack import Decoder, HPACKError

    decoder = Decoder()
    try:
        return {bytes(name): bytes(value) for name, value in decoder.decode(block, raw=True)}
    except HPACKError as error:
        raise WireError(f"cannot decode the server's headers: {error}") from error


def _outcome(fields: dict[bytes, bytes]) -> Outcome:
    """Return the outcome in a call's last header block."""
    status = fields.get(b"grpc-status", b"")
    if status.isdigit():
        message = fields.get(b"grpc-message", b"").decode(errors="replace")
        if "%" in message:
            from urllib.parse import unquote

            message = unquote(message)
        return Outcome(int(status), message)
    http_status = fields.get(b":status", b"?").decode(errors="replace")
    code = _BY_HTTP_STATUS.get(http_status, UNKNOWN)
    return Outcome(code, f"the server answered with HTTP status {http_status}, not with gRPC")
