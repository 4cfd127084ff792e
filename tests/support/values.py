"""Copies of entries and events with other fields."""

from actcd.core.mvcc.watch.event import Event
from actcd.core.raft.messages import Entry


def with_data(entry, data):
    return Entry(entry.term, entry.index, entry.type, data)


def without_previous(event):
    return Event(event.type, event.key, event.kv, None)
