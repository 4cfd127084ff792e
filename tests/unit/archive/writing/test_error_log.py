"""The errors of a recording, with the rates of the log."""

import structlog

from actcd.archive.errors import ObjectsError
from actcd.archive.writing.error_log import ErrorLog
from actcd.archive.writing.recorder import Now
from actcd.daemon.logging.rates import RateLimit


def test_an_outage_is_logged_once_a_minute_and_the_next_one_at_once():
    log, now_s = structlog.testing.LogCapture(), 0
    logger = structlog.stdlib.BoundLogger(None, [RateLimit(lambda: now_s), log], {})
    errors = ErrorLog(logger, lambda: Now(now_s * 1000, now_s * 1000))
    for now_s in range(80):
        if now_s == 70:
            errors.clear("changes")
        else:
            errors.note("changes", ObjectsError("it is down"))
    assert [(line["event"], line.get("since", "")[11:19], line.get("skipped")) for line in log.entries] == [
        ("the archive is interrupted", "00:00:00", None),
        ("the archive is interrupted", "00:00:00", 59),
        ("the archive continues", "", None),
        ("the archive is interrupted", "00:01:11", None),
    ]
