"""Header blocks: the examples of RFC 7541, malformed blocks, and which blocks may be cached."""

from __future__ import annotations

import pytest
from hpack import Encoder

from actcd.net.http2.frames import ConnectionFaultError, ErrorCode
from actcd.net.http2.headers import (
    REMEMBERED_BLOCKS_MAX,
    Decoded,
    HeaderBlockCache,
    HeaderDecoder,
    decode_string,
    encode_literal,
)

LIMIT = 16 * 1024


def fields_of(decoder: HeaderDecoder, block: str) -> list[tuple[bytes, bytes]]:
    return decoder.decode(bytes.fromhex(block)).fields


def test_rfc_7541_requests_without_huffman() -> None:
    """Appendix C.3: three requests that refer to each other's table entries."""
    decoder = HeaderDecoder(LIMIT)
    first = "828684410f7777772e6578616d706c652e636f6d"
    common = [(b":method", b"GET"), (b":scheme", b"http"), (b":path", b"/"), (b":authority", b"www.example.com")]
    assert fields_of(decoder, first) == common
    assert fields_of(decoder, "828684be58086e6f2d6361636865") == [*common, (b"cache-control", b"no-cache")]
    third = "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565"
    assert fields_of(decoder, third)[3:] == [(b":authority", b"www.example.com"), (b"custom-key", b"custom-value")]


def test_rfc_7541_requests_with_huffman() -> None:
    """Appendix C.4: the same requests with Huffman coding."""
    decoder = HeaderDecoder(LIMIT)
    assert fields_of(decoder, "828684418cf1e3c2e5f23a6ba0ab90f4ff")[3] == (b":authority", b"www.example.com")
    assert fields_of(decoder, "828684be5886a8eb10649cbf")[4] == (b"cache-control", b"no-cache")


def test_eviction() -> None:
    """The oldest entries leave first. An entry larger than the table empties it (section 4.4)."""
    decoder = HeaderDecoder(LIMIT)
    decoder.decode(b"\x3f\x45" + b"\x40\x01a\x011" + b"\x40\x01b\x012" + b"\x40\x01c\x013")  # a table of 100 bytes
    assert decoder.decode(b"\xbe\xbf").fields == [(b"c", b"3"), (b"b", b"2")]
    with pytest.raises(ConnectionFaultError):
        decoder.decode(b"\xc0")
    decoder.decode(b"\x40\x01d\x7f\x01" + bytes(128))
    with pytest.raises(ConnectionFaultError):
        decoder.decode(b"\xbe")


@pytest.mark.parametrize(
    "block",
    [
        b"\x80",  # index 0
        b"\xff\x00",  # index 127, which is in neither table
        b"\xff",  # torn integer
        b"\xff\xff\xff\xff\xff\x7f",  # integer of more than 32 bits
        b"\x40",  # nothing after the first byte
        b"\x40\x05ab",  # torn name
        b"\x40\x01a\x05b",  # torn value
        b"\x40\x01a\x82\xff\xff",  # Huffman padding longer than seven bits
        b"\x40\x01a\x84\xff\xff\xff\xff",  # Huffman end of string
        b"\x3f\xe2\x1f",  # table size 4097
    ],
)
def test_malformed_blocks(block: bytes) -> None:
    """An undecodable block ends the connection, because the table would no longer match the client's."""
    with pytest.raises(ConnectionFaultError) as caught:
        HeaderDecoder(LIMIT).decode(block)
    assert caught.value.code == ErrorCode.COMPRESSION_ERROR


def test_size_is_counted_beyond_the_limit() -> None:
    """Fields above the limit are counted but not kept, so that the request can be rejected.

    They still update the table.
    """
    decoder = HeaderDecoder(LIMIT)
    decoder.decode(b"\x40\x01a\x7f\xa1\x1e" + b"x" * 4000)
    decoded = decoder.decode(b"\xbe" * 8)
    assert decoded.size_bytes == 8 * (32 + 1 + 4000)
    assert sum(32 + len(name) + len(value) for name, value in decoded.fields) <= LIMIT


