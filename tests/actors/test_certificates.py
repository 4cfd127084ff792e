"""CertificateActor, with the rates of the log."""

import structlog

from actcd.actors.messages.common import Tick
from actcd.core.expiry import Expiry
from actcd.daemon.logging.rates import RateLimit
from actcd.daemon.tls.expiry_warnings import CertificateActor
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeClock

HOUR_S = 3600
DAY_S = 24 * HOUR_S


def lines_within(days, clock, certificate):
    log = structlog.testing.LogCapture()
    logger = structlog.stdlib.BoundLogger(None, [RateLimit(clock.monotonic_s), log], {})
    actor = CertificateActor(TestDispatcher(), certificates=lambda: [certificate()], clock=clock, logger=logger)
    for _ in range(24 * days):
        clock.pass_s(HOUR_S)
        actor.handle(Tick(clock.monotonic_s()))
    return log.entries


def test_a_certificate_causes_one_warning_a_day_from_two_weeks_before_its_end():
    clock = FakeClock()
    now_s = int(clock.wall_s())
    lines = lines_within(102, clock, lambda: Expiry("cert-file", now_s, now_s + 100 * DAY_S))
    assert [line["left_s"] // DAY_S for line in lines[:14]] == list(reversed(range(14)))
    assert [line["event"] for line in lines[14:]] == ["a certificate has expired or is not valid yet"] * 2


def test_a_short_lived_certificate_that_is_renewed_in_time_causes_none():
    clock = FakeClock()

    def renewed():
        since_s = int(clock.wall_s() - clock.wall_s() % (16 * HOUR_S))
        return Expiry("cert-file", since_s, since_s + DAY_S)

    assert lines_within(5, clock, renewed) == []
