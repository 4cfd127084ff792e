"""The programs whose system calls test_power_loss.py records. Arguments: the name of a load, a folder, its options."""

import json
import os
import sys
import threading
from contextlib import closing
from pathlib import Path
from random import Random

import actcd
from actcd.cli.__main__ import main
from actcd.core.mvcc import backend
from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.files import piecewise_delete
from actcd.files.datasync import sync_path
from actcd.net.ports import reserve_port
from actcd.storage import leveldb, leveldb_opening, leveldb_repair, leveldb_rows
from actcd.storage.records import cleaning, log, segment
from tests.support.first_layout import write_first_layout, write_mixed
from tests.support.second_layout import SECOND_LAYOUTS
from tests.support.traced_calls import promise

ENTRIES_COUNT = 150
OLD_STORES = {write.__name__: write for write in (write_first_layout, write_mixed, *SECOND_LAYOUTS)}
DEFAULT_TIMEOUTS = {"heartbeat-interval": 100, "election-timeout": 1000}
"""A Node has shorter ones."""


def changes_of(index):
    """Return an entry's changes: long keys, and a unique key that reveals a lost batch."""
    random = Random(index)
    changes = {b"%d" % random.randrange(20) * 800: random.choice((None, b"%d" % index * 99)) for _ in range(3)}
    return {**changes, b"once %d" % index: b"v"}


class SmallStore:
    """A store with files so small that LevelDB changes its log and merges tables all the time."""

    def __init__(self, folder, segment_size_bytes):
        leveldb_opening.WRITE_BUFFER_SIZE_BYTES = 64 << 10
        leveldb_repair.MANIFEST_BYTES_MAX = 5000
        segment.SEGMENT_SIZE_BYTES = log.SEGMENT_SIZE_BYTES = cleaning.SEGMENT_SIZE_BYTES = segment_size_bytes
        cleaning.SMALL_SIZE_BYTES = piecewise_delete.PIECE_BYTES = segment_size_bytes // 3
        self._folder = folder / "db"
        self.store = Store.open(leveldb.open_leveldb(self._folder))

    def apply(self, *, compacts, syncs):
        """Apply the next entry, also as rows that fill LevelDB's log. After a sync, promise its index."""
        store, index = self.store, self.store.applied_index + 1
        transaction = store.transaction()
        for key, value in changes_of(index).items():
            transaction.put(key, value) if value else transaction.delete_range(key, b"")
            store.bucket_put(Bucket.LEASE, key, key + value) if value else store.bucket_delete(Bucket.LEASE, key)
        transaction.end()
        if compacts:
            store.begin_compaction(store.revision - 3)
        store.compaction_step(10)
        store.advance(index, 1)
        store.flush(sync=syncs)
        if syncs:
            promise(index)

    def collect_garbage(self):
        self.store.backend.collect_garbage()

    def save_index(self):
        store = self.store
        pieces = encode_index(store.key_index, store.compaction.finished)
        store.staging.change(SAVED_INDEX, store.backend.save_index(pieces, 0, in_background=True))
        store.flush(sync=True)

    def defragment(self):
        self.store.backend.compact()

    def restart(self):
        self.store.close()
        self.store = Store.open(leveldb.open_leveldb(self._folder))

    def renew(self):
        self.store.backend._leveldb.close()
        self.store.backend.write([])


def random_upkeep(folder, seed):
    small, random = SmallStore(folder, 60_000), Random(seed)
    upkeep = [small.collect_garbage] * 10 + [small.defragment, small.restart] + [small.renew, small.save_index] * 3
    for index in range(1, ENTRIES_COUNT + 1):
        small.apply(compacts=index % 12 == 0, syncs=random.random() < 0.08)
        if (chosen := random.randrange(50)) < len(upkeep):
            upkeep[chosen]()
    small.store.close()


def each_upkeep(folder):
    """Run each kind of upkeep once, after entries of which the last is not synced."""
    small = SmallStore(folder, 20_000)
    for upkeep in (small.renew, small.restart, small.collect_garbage, small.defragment):
        small.apply(compacts=upkeep == small.collect_garbage, syncs=False)
        small.apply(compacts=False, syncs=False)
        small.apply(compacts=False, syncs=True)
        small.apply(compacts=False, syncs=False)
        files = set(folder.glob("db/records/*"))
        upkeep()
    assert not all(map(Path.exists, files)), "the defragmentation has replaced no file"
    small.apply(compacts=False, syncs=True)
    small.store.close()


def tight_space(folder):
    """Write batches with merges between them, and save the index twice."""
    leveldb_rows.GARBAGE_BYTES_MIN = 1000
    small = SmallStore(folder, 20_000)
    small.store.backend.collect_garbage(1.0)
    for index in range(1, 13):
        small.apply(compacts=index == 9, syncs=index in {5, 12})
        if index in {3, 10}:
            small.save_index()
            small.store.backend.collect_garbage(1.0)
    small.store.backend.collect_garbage(1.0)
    small.apply(compacts=False, syncs=True)
    small.store.close()


def conversion(folder, name):
    """Write an old store, promise 1, convert it, and promise 2."""
    OLD_STORES[name](folder / "db")
    for path in (*folder.rglob("*"), folder):
        sync_path(path)
    promise(1)
    backend.BATCH_SIZE_BYTES = log.SEGMENT_SIZE_BYTES = 100
    with closing(leveldb.open_leveldb(folder / "db")):
        promise(2)


def node_in(folder, settings):
    """Return a member whose data directory, and any `wal-dir`, are below *folder*."""
    paths = {name: folder / settings[name] for name in settings.keys() & {"data-dir", "wal-dir"}}
    return actcd.Node(folder / "data", settings={**settings, **paths})


def member(folder, **settings):
    """Write before and after a defragmentation and a restart. Each value is its revision, which is then promised."""

    def put(*revisions):
        with actcd.Client(node.endpoint) as client:
            for revision in revisions:
                client.put(f"key {revision % 3}", str(revision))
                promise(revision)

    with node_in(folder, DEFAULT_TIMEOUTS | settings) as node:
        put(2, 3, 4, 5, 6)
        with actcd.Client(node.endpoint) as client:
            client.compact(6, physical=True)
            client.admin.defragment()
        put(7, 8)
        node.stop()
        node.start()
        put(9, 10)


def seat(folder):
    """Found a cluster from the list `members`, with generated certificates. End abruptly after the first write."""
    reserved = reserve_port(), reserve_port()
    client_port, peer_port = (each.getsockname()[1] for each in reserved)
    client_url = f"http://127.0.0.1:{client_port}"

    def put():
        try:
            with actcd.Client(client_url, timeout=120, connect_timeout=120) as client:
                client.put("key", "value")
            os._exit(0)
        finally:
            os._exit(1)

    threading.Thread(target=put, daemon=True).start()
    sys.argv[1:] = [f"--data-dir={folder}/data", "--name=a", f"--members=a=https://127.0.0.1:{peer_port}"]
    sys.argv += ["--peer-auto-tls", f"--listen-client-urls={client_url}", f"--advertise-client-urls={client_url}"]
    main()


if __name__ == "__main__":
    globals()[sys.argv[1]](Path(sys.argv[2]), **json.loads(sys.argv[3]))
