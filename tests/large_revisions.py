"""Lowers the limits above which a revision is large, so that tests with a few keys reach that code."""


def make_revisions_large(monkeypatch, events_count):
    """Revisions with more than *events_count* events are packed, divided into generations and read in pieces."""
    monkeypatch.setattr("actcd.core.mvcc.write_txn.EVENTS_AT_A_TIME", events_count)
    monkeypatch.setattr("actcd.core.mvcc.write_txn.KEYS_PER_GENERATION", events_count)
    monkeypatch.setattr("actcd.core.mvcc.view.EVENTS_AT_A_TIME", events_count)
    monkeypatch.setattr("actcd.core.mvcc.watch_hub.COPIED_BYTES_MAX", 0)
