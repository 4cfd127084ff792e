"""The true history of the keys, assembled from every revision that any member or client observed.

All other observations are compared with it, record by record, and so is every response to a client.  Each write has a
revision, and each read is between two revisions, so the order of operations is known without a search.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from typing import TYPE_CHECKING, NamedTuple

from sortedcontainers import SortedDict

from actcd.core.mvcc.view import covers
from actcd.proto.kv_pb2 import KeyValue

if TYPE_CHECKING:
    from collections.abc import Iterable


class Failure(BaseException):
    """A guarantee was broken; the text says which.

    Not an Exception, so that handlers do not treat it as an actor's crash.
    """


class Change(NamedTuple):
    """One change of one key."""

    key: bytes
    kv: bytes
    """An encoded KeyValue.  That of a tombstone contains only the key."""
    tombstone: bool


class Version(NamedTuple):
    """A value of a key, valid from *revision* on."""

    revision: int
    kv: bytes | None
    """None if the key does not exist."""


class Revisions:
    """The history of all keys since revision *first*, whose state is *kvs*, encoded KeyValues."""

    def __init__(self, first: int = 1, kvs: Iterable[bytes] = ()) -> None:
        self.first = self.revision = first
        self._changes: dict[tuple[int, int], Change] = {}
        self._by_revision: dict[int, list[Change]] = {}
        self._versions: SortedDict[bytes, list[Version]] = SortedDict(
            (KeyValue.FromString(kv).key, [Version(first, kv)]) for kv in kvs
        )

    def learn(self, who: str, main: int, sub: int, kv: bytes, *, tombstone: bool) -> None:
        """Add or compare a record that *who* has written or received.  Raises Failure."""
        key = KeyValue.FromString(kv).key
        change = Change(key, kv, tombstone)
        known = self._changes.get((main, sub))
        if known is not None:
            if known != change:
                raise Failure(f"{who} has a different change at revision {main}.{sub} than the others")
            return
        if main < self.revision or (main > self.revision + 1):
            raise Failure(f"{who} wrote revision {main}.{sub} after revision {self.revision}")
        self.revision = main
        self._changes[main, sub] = change
        self._by_revision.setdefault(main, []).append(change)
        self._versions.setdefault(key, []).append(Version(main, None if tombstone else kv))
        if not tombstone:
            self._check_kv(key, main, kv)

    def _check_kv(self, key: bytes, main: int, encoded: bytes) -> None:
        """Check the fields that the store computes: revisions and version."""
        kv = KeyValue.FromString(encoded)
        before = self.get(key, main - 1)
        created, version = main, 1
        if before is not None:
            old = KeyValue.FromString(before)
            created, version = old.create_revision, old.version + 1
        if (kv.mod_revision, kv.create_revision, kv.version) != (main, created, version):
            raise Failure(f"{key!r} at revision {main} has revisions and version {kv}")

    def changes(self, revision: int) -> list[Change]:
        """Return the changes of *revision*."""
        return self._by_revision.get(revision, [])

    def between(self, key: bytes, after: int, before: int) -> list[Version]:
        """Return the versions of *key* after revision *after* and before revision *before*."""
        versions = self._versions.get(key, [])
        return versions[bisect_right(versions, after, key=_revision) : bisect_left(versions, before, key=_revision)]

    def get(self, key: bytes, revision: int) -> bytes | None:
        """Return the encoded KeyValue of *key* at *revision*; None if it did not exist."""
        versions = self._versions.get(key, [])
        at = bisect_right(versions, revision, key=_revision)
        return versions[at - 1].kv if at else None

    def range(self, key: bytes, range_end: bytes, revision: int) -> list[bytes]:
        """Return the encoded KeyValues of [key, range_end) at *revision*."""
        found = [self.get(each, revision) for each in self.keys(key, range_end)]
        return [kv for kv in found if kv is not None]

    def keys(self, key: bytes, range_end: bytes) -> list[bytes]:
        """Return the keys in [key, range_end) that have existed at any time."""
        if not range_end:
            return [key]
        return list(self._versions.irange(key, None if range_end == b"\0" else range_end, inclusive=(True, False)))

    def events(self, key: bytes, range_end: bytes, after: int, up_to: int) -> list[tuple[int, Change]]:
        """Return the changes of [key, range_end) after revision *after* up to *up_to*, with their revisions."""
        return [
            (revision, change)
            for revision in range(after + 1, up_to + 1)
            for change in self.changes(revision)
            if covers(key, range_end, change.key)
        ]


def _revision(version: Version) -> int:
    return version.revision
