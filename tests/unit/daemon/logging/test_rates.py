"""Lines that clients can cause have a limited rate."""

from contextlib import suppress

from structlog import DropEvent

from actcd.daemon.logging.event_ids import MESSAGES
from actcd.daemon.logging.rates import RateLimit


def test_a_flood_is_counted_and_hides_no_other_event():
    now_s, lines = 0, []
    limit = RateLimit(lambda: now_s)
    for _ in range(3):
        for _ in range(100):
            with suppress(DropEvent):
                lines.append(limit(None, "", {"event": MESSAGES["login-failed"]}))
        assert "skipped" not in limit(None, "", {"event": MESSAGES["auth-changed"]})
        now_s += 1
    assert [line.get("skipped") for line in lines] == [None] * 20 + [80, 99]
