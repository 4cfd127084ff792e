"""The key index after any history, saves, kills and compactions, against a naive model and a newly derived index.

The limits of blocks, block lists and chunks are low, so that all of them split, become empty and vanish.
"""

from collections import Counter
from itertools import islice
from random import Random

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index import counting, key_block, replacements, saving
from actcd.core.mvcc.index.deriving import open_index
from actcd.core.mvcc.index.key_index import row_of
from actcd.core.mvcc.index.row_block import PLACE
from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index
from actcd.core.mvcc.key_encoding import RECORDS, after, key_of_place
from actcd.core.mvcc.range_reader import read_range
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.progress import ignore_progress
from actcd.core.steps import Meter, finish
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import RangeResponse
from tests.e2e.differential import seeds
from tests.support.data_sizes import recount
from tests.support.large_revisions import make_revisions_large
from tests.support.naive_history import NaiveHistory, within
from tests.support.sources import needs_sources

pytestmark = needs_sources

KEYS = [b"k%02d" % number + b"x" * (number % 7) for number in range(60)]
ALL = b"\0", b"\0"


@pytest.fixture(autouse=True)
def _low_limits(monkeypatch):
    make_revisions_large(monkeypatch, events_count=3)
    monkeypatch.setattr(key_block, "KEYS_MAX", 4)
    monkeypatch.setattr(counting, "PAST_COUNTS_MAX", 8)
    monkeypatch.setattr(counting, "TESTS_PER_ROW", 4)
    monkeypatch.setattr(replacements, "_CHUNK_BITS", 3)
    monkeypatch.setattr(replacements, "_EMPTY_CHUNK", replacements._EMPTY_CHUNK[: 8 * replacements._WIDTH])
    for module in (replacements, saving):
        monkeypatch.setattr(module, "CHUNK_ENTRIES", 8)


def copy_of(model):
    copied = NaiveHistory()
    vars(copied).update(vars(model), changes=model.changes.copy())
    return copied


def decoded(lists):
    return list(RangeResponse.FromString(b"".join(record for records in lists for record in records)).kvs)


def without_value(kv):
    shown = KeyValue()
    shown.CopyFrom(kv)
    shown.ClearField("value")
    return shown


def rows_of(index):
    """Return for each key of *index* whether it is live."""
    cursor, found = index.locate(b""), {}
    while cursor.reach_key():
        rows, row = row_of(cursor)
        found[cursor.key] = not rows[row + PLACE] & 1
        cursor.slot += 1
    return found


