"""The key index agrees with the real store's files, and each view keeps its own, in random histories.

All lists are repeated with keys only, which the index answers alone.
"""

import shutil
from random import Random

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index.key_index import row_of
from actcd.core.mvcc.index.row_block import MAIN
from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index
from actcd.core.mvcc.range_reader import read_range
from actcd.core.mvcc.record import KeyValue, decode_kv, untagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import Meter, finish
from actcd.storage.bbolt.export import export
from actcd.storage.bbolt.load import import_into
from actcd.storage.leveldb import open_leveldb
from tests.support.large_revisions import make_revisions_large

KEYS = [b"k%03d" % number for number in range(400)]


def listed(view, revision, first, end, keys_only):
    found = finish(read_range(view, first, end, revision, Meter()))
    return [decode_kv(untagged(record)) for some in found.records(0, keys_only) for record in some]


def assert_lists(view, revision, state, first=b"k", end=b"l"):
    expected = [state[key] for key in sorted(state) if first <= key < end]
    assert listed(view, revision, first, end, False) == expected
    assert listed(view, revision, first, end, True) == [kv._replace(value=b"") for kv in expected]


class History:
    def __init__(self, folder, seed):
        self.folder, self.random = folder, Random(seed)
        self.store = Store.open(open_leveldb(folder / "db", durable=False))
        self.states, self.views = {1: {}}, []

    def write(self):
        store, random = self.store, self.random
        state, transaction = dict(self.states[store.revision]), store.transaction()
        first, end = sorted(random.sample(KEYS, 2)) if random.random() < 0.3 else (b"a", b"b")
        transaction.delete_range(first, end)
        state = {key: value for key, value in state.items() if not first <= key < end}
        for key in random.sample(KEYS, random.choice([1, 10, 200])):
            if not first <= key < end:
                main, value, lease = store.revision + 1, random.randbytes(4), random.choice([0, 0, 7, -7])
                before = state.get(key, KeyValue(key, main, 0, 0, b"", 0))
                state[key] = KeyValue(key, before.create_revision, main, before.version + 1, value, lease)
                transaction.put(key, value, lease)
        transaction.end()
        store.advance(store.applied_index + 1, 1)
        self.states[store.revision] = state

    def save(self):
        store = self.store
        pieces = encode_index(store.key_index.copy(), store.compaction.finished)
        store.staging.change(SAVED_INDEX, store.backend.save_index(pieces, 0))

    def flush(self):
        self.store.flush()

    def pin(self):
        self.views = [*self.views[-2:], self.store.view().pin()]

    def compact(self):
        if self.store.revision - 3 > max(self.store.compact_revision, 1):
            self.store.begin_compaction(self.store.revision - 3)
        while not self.store.compaction_step(1000):
            pass
        self.flush()
        self.store.backend.compact()

    def kill(self):
        self.views = []
        self.store.backend.close()
        self.store = Store.open(open_leveldb(self.folder / "db", durable=False))
        assert self.store.index_fault == ""

    def _export(self):
        self.write()
        self.flush()
        (self.folder / "snapshot").unlink(missing_ok=True)
        export(self.store.view().pin(), self.folder / "snapshot")

    def install(self):
        """As with a snapshot from the leader, the files are replaced under the open views."""
        self._export()
        self.store.backend.clear()
        import_into(self.folder / "snapshot", self.store.backend)
        self.store = Store.open(self.store.backend)

    def restore(self):
        self._export()
        self.views = []
        self.store.close()
        shutil.rmtree(self.folder / "db")
        backend = open_leveldb(self.folder / "db", durable=False)
        import_into(self.folder / "snapshot", backend)
        self.store = Store.open(backend)

    def check(self):
        views = [self.store.view(), *reversed(self.views)]
        revision = self.random.choice(views).revision - self.random.randrange(2)
        for view in views:
            if max(view.compact_revision, 1) <= revision <= view.revision:
                assert_lists(view, revision, self.states[revision])
        view = self.random.choice(views)
        assert_lists(view, 0, self.states[view.revision])
        for _ in range(2):
            revision = self.random.randint(max(view.compact_revision, view.revision - 10, 1), view.revision)
            bounds = self.random.choice([(b"k", b"l"), sorted(self.random.sample(KEYS, 2))])
            assert_lists(view, revision, self.states[revision], *bounds)
        assert finish(check_integrity_steps(view)) == ""


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.extended) for seed in range(2, 12))])
def test_the_index_follows_the_files(tmp_path, monkeypatch, seed):
    make_revisions_large(monkeypatch, events_count=40)
    weights = {"write": 13, "save": 3, "pin": 5, "flush": 4, "compact": 4, "kill": 3, "install": 1, "restore": 1}
    history = History(tmp_path, seed)
    try:
        for action in history.random.sample(list(weights), 102, counts=[3 * each for each in weights.values()]):
            getattr(history, action)()
            history.check()
    finally:
        history.store.close()


def drop(index, key):
    index.drop_run(index.locate(key), lambda _: False)


def point_to_another_record(index):
    rows, row = row_of(index.locate(b"a"))
    rows[row + MAIN] = 3


@pytest.mark.parametrize(
    ("damage", "fault"),
    [
        (lambda index: drop(index, b"a"), "it does not serve the change at revision 2"),
        (lambda index: drop(index, b"b"), "it does not serve the change at revision 3"),
        (lambda index: index.add(index.locate(b"c"), b"c", 3, 2, (3, 1, 0), 0), "it serves a key without a record"),
        (point_to_another_record, "it does not serve the change at revision 2"),
    ],
)
def test_the_periodic_check_finds_a_wrong_index(damage, fault):
    store = Store.open(MemoryBackend())
    for key in (b"a", b"b"):
        transaction = store.transaction()
        transaction.put(key, b"value")
        transaction.end()
    damage(store.key_index)
    assert finish(check_integrity_steps(store.view().pin())) == fault