@pytest.mark.parametrize("bomb", [b"\xbe", b"\x82", b"\x00\x01a\x01b"])
def test_a_flood_of_fields_ends_the_connection(bomb: bytes) -> None:
    """Twice the limit ends the connection immediately: one byte on the wire can cost as much as a whole field."""
    decoder = HeaderDecoder(LIMIT)
    decoder.decode(b"\x40\x01a\x7f\xa1\x1e" + b"x" * 4000)
    with pytest.raises(ConnectionFaultError) as caught:
        decoder.decode(bomb * (2 * LIMIT // 32 + 1) + b"\x80")  # a malformed last byte, which is not reached
    assert caught.value.code == ErrorCode.ENHANCE_YOUR_CALM


def decode(block: bytes, decoder: HeaderDecoder | None = None) -> Decoded:
    if decoder is None:
        decoder = HeaderDecoder(LIMIT)
        decoder.decode(b"\x20")
    return decoder.decode(block)


def test_blocks_show_whether_they_depend_on_the_table() -> None:
    """Only a block that does not change the table may be cached. No block changes a table of size zero."""
    decoder = HeaderDecoder(LIMIT)
    literal, indexed, reference = b"\x00\x01a\x011", b"\x40\x01a\x011", b"\xbe"
    decoded = [decoder.decode(block) for block in (literal, indexed, reference, b"\x20" + literal, indexed)]
    seen = [(each.changed_table, each.relative) for each in decoded]
    assert seen == [(False, False), (True, False), (False, True), (True, False), (False, False)]


@pytest.mark.parametrize("huffman", [True, False])
def test_blocks_that_differ_in_their_timeout_alone_are_found(*, huffman: bool) -> None:
    """grpc-go and grpcio send a new timeout with each call, in the middle of the block."""
    encoder = Encoder()
    encoder.header_table_size = 0
    encoder.encode([])

    def block(timeout: str, token: str = "t") -> bytes:
        fields = [(":path", "/a/b"), ("grpc-timeout", timeout), ("token", token)]
        return encoder.encode(fields, huffman=huffman)

    memory: HeaderBlockCache[str] = HeaderBlockCache()
    first = block("4999828u")
    memory.remember(first, decode(first), "request")
    found = memory.find_timed(block("17S"))
    assert found is not None
    assert (found[0], decode_string(found[1])) == ("request", b"17S")
    assert memory.find_timed(block("17S", "other")) is None
    assert memory.find_timed(block("1" * 300 + "S")) is None
    assert memory.find_timed(block("17S")[:-1]) is None


def test_timeout_look_alikes_are_not_mistaken() -> None:
    """The name may be part of another field's value. Only a timeout in the same position matches."""
    name = b"\x0cgrpc-timeout"
    real = b"\x82\x00" + name + b"\x022S" + encode_literal(b"a", b"b")
    memory: HeaderBlockCache[str] = HeaderBlockCache()
    memory.remember(real, decode(real), "real")
    assert memory.find_timed(encode_literal(b"x", name + b"\x022S") + real[1:]) is None
    disguised = encode_literal(b"x", b"\x00" + name + b"\x022S")
    assert decode(disguised).timeout_at == -1
    assert memory.find_timed(disguised) is None


def test_the_cache_is_bounded_and_follows_the_table() -> None:
    """A client cannot fill the cache. When the table changes, cached blocks that refer to it are dropped."""
    memory: HeaderBlockCache[int] = HeaderBlockCache()
    for number in range(3 * REMEMBERED_BLOCKS_MAX):
        block = encode_literal(b"number", b"%d" % number)
        memory.remember(block, decode(block), number)
    assert 0 < len(memory.whole) <= REMEMBERED_BLOCKS_MAX
    memory.table_changed()
    assert memory.whole
    decoder = HeaderDecoder(LIMIT)
    decoder.decode(b"\x40\x01a\x011")
    memory.remember(b"\xbe", decode(b"\xbe", decoder), 1)
    assert memory.whole[b"\xbe"] == 1
    memory.table_changed()
    assert b"\xbe" not in memory.whole


def test_a_table_size_update_after_a_field_is_refused():
    decoder = HeaderDecoder(LIMIT)
    assert decoder.decode(b"\x20\x21\x82").fields == [(b":method", b"GET")]
    with pytest.raises(ConnectionFaultError, match="after a field"):
        decoder.decode(b"\x82\x20")
