"""A start that takes long to prepare the store reports its progress, and can be stopped."""

import socket
from contextlib import closing

import pytest
import structlog

from actcd.daemon.bootstrap.start_progress import StartProgress
from actcd.daemon.discovery.cancellation import Cancelled
from tests.unit.daemon.bootstrap.data import founded


def reports(tmp_path, monkeypatch, times_s):
    """Return the lines of the log and the messages to systemd, for a step at each time."""
    log, messages = structlog.testing.LogCapture(), []
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    monkeypatch.setenv("NOTIFY_SOCKET", "systemd")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("systemd")
        logger = structlog.stdlib.BoundLogger(None, [log], {})
        with closing(StartProgress(iter([0.0, *times_s]).__next__, lambda: False, logger)) as progress:
            for done in range(len(times_s)):
                progress("bytes read", done, len(times_s))
        systemd.sendto(b"end", "systemd")
        messages.extend(iter(lambda: systemd.recv(1000), b"end"))
    return [(line["event"], line["stage"], line["done"], line["total"]) for line in log.entries], messages


def test_a_short_start_reports_nothing(tmp_path, monkeypatch):
    assert reports(tmp_path, monkeypatch, [0.1, 0.99]) == ([], [])


def test_a_long_start_reports_after_a_second_and_then_every_five(tmp_path, monkeypatch):
    lines, messages = reports(tmp_path, monkeypatch, [0.5, 1.0, 5.9, 6.0])
    assert lines == [("preparing the store", "bytes read", done, 4) for done in (1, 3)]
    statuses = [b"STATUS=preparing the store: %d of 4 bytes read" % done for done in (1, 3)]
    assert messages == [*statuses, b"STATUS="]


def test_a_stop_ends_the_reading_of_records_and_changes_nothing():
    data = founded()
    data.start()
    before = data.everything()
    with pytest.raises(Cancelled):
        data.start(given_up=lambda: True)
    assert (data.backend.is_open, data.everything()) == (False, before)
    assert data.start().applier.store.revision == 7
