"""Lines that clients can cause have a limited rate."""

from contextlib import suppress

from structlog import DropEvent

from actcd.core.log_rates import SUBJECTS_MAX, LogRates
from actcd.daemon.logging.events import MESSAGES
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


def rejections(limit, addresses):
    """Return the address and the count of each line that is written."""
    lines = []
    for address in addresses:
        with suppress(DropEvent):
            lines.append(limit(None, "", {"event": MESSAGES["tls-client-rejected"], "remote_addr": address}))
    return [(line["remote_addr"], line.get("skipped", 0)) for line in lines]


def test_a_noisy_host_hides_no_other_host():
    now_s = 0
    limit = RateLimit(lambda: now_s)
    assert rejections(limit, [*(f"noisy:{port}" for port in range(1000)), "b:1"]) == [("noisy:0", 0), ("b:1", 0)]
    now_s += 60
    assert rejections(limit, ["b:2", "noisy:1"]) == [("b:2", 0), ("noisy:1", 999)]


def test_too_many_subjects_share_a_rate_until_others_have_rested():
    now_s = 0
    limit = RateLimit(lambda: now_s)
    assert len(rejections(limit, [f"host{number}:1" for number in range(10 * SUBJECTS_MAX)])) == SUBJECTS_MAX + 1
    now_s += 60
    assert rejections(limit, ["a:1", "b:1"]) == [("a:1", 0), ("b:1", 0)]


def test_a_line_that_its_caller_has_admitted_keeps_its_count():
    limit, rates, counts = RateLimit(lambda: 0), LogRates(), []
    for now_s in (0, 1, 2, 10):
        fields = {"event": MESSAGES["limit-exceeded"]}
        if rates.admit("limit-exceeded", fields, now_s):
            counts.append(limit(None, "", fields).get("skipped"))
    assert counts == [None, 2]
