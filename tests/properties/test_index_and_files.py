"""The key index has the live rows of the real store's files, and each view keeps its own, in random histories.

All lists are repeated with keys only, so a stale entry of any cache would show.
"""

import shutil
from random import Random

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index.key_records import PERIOD_AGES
from actcd.core.mvcc.index.past_keys import KEPT_BYTES_MIN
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

    def build(self):
        self.store.build_key_index_step(self.random.choice([50, 1000]))

    def flush(self):
        self.store.flush()

    def age(self):
        for _ in range(self.random.choice([1, PERIOD_AGES - 1])):
            self.store.key_index.age()

    def pin(self):
        self.views = [*self.views[-2:], self.store.view().pin()]

    def compact(self):
        if self.store.revision - 3 > max(self.store.compact_revision, 1):
            self.store.begin_compaction(self.store.revision - 3)
        while not self.store.compaction_step(1000):
            pass
        self.flush()
        self.store.backend.compact(b"r", b"s")  # the rows' hints lead to replaced files

    def kill(self):
        self.views = []
        self.store.backend.close()
        self.store = Store.open(open_leveldb(self.folder / "db", durable=False))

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
        """Later views read first, because earlier ones then find their indexes of past revisions."""
        views = [self.store.view(), *reversed(self.views)]
        revision = self.random.choice(views).revision - self.random.randrange(2)
        for view in views:
            if max(view.compact_revision, 1) <= revision <= view.revision:
                assert_lists(view, revision, self.states[revision])
        view = self.random.choice(views)
        assert_lists(view, 0, self.states[view.revision])
        for _ in range(2):  # their indexes are derived from later ones, and their rows from predecessors
            revision = self.random.randint(max(view.compact_revision, view.revision - 10, 1), view.revision)
            bounds = self.random.choice([(b"k", b"l"), sorted(self.random.sample(KEYS, 2))])
            assert_lists(view, revision, self.states[revision], *bounds)
        assert finish(check_integrity_steps(view)) == ""


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.extended) for seed in range(2, 12))])
def test_the_index_follows_the_files(tmp_path, monkeypatch, seed):
    make_revisions_large(monkeypatch, events_count=40)
    monkeypatch.setattr("actcd.core.mvcc.index.past_keys.UNDONE_MIN", seed % 2 * 1000)
    if seed % 4 in {1, 2}:
        monkeypatch.setattr("actcd.core.mvcc.index.key_records.SIZE_BYTES_MAX", 50_000)
        monkeypatch.setattr("actcd.core.mvcc.index.past_keys.SIZE_BYTES_MAX", KEPT_BYTES_MIN)
    weights = {"write": 12, "build": 6, "pin": 5, "flush": 3, "age": 3, "compact": 2}
    weights |= {"kill": 1, "install": 1, "restore": 1}
    history = History(tmp_path, seed)
    try:
        for action in history.random.sample(list(weights), 102, counts=[3 * each for each in weights.values()]):
            getattr(history, action)()
            history.check()
    finally:
        history.store.close()


@pytest.mark.parametrize(
    "damage",
    [
        lambda keys: keys.remove(b"a"),
        lambda keys: keys.remove(b"b"),
        lambda keys: keys.add(b"c"),
        lambda keys: keys.put(keys.locate(b"a"), b"a", keys.row(b"b")),
    ],
)
def test_the_periodic_check_finds_a_wrong_index(damage):
    store = Store.open(MemoryBackend())
    transaction = store.transaction()
    transaction.put(b"a", b"1")
    transaction.put(b"b", b"2")
    transaction.end()
    store.build_key_index_step(10)
    damage(store.key_index.live_keys)
    assert finish(check_integrity_steps(store.view().pin())) == "its index of keys differs from its files"
