"""Any revision in an archive is restored to exactly the rows that the source had there."""

from __future__ import annotations

from dataclasses import dataclass

import google_crc32c
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from actcd.archive.reading.state import Size, State, measure
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.storage.bbolt.load import Database, import_database
from tests.support.archives import Source
from tests.support.segments import segment_in

KEYS = [b"a", b"b", b"c"]


@dataclass(frozen=True)
class Step:
    """A transaction of puts and deletes, and what the source and the recorder do after it."""

    puts: frozenset[bytes]
    deletes: frozenset[bytes]
    saves: bool
    compacts: int
    """How many revisions below the latest one to compact; 0: no compaction."""
    removes: bool


SETS = st.frozensets(st.sampled_from(KEYS), max_size=2)
STEPS = st.lists(st.builds(Step, SETS, SETS, st.booleans(), st.integers(0, 4), st.booleans()), min_size=1, max_size=8)


def replayed(steps, revision, compact_revision):
    """Return a store with the transactions up to *revision*, compacted at *compact_revision*."""
    source = Source()
    for number, step in enumerate(steps):
        if source.revision < revision:
            source.write(*((key, b"%d" % number) for key in sorted(step.puts)), deletes=sorted(step.deletes))
    if compact_revision > 0:
        source.compact(compact_revision)
    return source.store


COMES_BACK_AT_ONCE = [
    Step(frozenset([b"a", b"b"]), frozenset(), saves=False, compacts=0, removes=False),
    Step(frozenset([b"a"]), frozenset([b"a"]), saves=False, compacts=0, removes=False),
    Step(frozenset(), frozenset([b"a"]), saves=False, compacts=1, removes=True),
    Step(frozenset(), frozenset(), saves=False, compacts=0, removes=False),
]


@settings(deadline=None)
@example(COMES_BACK_AT_ONCE, 3, 0)
@given(STEPS, st.integers(0, 8), st.integers(0, 8))
def test_every_revision_is_restored(steps, base_after, compacts_later):
    """The rows are those of the source after its last compaction, and any later compaction gives the same hash."""
    source = Source()
    base, changes = None, []
    for number, step in enumerate(steps):
        if base is None and number >= base_after:
            base = segment_in(source.segment()[1])
        source.write(*((key, b"%d" % number) for key in sorted(step.puts)), deletes=sorted(step.deletes))
        if base is not None and step.saves and source.revision > source.archived:
            changes.append(segment_in(source.segment(source.archived + 1)[1]))
        compacted = source.revision - step.compacts
        # the recorder has seen everything that is compacted
        if (
            step.compacts
            and source.store.compact_revision < compacted
            and (base is None or compacted <= source.archived)
        ):
            source.compact(compacted, removes=step.removes)
    if base is None:
        return
    for revision in range(base.first_revision, source.archived + 1):
        needed = [each for each in changes if each.first_revision <= revision]
        state = State(revision, base, needed)
        store = replayed(steps, revision, state.compact_revision)
        assert store.revision == revision
        items = {name: list(items) for name, items in state.buckets()}
        assert items["key"] == list(store.view().revisions())
        size, after = Size(0, 0, 0), 0
        for segment in (base, *needed):
            size = measure(segment, after + 1, revision, size, lambda *_: None)
            after = segment.last_revision
        if all(step.removes for step in steps):
            assert size.key_count == store.view().count(b"\0", b"\0")
        compact_revision = min(max(state.compact_revision, 0) + compacts_later, revision)
        view = replayed(steps, revision, compact_revision).view()
        assert state.hash(compact_revision or -1) == hash_kv(view, 0, google_crc32c.extend)


@pytest.mark.parametrize("keys_max", [0, 1, 2, 3])
def test_deleted_keys_stay_deleted_if_the_restored_server_has_to_compact_them(keys_max):
    source = Source()
    source.write(*((key, b"1") for key in KEYS))
    for key in KEYS:
        source.write(deletes=[key])
    source.write((b"a", b"2"))
    source.compact(source.revision, removes=False)
    state, backend = State(source.revision, segment_in(source.segment()[1])), MemoryBackend()
    import_database(Database("state", ((name.encode(), items) for name, items in state.buckets(keys_max))), backend)
    restored = Store.open(backend)
    for store in (source.store, restored):
        while not store.compaction_step(1000):
            pass
        store.flush()
    assert restored.view().count(b"\0", b"\0") == 1
    assert list(restored.view().revisions()) == list(source.store.view().revisions())
