"""Lowers the limits above which work is long, so that tests with a few keys reach that code."""

from actcd.core.mvcc.index import saving
from actcd.core.mvcc.index.key_index import RECORD_COST_BYTES


def make_steps_small(monkeypatch, rows_count):
    """Steps end after *rows_count* keys."""
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", rows_count)


def make_revisions_large(monkeypatch, events_count):
    """Revisions with more than *events_count* events take several steps, and are read in pieces."""
    make_steps_small(monkeypatch, events_count)
    monkeypatch.setattr("actcd.core.mvcc.watch.event.EVENTS_AT_A_TIME", events_count)
    monkeypatch.setattr("actcd.core.mvcc.watch.budget.HELD_PER_WATCHER_MAX", 2)


def save_indexes_often(monkeypatch, changes_count):
    """A running member saves a small key index after about *changes_count* changes."""
    monkeypatch.setattr(saving, "UNSAVED_BYTES_MIN", changes_count * RECORD_COST_BYTES)
