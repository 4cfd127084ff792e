"""The events that resumed watchers read from the store's history, compared with live events."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.watch.history import History
from actcd.core.mvcc.watch.hub import WatchHub
from actcd.core.mvcc.watch.streams import StreamId, WatchCreate
from tests.support.fake_watch_history import response_of

LIVE, RESUMED = StreamId(1), StreamId(2)
EVERYTHING = WatchCreate(b"", b"\x00", prev_kv=True)
CHANGES = st.lists(
    st.tuples(st.sampled_from([b"a", b"b", b"c"]), st.none() | st.binary(max_size=3)),
    min_size=1,
    max_size=3,
    unique_by=lambda change: change[0],
)


def events(frames, stream: StreamId) -> list[bytes]:
    return [event.SerializeToString() for each in frames if each.stream == stream for event in response_of(each).events]


@settings(deadline=None)
@given(st.lists(CHANGES, min_size=1, max_size=12), st.integers(0, 12))
@pytest.mark.long
def test_history_has_the_same_events_as_live_watchers(
    transactions: list[list[tuple[bytes, bytes | None]]], back: int
) -> None:
    """A watcher that reconnects must receive the same bytes as one that was connected all the time."""
    store = Store.open(MemoryBackend())
    hub = WatchHub(header=lambda _: b"", fragment_size_bytes=1 << 20, revision=store.revision)
    for stream in (LIVE, RESUMED):
        hub.open_stream(stream, now_s=0, progress_interval_s=600)
    hub.create(LIVE, EVERYTHING, History(store.view()))
    live: dict[int, list[bytes]] = {}
    for index, changes in enumerate(transactions, 1):
        transaction = store.transaction()
        for key, value in changes:
            if value is None:
                transaction.delete_range(key, b"")
            else:
                transaction.put(key, value)
        revised = transaction.end()
        store.advance(index, 1)
        if revised is not None:
            live[revised.revision] = events(list(hub.notify([revised])), LIVE)
    store.flush()
    start = max(2, store.revision - back)
    hub.create(RESUMED, EVERYTHING._replace(start_revision=start), History(store.view()))
    frames = []
    while hub.unsynced_count:
        frames += hub.catch_up(History(store.view()), watchers_max=10)
    assert events(frames, RESUMED) == [event for revision in live if revision >= start for event in live[revision]]
