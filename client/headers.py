"""Header blocks of gRPC calls: encodes those of requests, and decodes those of responses.  Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.outcome import UNAVAILABLE, UNKNOWN, Outcome, WireError

if TYPE_CHECKING:
    from collections.abc import Iterable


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
    return fields.get(b":status", b"200") != b"200", _outcome(fields)


def _decode(block: bytes) -> dict[bytes, bytes]:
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
    code = UNAVAILABLE if http_status in {"429", "502", "503", "504"} else UNKNOWN
    return Outcome(code, f"the server answered with HTTP status {http_status}, not with gRPC")
