"""Decompresses a gRPC message, for the server and the client."""

from __future__ import annotations

import zlib
from typing import Final

_GZIP_WINDOW: Final = 16 + zlib.MAX_WBITS


def gunzip(packed: bytes, bytes_max: int) -> bytes:
    """Return the content of *packed*, or its first *bytes_max* + 1 bytes.  Raises zlib.error.

    *packed* must be exactly one gzip member, as in grpcio: a part of a protobuf message can be valid, too.
    """
    inflater = zlib.decompressobj(_GZIP_WINDOW)
    plain = inflater.decompress(packed, bytes_max + 1)
    if len(plain) <= bytes_max:
        if not inflater.eof:
            raise zlib.error("unexpected EOF")
        if inflater.unused_data:
            raise zlib.error("data after the first gzip member")
    return plain
