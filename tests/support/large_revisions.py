"""Lowers the limits above which work is long, so that tests with a few keys reach that code."""


def make_steps_small(monkeypatch, rows_count):
    """Steps end after *rows_count* keys, and ranges use all their ways to find keys."""
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", rows_count)
    monkeypatch.setattr("actcd.core.mvcc.index.past_keys.UNDONE_MIN", 1)


def make_revisions_large(monkeypatch, events_count):
    """Revisions with more than *events_count* events take several steps, are divided, and are read in pieces."""
    make_steps_small(monkeypatch, events_count)
    monkeypatch.setattr("actcd.core.mvcc.watch.event.EVENTS_AT_A_TIME", events_count)
    monkeypatch.setattr("actcd.core.mvcc.write_txn.KEYS_PER_GENERATION", events_count)
    monkeypatch.setattr("actcd.core.mvcc.watch.budget.HELD_PER_WATCHER_MAX", 2)
