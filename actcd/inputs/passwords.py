"""Reads a password from a file or from standard input, so that one file gives one password in every place."""

from __future__ import annotations

from codecs import getincrementaldecoder
from itertools import chain
from typing import BinaryIO, Final

from actcd.inputs.files import UTF_16_MARKS

PASSWORD_BYTES_MAX: Final = 4096
"""With the space around it. bcrypt uses only 72 bytes."""


class BadPassword(Exception):
    """The input has no password. The text continues a sentence about the input, and contains no part of it."""


def read_password(stream: BinaryIO) -> str:
    """Return the first line that is not empty, without the space around it; empty if there is none.

    The text is in UTF-8, or in UTF-16 with a byte order mark. Nothing after that line is read, because a terminal or a
    pipe may stay open. Raises BadPassword and OSError.
    """
    start = stream.read(2)
    decoder = getincrementaldecoder("utf-16" if start in UTF_16_MARKS else "utf-8-sig")()
    text = ""
    for count, byte in enumerate(chain((start[:1], start[1:]), iter(lambda: stream.read(1), b""), (b"",)), 1):
        try:
            character = decoder.decode(byte, final=not byte)
        except UnicodeError:
            raise BadPassword("is not UTF-8 text") from None
        if character == "\0":  # UTF-16 without its mark
            raise BadPassword("is not UTF-8 text")
        if not byte or (character in {"\n", "\r"} and text.strip()):
            break
        if count > PASSWORD_BYTES_MAX:
            raise BadPassword(f"has more than {PASSWORD_BYTES_MAX} bytes")
        text += character
    return text.strip()
