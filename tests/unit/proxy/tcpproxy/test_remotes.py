"""The gateway's choice of an endpoint for each connection."""

from __future__ import annotations

from collections import Counter
from random import Random

from actcd.net.dns_srv import Srv
from actcd.proxy.tcpproxy.remotes import Remotes


def picked(remotes: Remotes, count: int) -> list[str]:
    found = [remotes.pick() for _ in range(count)]
    return [remote.srv.target for remote in found if remote is not None]


def test_available_endpoints_take_turns() -> None:
    """Available endpoints get equal shares."""
    remotes = Remotes([Srv("a", 1), Srv("b", 1), Srv("c", 1)], Random(1))
    assert picked(remotes, 6) == ["a", "b", "c", "a", "b", "c"]
    remotes.all[1].is_active = False
    assert Counter(picked(remotes, 10)) == {"a": 5, "c": 5}
    remotes.all[1].is_active = True
    assert Counter(picked(remotes, 9)) == {"a": 3, "b": 3, "c": 3}


def test_without_an_available_endpoint_each_is_tried_once() -> None:
    """After a rolling restart, all are back although each has failed."""
    remotes = Remotes([Srv("a", 1)], Random(1))
    remotes.all[0].is_active = False
    assert remotes.pick() is remotes.all[0]
    assert remotes.pick(remotes.all) is None


def test_the_best_available_priority_is_used() -> None:
    """Others are used only when all of that priority are unavailable."""
    remotes = Remotes([Srv("spare", 1, 10), Srv("a", 1, 0), Srv("b", 1, 0)], Random(1))
    assert set(picked(remotes, 10)) == {"a", "b"}
    remotes.all[1].is_active = remotes.all[2].is_active = False
    assert set(picked(remotes, 10)) == {"spare"}


def test_weights_are_probabilities() -> None:
    """DNS defines them so. Beside others, an endpoint without a weight gets about one percent."""
    remotes = Remotes([Srv("three", 1, 0, 30), Srv("one", 1, 0, 10), Srv("none", 1, 0, 0)], Random(5))
    shares = Counter(picked(remotes, 4000))
    assert 2800 < shares["three"] < 3200
    assert 10 < shares["none"] < 90