class History:
    def __init__(self, seed):
        self.chance, self.backend, self.model = Random(seed), MemoryBackend(), NaiveHistory()
        self.written = self.synced = NaiveHistory()
        self.pinned, self.reached = [], Counter()
        self._open()

    def _open(self):
        self.store, self.copied, self.sealed = Store.open(self.backend), None, None
        is_saved = self.backend.get(SAVED_INDEX) in self.backend.saved_indexes
        assert not (is_saved and self.store.index_fault)
        self.reached["a loaded index"] += is_saved

    # -- changes -----------------------------------------------------------------------------------------------------

    def _range(self):
        key, range_end = sorted(self.chance.sample(KEYS, 2))
        return self.chance.choice(((key, range_end), (key, range_end), (key, b"\0"), ALL))

    def _change(self, *operations):
        """An operation is a key to put, or a range to delete."""
        transaction, before = self.store.transaction(), copy_of(self.model)
        for operation in operations:
            if isinstance(operation, bytes):
                value, lease = self.chance.randbytes(1), self.chance.choice((0, 0, 7, -7))
                transaction.put(operation, value, lease)
                self.model.put(operation, value, lease)
                continue
            for _ in transaction.delete_in_steps(*operation):
                transaction.meter.ends_step()
                if self.chance.random() < 0.03:
                    self._keep(self.store.view().pin(), before)
            self.model.delete(*operation)
        transaction.end()
        self.model.end()

    def put_many(self):
        self._change(*self.chance.sample(KEYS, self.chance.choice((3, 10, 50))))

    def put(self):
        self._change(self.chance.choice(self.chance.choice((KEYS, KEYS[:2]))))

    def delete(self):
        self._change((self.chance.choice(self.chance.choice((KEYS, KEYS[:2]))), b""))

    def delete_range(self):
        self._change(self._range())

    def change_twice(self):
        key = self.chance.choice(KEYS)
        self._change(*self.chance.choice(([(key, b""), key], [key, (key, b"")], [(key, b""), key, (key, b"")])))

    def compact(self):
        revision = self.model.revision - self.chance.choice((0, 0, 1, 3, 8))
        if revision > max(self.model.compact_revision, 0):
            self.store.begin_compaction(revision)
            self.model.compact_revision = revision

    def empty(self):
        """Delete a range, and compact after that, so that its keys leave the index."""
        for step in (self.delete_range, self.put, self.compact, self.remove_all):
            step()

    def remove_some(self):
        for _ in range(self.chance.choice((1, 5, 30))):
            self.store.compaction_step(self.chance.randint(1, 3))

    def remove_all(self):
        index, was_running = self.store.key_index, self.store.compaction.running
        lists_count, chunks_count = len(index.block_lists), len(index.history.chunks)
        while not self.store.compaction_step(3):
            pass
        self.reached["a dropped block list"] += len(index.block_lists) < lists_count
        self.reached["a dropped chunk"] += len(index.history.chunks) < chunks_count
        left = self.model.compacted()
        names = [key_of_place(each.main, each.sub << 1 | (each.kv is None))[1:] for each in left]
        assert [at for at, _ in self.store.view().revisions()] == names
        assert rows_of(index).keys() == {each.key for each in left}
        if was_running:
            assert len(index.history) <= sum(each.main >= self.model.compact_revision for each in self.model.changes)
            assert len(index.history.chunks) <= len(index.history) // 8 + 2

    # -- writes and starts -------------------------------------------------------------------------------------------

    def write(self):
        """Take the next of the writer's three steps."""
        if self.sealed is None:
            self.sealed = self.store.seal(), copy_of(self.model)
        elif not self.sealed[0].written:
            self.sealed[0].write(sync=(is_synced := self.chance.random() < 0.5))
            self.written = self.sealed[1]
            self.synced = self.written if is_synced else self.synced
        else:
            self.store.settle()
            self.sealed = None

    def flush(self):
        for _ in range(2):
            self.write()
            while self.sealed is not None:
                self.write()

    def save(self):
        """Copy the index, or save the copy, which is older by then."""
        if self.copied is None:
            self.copied = self.store.key_index.copy(), self.store.compaction.finished
        else:
            self.store.staging.change(SAVED_INDEX, self.backend.save_index(encode_index(*self.copied), 0))
            self.copied = None

    def kill(self):
        self.model = copy_of(self.written)
        self._open()

    def restart(self):
        self.flush()
        self.kill()

    def lose_power(self):
        self.backend.crash()
        self.written = self.synced
        self.kill()

    # -- comparisons -------------------------------------------------------------------------------------------------

    def pin(self):
        self._keep(self.store.view().pin(), copy_of(self.model))

    def _keep(self, view, model):
        self.pinned = [*self.pinned[-5:], (view, model)]

    def read_pinned(self):
        if self.pinned:
            self.reached["an old view"] += self.pinned[0][0].revision < self.store.compaction.finished
            self._compare(*self.pinned[0], count_max=4)

    def read(self):
        self._compare(self.store.view(), self.model, count_max=3)

    def compare_all(self):
        self._compare(self.store.view(), self.model)
        self.flush()
        records = MemoryBackend()
        records.write(self.backend.scan(RECORDS, after(RECORDS)))
        derived, index = open_index(records, ignore_progress)[0], self.store.key_index
        for revision in self._readable(self.model):
            assert self._state(index, revision) == self._state(derived, revision), revision
        assert rows_of(index).items() >= rows_of(derived).items()
        assert finish(check_integrity_steps(self.store.view())) == ""

    def check_totals(self):
        index, rows = self.store.key_index, rows_of(self.store.key_index)
        live = self.model.live()
        assert [key for key, is_live in rows.items() if is_live] == sorted(live)
        for each in (index, index.copy()):
            assert (each.live_count, each.live_bytes) == (len(live), sum(map(len, live)))
            assert (each.stored_count, each.stored_bytes) == (len(rows), sum(map(len, rows)))
        assert list(index.attached()) == [(kv.lease, key) for key, kv in sorted(live.items()) if kv.lease]
        assert self.store.data_bytes(0) == recount(self.store.staging)

    def _readable(self, model):
        return range(max(model.compact_revision, 1), model.revision + 1)

    def _state(self, index, revision):
        changes = {key: index.find(key, revision) for key in KEYS}
        live = {key: change for key, change in changes.items() if not change[1] & 1}
        return {key: (change, index.numbers_at(index.locate(key), revision)) for key, change in live.items()}

    def _compare(self, view, model, count_max=1000):
        readable = self._readable(model)
        for revision in self.chance.sample(readable, min(len(readable), count_max)):
            live = dict(sorted(model.live(revision).items()))
            for key, range_end in (ALL, self._range()):
                self.reached["a past count"] += any(
                    revision in it.past_counts for it in view.reader.key_index.block_lists
                )
                found = finish(read_range(view, key, range_end, revision, Meter()))
                expected = [kv for name, kv in live.items() if within(key, range_end, name)]
                assert found.count == len(expected), revision
                assert decoded(found.records(0, keys_only=True)) == [without_value(kv) for kv in expected], revision
                last_count = self.chance.randint(1, 40)
                assert decoded(finish(found.last(last_count)).records()) == expected[-last_count:], revision
            for key in islice(KEYS, self.chance.randrange(5), None, 5):
                assert view.get(key, revision) == (live[key].SerializeToString() if key in live else None), revision


def play(seed):
    history = History(seed)
    weights = {
        **dict.fromkeys((history.put, history.write), 8),
        **dict.fromkeys((history.put_many, history.delete, history.save, history.remove_some), 5),
        **dict.fromkeys((history.delete_range, history.change_twice, history.compact, history.read), 3),
        **dict.fromkeys((history.remove_all, history.empty, history.restart, history.read_pinned, history.pin), 2),
        **dict.fromkeys((history.kill, history.lose_power, history.compare_all), 1),
    }
    for step in (*history.chance.choices(list(weights), list(weights.values()), k=150), history.compare_all):
        step()
        history.check_totals()
    return history.reached


@pytest.mark.parametrize("seed", seeds(range(8)))
def test_the_index_equals_the_model_and_a_derived_one_at_every_readable_revision(seed):
    play(seed)


def test_the_histories_reach_each_mechanism():
    reached = play(8) + play(9)
    assert reached.keys() == {
        "a loaded index",
        "a dropped block list",
        "a dropped chunk",
        "an old view",
        "a past count",
    }
