"""Stores exported to bbolt files and imported again: no difference is visible to a member."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import google_crc32c
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from actcd.core.errors import EtcdError
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket, record_key
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_all, hash_kv
from actcd.core.mvcc.watch.event import RevisionEvents
from actcd.core.mvcc.watch.history import History
from actcd.core.steps import finish
from actcd.storage.bbolt.export import Export, export
from actcd.storage.bbolt.load import Database, NotAStore, import_database, import_into
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.bbolt.reader import BoltFile

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

    History = Sequence[Any]

KEYS = st.sampled_from([b"a", b"a\x00", b"a\x00\xff", b"ab", b"\x00", b"\xff", b"k" * 200])
PUTS = st.tuples(
    st.just("put"), KEYS, st.sampled_from([b"", b"v", b"x" * 130, b"y" * 9000]), st.sampled_from([0, 0, 7, -7])
)
DELETES = st.tuples(st.just("delete"), KEYS)
COMPACTIONS = st.tuples(st.just("compact"), st.integers(0, 4), st.integers(0, 5))
THE_STORES_OWN = {b"consistent_index", b"term", b"scheduledCompactRev", b"finishedCompactRev"}
"""Names that only the store itself puts into the bucket meta. Hypothesis finds them in the sources and tries them."""
BUCKETS = st.tuples(
    st.just("bucket"), st.sampled_from(Bucket), st.binary(min_size=1, max_size=30), st.binary(max_size=90)
).filter(lambda step: step[1] is not Bucket.META or step[2] not in THE_STORES_OWN)
TRANSACTIONS = st.lists(st.one_of(PUTS, PUTS, DELETES), min_size=1, max_size=4)
HISTORIES = st.lists(st.one_of(TRANSACTIONS, TRANSACTIONS, COMPACTIONS, BUCKETS), max_size=40)


def store_with(history: History) -> Store:
    """Return a store after *history*, possibly with an unfinished compaction."""
    store = Store.open(MemoryBackend())
    for index, step in enumerate(history, 1):
        match step:
            case list():
                transaction = store.transaction()
                for change in step:
                    if change[0] == "put":
                        transaction.put(*change[1:])
                    else:
                        transaction.delete_range(change[1], b"")
                transaction.end()
            case ("compact", back, steps):
                _compact(store, store.revision - back, steps)
            case ("bucket", bucket, key, value):
                store.bucket_put(bucket, key, value)
        store.advance(index, 3)
        store.flush()
    return store


def _compact(store: Store, revision: int, steps: int) -> None:
    try:
        store.begin_compaction(revision)
    except EtcdError:
        return
    store.flush()
    for _ in range(steps):
        store.compaction_step(1)


def content(store: Store) -> dict[bytes, bytes]:
    return dict(store.backend.scan(b"\x00", b"\xff"))


@given(history=HISTORIES)
@settings(max_examples=150, deadline=None)
def test_the_index_follows_from_the_records(history: History) -> None:
    """Histories, live state and attachments follow from the records alone, even after compactions."""

    def served(store):
        revisions = range(max(store.compact_revision, 1), store.revision + 1)
        return [store.view().range(b"\0", b"\0", revision) for revision in revisions], list(store.attached_keys())

    store = store_with(history)
    assert served(Store.open(store.backend)) == served(store)


@given(history=HISTORIES)
@settings(max_examples=100, deadline=None)
def test_a_store_survives_export_and_import(history: History) -> None:
    """Every byte of the store is restored, so revisions, leases and both hashes are equal."""
    store = store_with(history)
    copy = MemoryBackend()
    with TemporaryDirectory() as directory:
        path = Path(directory) / "db"
        assert export(store.view(), path) == path.stat().st_size
        imported = import_into(path, copy)
        with BoltFile(path) as file:
            database = Database("state", [(name, file.items(name)) for name in file.buckets])
            assert import_database(database, without_file := MemoryBackend()) == imported
    assert list(without_file.scan(b"", b"\xff")) == list(copy.scan(b"", b"\xff"))
    opened = Store.open(copy)
    assert (imported, opened.view().count(b"\0", b"\0")) == ((), store.view().count(b"\0", b"\0"))
    assert content(opened) == content(store)
    assert opened.revision == store.revision
    assert (opened.applied_index, opened.applied_term) == (store.applied_index, store.applied_term)
    assert finish(hash_all(opened.view(), google_crc32c.extend)) == finish(hash_all(store.view(), google_crc32c.extend))
    assert hash_kv(opened.view(), 0, google_crc32c.extend) == hash_kv(store.view(), 0, google_crc32c.extend)


@given(history=HISTORIES, data=st.data())
@settings(max_examples=150, deadline=None)
def test_damaged_stores_are_refused_or_can_be_opened(history: History, data: st.DataObject) -> None:
    """With any flipped bits, the import names the damaged position, or its result can be opened, hashed and watched."""
    copy = MemoryBackend()
    with TemporaryDirectory() as directory:
        path = Path(directory) / "db"
        export(store_with(history).view(), path)
        damaged = bytearray(path.read_bytes())
        for _ in range(data.draw(st.integers(1, 3))):
            damaged[data.draw(st.integers(0, len(damaged) - 1))] ^= 1 << data.draw(st.integers(0, 7))
        path.write_bytes(damaged)
        try:
            import_into(path, copy)
        except BoltError as error:
            assert str(path) in str(error)  # noqa: PT017 - not all damage can be detected
            return
    view = Store.open(copy).view()
    hash_kv(view, 0, google_crc32c.extend)
    History(view).revised(view.compact_revision, 1000, True)
    view.range(b"\x00", b"\x00")


def test_a_raised_revision_without_a_key_is_imported(tmp_path: Path) -> None:
    """To raise a revision, etcdutl writes an empty record. It counts for revision and hash, but is not a key."""
    store = store_with([[("put", b"k", b"v", 0)]])
    store.backend.write([(record_key(1000, 0), b"")])
    store.revision = 1000
    export(store.view(), tmp_path / "db")
    copy = MemoryBackend()
    import_into(tmp_path / "db", copy)
    opened = Store.open(copy)
    assert (opened.revision, opened.view().count(b"\0", b"\0")) == (1000, 1)
    assert len(opened.view().range(b"\x00", b"\x00")) == 1
    assert History(opened.view()).revised(3, 10, False) == [RevisionEvents(1000, [])]
    assert hash_kv(opened.view(), 0, google_crc32c.extend).revision == 1000
    _compact(opened, 1000, 9)
    assert dict(opened.view().revisions(1000)) == {record_key(1000, 0)[1:]: b""}


def test_an_export_has_the_state_of_its_beginning(tmp_path: Path) -> None:
    """Writes continue while a snapshot is built and read, and must not appear in it."""
    store = store_with([[("put", b"k%d" % number, b"v" * 5000, 0)] for number in range(2000)])
    exported = Export(store.view().pin())
    transaction = store.transaction()
    transaction.put(b"k1", b"later")
    transaction.end()
    store.advance(store.applied_index + 1, 3)
    store.flush()
    while not exported.prepare():
        pass
    pieces = list(iter(lambda: exported.read(1 << 20), b""))
    exported.close()
    assert sum(map(len, pieces)) == exported.size_bytes
    (tmp_path / "db").write_bytes(b"".join(pieces))
    with BoltFile(tmp_path / "db") as file:
        values = [value for _, value in file.items(b"key")]
    assert len(values) == 2000
    assert not any(b"later" in value for value in values)


@pytest.mark.parametrize(
    ("key", "kv"),
    [
        (b"short", b""),
        (record_key(2, 0)[1:] + b"x", b"\x0a\x01k"),
        (record_key(2, 0)[1:] + b"t", b""),
        (record_key(2, 0)[1:] + b"t", b"\x0a\x01k\x10\x02"),
        (record_key(2, 0)[1:], b"\x0a\x05k"),
        (record_key(2, 0)[1:], b"\x0a\xff"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x18\x02\x10\x02\x20\x01"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x02\x18\x03\x20\x01"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x04\x18\x02\x20\x01"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x02\x18\x02\x20\x01\x2a\x09v"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x02\x18\x02\x20\x01\x2a\x01v\x38\x01"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x18\x02\x20\x01"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x02\x18\x02"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x02\x18\x02\x20\x81"),
        (record_key(2, 0)[1:], b"\x0a\x01k\x10\x02\x18\x02\x20" + b"\xff" * 9 + b"\x01"),
        *((record_key(2, 1 << bit)[1:], b"\x0a\x01k\x10\x02\x18\x02\x20\x01") for bit in (31, 32, 40, 48, 56)),
    ],
)
def test_invalid_records_are_rejected(tmp_path: Path, key: bytes, kv: bytes) -> None:
    """The store reads records without checking them again, so the import must reject invalid ones."""
    view = Store.open(backend := MemoryBackend()).view()
    backend.write([(b"r" + key, kv)])
    view.revision = (1 << 63) - 1
    export(view, tmp_path / "db")
    with pytest.raises(NotAStore, match=r"contains an invalid record at offset \d+: "):
        import_into(tmp_path / "db", MemoryBackend())
    with pytest.raises(NotAStore, match="state contains an invalid record at item 1: "):
        import_database(Database("state", [(b"key", [(key, kv)])]), MemoryBackend())


@pytest.mark.parametrize("bucket", [b"key", b"lease"])
@pytest.mark.parametrize("revision", [2, 3])
def test_items_that_do_not_ascend_are_rejected(bucket, revision):
    items = [(record_key(each, 0)[1:], b"") for each in (3, revision)]
    with pytest.raises(NotAStore, match=r"state is damaged at item 2: the key .* follows"):
        import_database(Database("state", [(bucket, items)]), MemoryBackend())
