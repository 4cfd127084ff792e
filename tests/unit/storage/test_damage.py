"""Damaged files of the store: every read reports the damage, and none returns less than there is."""

import os

import pytest

from actcd.core.mvcc.store import Store
from actcd.core.mvcc.watch.history import History
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.schema import DamagedRecord, StorageError

KEYS_COUNT = 3000


@pytest.fixture
def filled(tmp_path):
    """Return the folder of a stopped store with all rows in tables."""
    backend = open_leveldb(tmp_path / "db")
    store = Store.open(backend)
    for index in range(1, KEYS_COUNT + 1):
        transaction = store.transaction()
        transaction.put(b"%06d" % index, os.urandom(20))
        transaction.end()
        store.advance(index, 1)
    store.flush()
    backend.compact()
    store.close()
    return tmp_path / "db"


def damage(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


READS = {
    "live keys": lambda view: view.range(b"0", b"1"),
    "an old revision": lambda view: view.range(b"0", b"1", KEYS_COUNT - 5),
    "a count": lambda view: view.count(b"0", b"1"),
    "a snapshot": lambda view: list(view.revisions()),
    "a watcher": lambda view: History(view).revised(0, KEYS_COUNT, False),
}


@pytest.mark.parametrize("read", ["live keys", "an old revision", "a snapshot", "a watcher"])
@pytest.mark.parametrize("pinned", [False, True])
def test_a_damaged_record_is_never_returned(filled, read, pinned):
    """Its checksum is verified by each read, and the error tells the operator which file it is."""
    [records] = (filled / "records").glob("*.records")
    damage(records)
    store = Store.open(open_leveldb(filled))
    view = store.view().pin() if pinned else store.view()
    with pytest.raises(DamagedRecord, match=r"\.records is damaged between offsets \d+ and \d+\. Remove this member"):
        READS[read](view)
    store.backend.close()


@pytest.mark.parametrize("read", ["live keys", "an old revision", "a count"])
@pytest.mark.parametrize("pinned", [False, True])
def test_a_damaged_table_does_not_shorten_a_range(filled, read, pinned):
    """LevelDB's iterators skip a block that they cannot read. Clients would take its keys for deleted."""
    damage(max(filled.glob("*.ldb"), key=lambda path: path.stat().st_size))
    store = Store.open(open_leveldb(filled))
    view = store.view().pin() if pinned else store.view()
    with pytest.raises(plyvel.Error):
        READS[read](view)
    store.backend.close()


@pytest.mark.parametrize("loss", ["is missing", "ends at offset"])
def test_a_store_with_a_missing_or_short_record_file_does_not_open(filled, loss):
    """Snapshots, hashes and watchers would lack its revisions without an error."""
    [records] = (filled / "records").glob("*.records")
    if loss == "is missing":
        records.unlink()
    else:
        os.truncate(records, 24)
    with pytest.raises(StorageError, match=f"{records.name} {loss}"):
        open_leveldb(filled)


def test_a_damaged_index_is_derived_again(filled):
    [index] = (filled / "records").glob("*.index")
    intact = index.read_bytes()
    damage(index)
    open_leveldb(filled).close()
    assert index.read_bytes() == intact
