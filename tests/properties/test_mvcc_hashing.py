"""HashKV, compared with etcd's rule written out over generations of keys, for any history and compactions."""

from __future__ import annotations

from dataclasses import dataclass

import google_crc32c
from hypothesis import example, given, settings
from hypothesis import strategies as st

from actcd.cli.data.restore import raise_revision
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_compaction_steps, hash_kv
from actcd.core.steps import finish
from tests.support.naive_history import NaiveHistory

KEYS = st.sampled_from([b"a", b"b", b"c"])


@dataclass(frozen=True)
class Step:
    """A transaction: optionally a delete of everything or of *key*, then optionally a put of *key*."""

    key: bytes
    deletes_all: bool
    deletes: bool
    puts: bool


STEPS = st.lists(st.builds(Step, KEYS, st.booleans(), st.booleans(), st.booleans()), min_size=1, max_size=8)


CAME_BACK_AT_ONCE = [
    Step(b"b", deletes_all=False, deletes=False, puts=True),
    Step(b"a", deletes_all=False, deletes=False, puts=True),
    Step(b"a", deletes_all=False, deletes=True, puts=True),
]


def _run(steps: list[Step]) -> tuple[Store, NaiveHistory]:
    store, model = Store.open(MemoryBackend()), NaiveHistory()
    _write(store, model, steps)
    return store, model


def _write(store: Store, model: NaiveHistory, steps: list[Step]) -> None:
    for step in steps:
        transaction = store.transaction()
        if step.deletes_all or step.deletes:
            key, range_end = (b"\x00", b"\x00") if step.deletes_all else (step.key, b"")
            transaction.delete_range(key, range_end)
            model.delete(key, range_end)
        if step.puts:
            transaction.put(step.key, b"v")
            model.put(step.key, b"v")
        transaction.end()
        model.end()
    store.flush()


def _expected(model: NaiveHistory, revision: int) -> int:
    compacted = model.compacted() if model.compact_revision > 0 else model.changes
    crc: int = google_crc32c.value(model.hashed_bytes(revision, stored=compacted))
    return crc


@settings(max_examples=200, deadline=None)
@given(
    steps=STEPS,
    earlier=st.integers(0, 8),
    compact_back=st.integers(0, 8),
    back=st.integers(0, 8),
    removed=st.sampled_from([0, 1, 2, 3, 100]),
)
@example(steps=CAME_BACK_AT_ONCE, earlier=0, compact_back=0, back=0, removed=0)
def test_hash_kv_follows_the_rule(steps: list[Step], earlier: int, compact_back: int, back: int, removed: int) -> None:
    """Members with the same state must agree, however far the removal has progressed, and so must etcd."""
    store, model = _run(steps)
    compact_revision = store.revision - compact_back
    if 0 < earlier < compact_revision:
        store.begin_compaction(earlier)
        while not store.compaction_step(1):
            pass
    if compact_revision > 0:
        store.begin_compaction(compact_revision)
        model.compact_revision = compact_revision
    store.flush()
    for _ in range(removed):
        store.compaction_step(1)
    revision = max(store.revision - back, model.compact_revision, 1)
    made = hash_kv(store.view(), revision, google_crc32c.extend)
    assert made == (_expected(model, revision), revision, model.compact_revision)


@settings(max_examples=200, deadline=None)
@given(
    phases=st.lists(st.tuples(STEPS, st.integers(1, 3), st.integers(0, 4)), min_size=1, max_size=3),
    last=STEPS,
    back=st.integers(0, 8),
)
def test_hashes_of_a_store_that_was_raised_again(
    phases: list[tuple[list[Step], int, int]], last: list[Step], back: int
) -> None:
    """Each restore with a raised revision adds a mark, which supersedes the mark before it like a put of one key.

    The hash is the same at every stage of the removal, and that of etcd's rule.
    """
    store, model = Store.open(MemoryBackend()), NaiveHistory()
    for steps, amount, removed in phases:
        _write(store, model, steps)
        raise_revision(store.backend, amount)
        model.bump(amount)
        store = Store.open(store.backend)
        for _ in range(removed):
            store.compaction_step(1)
    _write(store, model, last)
    revision = max(store.revision - back, model.compact_revision)
    expected = _expected(model, revision), revision, model.compact_revision
    ended = False
    while not ended:
        assert hash_kv(store.view(), revision, google_crc32c.extend) == expected
        ended = store.compaction_step(1)
    assert hash_kv(store.view(), revision, google_crc32c.extend) == expected
    assert len(list(store.view().revisions())) == len(model.compacted())


@settings(max_examples=100, deadline=None)
@given(steps=STEPS, previous=st.integers(1, 9), compacted=st.integers(1, 9))
def test_a_compaction_hash_follows_the_rule(steps: list[Step], previous: int, compacted: int) -> None:
    """The hash has the revision of the compaction, and the previous compact revision."""
    store, model = _run(steps)
    previous, compacted = min(previous, store.revision), min(compacted, store.revision)
    if compacted <= previous:
        return
    store.begin_compaction(previous)
    store.flush()
    while not store.compaction_step(1):
        pass
    model.compact_revision = previous
    store.begin_compaction(compacted)
    store.flush()
    made = finish(hash_compaction_steps(store.view(), compacted, previous, google_crc32c.extend))
    hashed = model.hashed_bytes(compacted, stored=model.compacted(), kept_too=_tombstones_at(model, compacted))
    assert made == (google_crc32c.value(hashed), compacted, previous)


def _tombstones_at(model: NaiveHistory, revision: int) -> set[tuple[int, int]]:
    """Return tombstones that a compaction includes in addition. It covers more than a hash at the same revision."""
    return {(change.main, change.sub) for change in model.changes if change.main == revision and change.kv is None}
