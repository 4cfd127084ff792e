"""Lowers the limits above which a revision is large, so that tests with a few keys reach that code."""


def make_revisions_large(monkeypatch, events_count):
    """Revisions with more than *events_count* events are packed, divided into generations and read in pieces."""
    monkeypatch.setattr("actcd.core.mvcc.write_txn.EVENTS_AT_A_TIME", events_count)
    monkeypatch.setattr("actcd.core.mvcc.write_txn.PIECES_PER_GENERATION", 1)
    monkeypatch.setattr("actcd.core.mvcc.view.EVENTS_AT_A_TIME", events_count)
