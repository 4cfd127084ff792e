"""Compares the records of a store with its key index: live keys, histories and attachments to leases.

Reads use only the index, while members compare only records.  If the index is wrong, only clients would notice.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.mvcc.key_encoding import RECORDS, after, place_of_key
from actcd.proto.kv_pb2 import KeyValue
from actcd.testing.history.revisions import Failure

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.mvcc.backend import Reader
    from actcd.core.mvcc.store import Store
    from tests.sim.store import Changes


class Version(NamedTuple):
    """The contents of a record."""

    main: int
    place: int
    kv: KeyValue

    @property
    def is_live(self) -> bool:
        return not self.place & 1


NEVER = Version(0, 1, KeyValue())
LATEST = 1 << 62


class StoreModel:
    """The records of each key of one store.  They are learned in order, and kept after a compaction."""

    def __init__(self, name: str, reader: Reader) -> None:
        self._name = name
        self._versions: dict[bytes, list[Version]] = {}
        self._last = NEVER
        self._unchecked: list[tuple[bytes, int]] = []
        """The key and the position of each version that has not been compared with the index."""
        self._checked: Store | None = None
        self._learn(reader.scan(RECORDS, after(RECORDS)))

    def wrote(self, changes: Changes, store: Store) -> None:
        """Check the keys in *changes*, and those with staged changes; all keys of a new *store*.  Raises Failure."""
        self._learn((at, kv) for at, kv in changes if at[:1] == RECORDS and kv is not None)
        if store is self._checked:
            self._check_changes(store)
        else:
            self.check_all(store)

    def check_all(self, store: Store) -> None:
        """Check the whole index of *store*.  Raises Failure."""
        self._checked = store
        self._unchecked = [(key, at) for key, versions in self._versions.items() for at in range(len(versions))]
        self._check_changes(store)
        index, found = store.key_index, set()
        cursor = index.locate(b"")
        while cursor.reach_key():
            if not index.change_at(cursor, LATEST)[1] & 1:
                found.add(cursor.key)
            cursor.slot += 1
        live = {key: versions[-1].kv for key, versions in self._versions.items() if versions[-1].is_live}
        self._expect("live keys", found, live.keys())
        self._expect("numbers of live keys", {index.live_count}, {len(live)})
        attached = {(kv.lease, key) for key, kv in live.items() if kv.lease}
        self._expect("attachments to leases", set(store.attached_keys()), attached)

    def _check_changes(self, store: Store) -> None:
        for parts in store.staging.record_parts(self._last.main, LATEST):  # the index has staged changes, too
            self._learn((RECORDS + at, kv) for at, kv in zip(parts[::2], parts[1::2], strict=True))
        unchecked, self._unchecked = self._unchecked, []
        for key in dict(unchecked):
            self._check_version(store, key, LATEST, self._versions[key][-1], "live keys")
        for key, at in unchecked:
            versions = self._versions[key]
            before, main = versions[at - 1] if at else NEVER, versions[at].main
            if before.main < main > store.compact_revision:
                for revision in (max(before.main, store.compact_revision), main - 1):
                    self._check_version(store, key, revision, before, "histories")

    def _check_version(self, store: Store, key: bytes, revision: int, version: Version, what: str) -> None:
        index, kv = store.key_index, version.kv
        main, place = index.find(key, revision)
        found = set() if place & 1 else {(key, main, place)}
        self._expect(what, found, {(key, version.main, version.place)} if version.is_live else set())
        if version.is_live:
            create_revision, number, lease = index.numbers_at(index.locate(key), revision)
            if number or revision == LATEST:
                self._expect(what, {(key, create_revision, number)}, {(key, kv.create_revision, kv.version)})
                self._expect("attachments to leases", {(lease, key)}, {(kv.lease, key)})

    def _learn(self, records: Iterable[tuple[bytes, bytes]]) -> None:
        for at, kv in records:
            if (name := place_of_key(at)) > self._last[:2]:
                self._last = Version(*name, KeyValue.FromString(kv))
                versions = self._versions.setdefault(self._last.kv.key, [])
                self._unchecked.append((self._last.kv.key, len(versions)))
                versions.append(self._last)

    def _expect(self, what: str, found, expected) -> None:
        if found != expected:
            missing, needless = sorted(expected - found), sorted(found - expected)
            raise Failure(f"the {what} of {self._name} do not match its records: {missing=}, {needless=}")
