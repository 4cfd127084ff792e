"""WebSocket frames: the same messages or errors result, however the bytes are split."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.net.http1.websocket import (
    BINARY,
    CLOSE,
    PING,
    PROTOCOL_ERROR,
    TEXT,
    TOO_BIG,
    FrameReader,
    Message,
    SocketFault,
    accepted,
    frame_head,
    unmasked,
    wants_websocket,
)


def masked(kind: int, payload: bytes, *, last: bool = True, mask: bytes = b"\x01\x02\x03\x04") -> bytes:
    """Encode a frame as a client does: like the server's, and masked."""
    plain = bytearray(frame_head(kind, len(payload)) + payload)
    head = plain[: len(plain) - len(payload)]
    head[0] = head[0] if last else head[0] & 0x7F
    head[1] |= 0x80
    return bytes(head) + mask + unmasked(payload, mask)


@given(
    st.lists(st.tuples(st.sampled_from((TEXT, BINARY, PING)), st.binary(max_size=125)), max_size=5),
    st.binary(min_size=126, max_size=300),
    st.binary(min_size=4, max_size=4),
    st.integers(1, 50),
)
def test_messages_are_decoded(sent: list[tuple[int, bytes]], long: bytes, mask: bytes, step: int) -> None:
    """The result does not depend on how the bytes are split."""
    wire = b"".join(masked(kind, payload, mask=mask) for kind, payload in sent)
    wire += masked(TEXT, long[:50], last=False) + masked(PING, b"p") + masked(0, long[50:])
    reader = FrameReader(1000)
    found = [m for at in range(0, len(wire), step) for m in reader.feed(wire[at : at + step])]
    assert found == [*(Message(*each) for each in sent), Message(PING, b"p"), Message(TEXT, long)]


@given(st.binary(max_size=200))
def test_any_bytes_are_messages_or_errors(data: bytes) -> None:
    """The result is a message or a known error, and no more memory is used than a message may have."""
    messages = FrameReader(100).feed(data)
    codes = {PROTOCOL_ERROR, TOO_BIG}
    while True:
        try:
            message = next(messages, None)
        except SocketFault as fault:
            codes.remove(fault.code)
            break
        if message is None:
            break
        assert len(message.payload) <= 125


@pytest.mark.parametrize(
    ("wire", "code"),
    [
        (frame_head(TEXT, 1) + b"a", PROTOCOL_ERROR),
        (b"\xc1\x80abcd", PROTOCOL_ERROR),
        (masked(3, b"a"), PROTOCOL_ERROR),
        (masked(0, b"a"), PROTOCOL_ERROR),
        (masked(TEXT, b"a", last=False) + masked(TEXT, b"b"), PROTOCOL_ERROR),
        (masked(PING, b"a", last=False), PROTOCOL_ERROR),
        (masked(CLOSE, b"a" * 126), PROTOCOL_ERROR),
        (masked(CLOSE, b"a"), PROTOCOL_ERROR),
        (masked(CLOSE, b"\x03\xe8\xff"), PROTOCOL_ERROR),
        *((masked(CLOSE, code.to_bytes(2)), PROTOCOL_ERROR) for code in (0, 999, 1004, 1006, 1014, 2999, 5000)),
        (masked(TEXT, b"a" * 101), TOO_BIG),
        (masked(TEXT, b"a" * 60, last=False) + masked(0, b"a" * 60), TOO_BIG),
        (b"\x81\xff" + b"\xff" * 8, TOO_BIG),
    ],
)
def test_protocol_errors(wire: bytes, code: int) -> None:
    """Each error has its code of RFC 6455, and comes before memory is allocated."""
    with pytest.raises(SocketFault) as fault:
        list(FrameReader(100).feed(wire))
    assert fault.value.code == code


@pytest.mark.parametrize(
    "payload", [b"", *(code.to_bytes(2) + b"bye" for code in (1000, 1003, 1007, 1013, 3000, 4999))]
)
def test_a_valid_close_frame_is_delivered(payload):
    assert list(FrameReader(100).feed(masked(CLOSE, payload))) == [Message(CLOSE, payload)]


def test_a_handshake_is_recognized_by_its_headers() -> None:
    """Browsers and proxies send these headers. The response is the RFC's example."""
    assert wants_websocket({"connection": "keep-alive, Upgrade", "upgrade": "WebSocket"})
    assert not wants_websocket({"connection": "keep-alive", "upgrade": "websocket"})
    assert not wants_websocket({"connection": "upgrade", "upgrade": "h2c"})
    assert accepted("dGhlIHNhbXBsZSBub25jZQ==") == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="
    assert accepted("dG9vIHNob3J0") is None
    assert accepted("no base64!") is None
