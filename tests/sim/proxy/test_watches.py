"""The proxy's watches keep their rule in a few hundred seeds.  `make sim-proxy` runs more."""

import pytest

from actcd.proxy.grpcproxy.watch import actor, broadcasts, group
from actcd.proxy.grpcproxy.watch.client_stream import ClientWatchStream
from tests.sim.proxy.run import run

BUGS = {
    "progress ignores slow clients": (ClientWatchStream, "is_at", lambda *_: True, "progress"),
    "old releases are trusted": (group, "orders_progress", lambda _: True, "events"),
    "confirmations overtake nothing": (broadcasts, "OVERTAKEN_MAX", 0, "events|compaction"),
    "restores are ignored": (group.WatchGroup, "_accepts_member", lambda *_: True, "restore"),
    "quiet watchers do not advance": (actor, "PROGRESS_S", 1e9, "needs no history|not shared"),
}


def test_clients_see_only_what_a_member_could_have_sent():
    assert sum(map(run, range(300))) > 10_000


@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_detected(name, monkeypatch):
    *change, failure = BUGS[name]
    monkeypatch.setattr(*change)
    with pytest.raises(AssertionError, match=failure):
        sum(map(run, range(1000)))
