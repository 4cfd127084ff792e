"""The header of responses, encoded once for each revision and term."""

from __future__ import annotations

from actcd.core.types import MemberId
from actcd.core.wire import tags
from actcd.core.wire.varint import varint


class ResponseHeaders:
    """Encodes the ResponseHeader of one member. Not thread-safe, because it caches the last header."""

    __slots__ = ("_last", "_last_revision", "_last_term", "_prefix", "_suffix", "_suffix_term", "member_id")

    def __init__(self, cluster_id: int, member_id: int) -> None:
        self.member_id = MemberId(member_id)
        prefix = b""
        if cluster_id:
            prefix += b"\x08" + varint(cluster_id)
        if member_id:
            prefix += b"\x10" + varint(member_id)
        self._prefix = prefix
        self._suffix = b""
        self._suffix_term = 0
        self._last = b""
        self._last_revision = -1
        self._last_term = -1

    def encode(self, revision: int, term: int) -> bytes:
        """Return the encoded header field of a response, including its tag."""
        if revision == self._last_revision and term == self._last_term:
            return self._last
        if term != self._suffix_term:
            self._suffix = b"\x20" + varint(term) if term else b""
            self._suffix_term = term
        prefix = self._prefix
        suffix = self._suffix
        number = varint(revision) if revision else b""
        length = len(prefix) + len(suffix) + len(number) + (1 if number else 0)
        # The content has at most 11 + 11 + 11 + 11 bytes, so its length takes a single byte.
        self._last = b"%b%c%b%b%b%b" % (
            tags.RESPONSE_HEADER,
            length,
            prefix,
            b"\x18" if number else b"",
            number,
            suffix,
        )
        self._last_revision = revision
        self._last_term = term
        return self._last


def operation_header(revision: int) -> bytes:
    """Return the header field of an operation's response inside a transaction, which has only a revision."""
    number = varint(revision)
    return b"%b%c\x18%b" % (tags.RESPONSE_HEADER, len(number) + 1, number)
