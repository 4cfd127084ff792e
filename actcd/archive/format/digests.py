"""Digests of revisions, which tell the histories of two stores apart where their revision numbers are equal. Pure.

Each segment has the digests of its own revisions, and of the WINDOW before them. That chains it to its predecessor,
wherever that one ends. Digests are not encrypted, so a writer without a key can compare an archive with its store.

A digest has two halves, each 0 if it is unknown. The lower one covers the content of a revision, and would confirm a
guessed value. Encrypted segments therefore have only the upper one, which covers its shape: the kind of each change,
and the creation, version and lease of its key. A running writer compares both.
"""

from __future__ import annotations

from hashlib import blake2b
from itertools import batched, takewhile
from struct import Struct
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.record import CREATE_REVISION_TAG, LEASE_TAG, VERSION_TAG, number_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from actcd.archive.format.layout import Row

WINDOW: Final = 32
"""Number of revisions that are compared. One is not enough: the same client may write the same value to two stores."""
_SIZE_BYTES: Final = 4
CONTENT: Final = 0xFFFF_FFFF
SHAPE: Final = CONTENT << 32
_PUT: Final = Struct("<cqqq")

type Digests = Mapping[int, int]
"""The digest of each revision."""


class Digester:
    """Computes one *half* of digests from rows that arrive in order. Those of a revision may be in several batches."""

    def __init__(self, half: int) -> None:
        self._shift = 32 if half == SHAPE else 0
        self._revision = 0
        self._hash = blake2b()

    def add(self, rows: Iterable[Row]) -> list[tuple[int, int]]:
        """Return the revisions that *rows* complete, each with its digest."""
        found = []
        last, hashed, shift = self._revision, self._hash, self._shift
        for revision, _, tombstone, kv in rows:
            data = _shape(tombstone, kv) if shift else kv
            if revision == last:
                hashed.update(data)
                continue
            if last:
                found.append((last, int.from_bytes(hashed.digest()) << shift))
            last, hashed = revision, blake2b(data, digest_size=_SIZE_BYTES)
        self._revision, self._hash = last, hashed
        return found

    def finish(self) -> list[tuple[int, int]]:
        """Return the last revision with its digest, if there were any rows."""
        return [(self._revision, int.from_bytes(self._hash.digest()) << self._shift)] if self._revision else []


def _shape(tombstone: bool, kv: bytes) -> bytes:
    if tombstone:
        return b"d"
    return _PUT.pack(b"p", number_of(kv, CREATE_REVISION_TAG), number_of(kv, VERSION_TAG), number_of(kv, LEASE_TAG))


def digests_of(rows: Iterable[Row]) -> dict[int, int]:
    """Return the digest of each revision in *rows*, with both halves."""
    content, shape = Digester(CONTENT), Digester(SHAPE)
    pairs = [
        each
        for batch in batched(rows, 1024, strict=False)
        for each in zip(content.add(batch), shape.add(batch), strict=True)
    ]
    pairs += zip(content.finish(), shape.finish(), strict=True)
    return {revision: lower | upper for (revision, lower), (_, upper) in pairs}


def halves(digests: Digests, half: int) -> dict[int, int]:
    """Return one *half* of the *digests* that have it."""
    return {revision: digest & half for revision, digest in digests.items() if digest & half}


def window(before: Digests, newest_first: Iterable[Row], revision: int) -> dict[int, int]:
    """Return the digests of the WINDOW revisions up to *revision*, from rows and the digests *before* them."""
    rows = list(takewhile(lambda row: row.revision > revision - WINDOW, newest_first))
    return {each: digest for each, digest in before.items() if each > revision - WINDOW} | digests_of(reversed(rows))


def first_difference(some: Digests, others: Digests) -> int:
    """Return the first revision for which both have a half of its digest, but not the same; 0 if there is none."""
    return min((revision for revision, digest in some.items() if _differ(digest, others.get(revision, 0))), default=0)


def _differ(one: int, other: int) -> bool:
    return one != other and any(one & half and other & half and (one ^ other) & half for half in (CONTENT, SHAPE))
