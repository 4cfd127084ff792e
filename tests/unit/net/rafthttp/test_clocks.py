"""The warning about a peer's clock."""

import asyncio
from unittest.mock import Mock

import pytest

from actcd.core.types import MemberId
from actcd.net.rafthttp.client import Answer
from actcd.net.rafthttp.peer import Peer


@pytest.mark.parametrize("drift_s", [0.0, 0.9, -0.9, 5.0, -5.0])
@pytest.mark.parametrize(("request_s", "response_s"), [(0.001, 0.001), (3.0, 0.0), (0.0, 3.0)])
def test_a_wrong_clock_is_logged_and_a_slow_probe_is_not(drift_s: float, request_s: float, response_s: float) -> None:
    links = Mock(wall_s=lambda: 60 + drift_s + response_s)

    async def compare() -> None:
        peer = Peer(links, MemberId(2), ["http://peer.invalid"], is_member=False)
        peer.round_trip_s = request_s + response_s
        peer._compare_clocks(Answer(200, {}, b'{"Now": "1970-01-01T00:01:00Z"}'))

    asyncio.run(compare())
    assert links.log.warning.called == (abs(drift_s) > 1)
