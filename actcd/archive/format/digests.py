"""Digests of revisions, which tell the histories of two stores apart where their revision numbers are equal. Pure.

Each segment has the digests of its own revisions, and of the WINDOW before them. That chains it to its predecessor,
wherever that one ends. Digests are not encrypted, so a writer without a key can compare an archive with its store.
"""

from __future__ import annotations

from hashlib import blake2b
from itertools import takewhile
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from actcd.archive.format.layout import Row

WINDOW: Final = 32
"""Number of revisions that are compared. One is not enough: the same client may write the same value to two stores."""
_SIZE_BYTES: Final = 4

type Digests = Mapping[int, int]
"""The digest of each revision."""


class Digester:
    """Computes digests from rows that arrive in order. The rows of one revision may arrive in several batches."""

    def __init__(self) -> None:
        self._revision = 0
        self._hash = blake2b()

    def add(self, rows: Iterable[Row]) -> list[tuple[int, int]]:
        """Return the revisions that *rows* complete, each with its digest."""
        found = []
        last, hashed = self._revision, self._hash
        for revision, _, _, kv in rows:
            if revision == last:
                hashed.update(kv)
                continue
            if last:
                found.append((last, int.from_bytes(hashed.digest())))
            last, hashed = revision, blake2b(kv, digest_size=_SIZE_BYTES)
        self._revision, self._hash = last, hashed
        return found

    def finish(self) -> list[tuple[int, int]]:
        """Return the last revision with its digest, if there were any rows."""
        return [(self._revision, int.from_bytes(self._hash.digest()))] if self._revision else []


def digests_of(rows: Iterable[Row]) -> dict[int, int]:
    """Return the digest of each revision in *rows*."""
    digester = Digester()
    return dict((*digester.add(rows), *digester.finish()))


def window(before: Digests, newest_first: Iterable[Row], revision: int) -> dict[int, int]:
    """Return the digests of the WINDOW revisions up to *revision*, from rows and the digests *before* them."""
    rows = list(takewhile(lambda row: row.revision > revision - WINDOW, newest_first))
    return {each: digest for each, digest in before.items() if each > revision - WINDOW} | digests_of(reversed(rows))


def first_difference(some: Digests, others: Digests) -> int:
    """Return the first revision for which both have a digest, but not the same one; 0 if there is none."""
    return min((revision for revision, digest in some.items() if others.get(revision, digest) != digest), default=0)
