"""The messages that an actor receives follow from its declared types, and each start has its own request ids."""

from __future__ import annotations

from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from actcd.actors.messages.common import Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.peer_transport.actor import PeerTransportActor
from actcd.actors.publisher import PublishActor
from actcd.actors.runtime.worker import WorkerActor
from actcd.actors.serve.actor import ServeActor
from actcd.daemon.tls.expiry_warnings import CertificateActor
from actcd.daemon.wiring.environment import Wiring, message_types
from tests.support.fakes import FakeClock


@pytest.mark.parametrize(
    ("actor", "expected"),
    [
        (ServeActor, {Tick, Collect}),
        (PublishActor, {Tick, Collect}),
        (PeerTransportActor, {Tick, Collect}),
        (CertificateActor, {Tick}),
        (WorkerActor, set()),
    ],
)
def test_declared_message_types(actor: object, expected: set[type]) -> None:
    """An actor without ticks would never time out, which would go unnoticed until something hangs."""
    assert message_types(actor) & {Tick, Collect} == expected


def test_a_restart_uses_other_request_ids_though_the_date_is_the_same() -> None:
    """Old entries may be applied after a restart, and a machine without a battery always boots with the same date."""

    def started(random: Random) -> Wiring:
        env: Any = SimpleNamespace(host=None, ticker=None, clock=FakeClock(), random=random, placement=None)
        booted: Any = SimpleNamespace(metadata=SimpleNamespace(node_id=5, cluster_id=6), is_restored=False)
        config: Any = SimpleNamespace(
            member=SimpleNamespace(election_timeout_ms=1000), own=SimpleNamespace(dispatcher="loop")
        )
        return Wiring(config, booted, env)

    random = Random(1)
    lives = [
        {ids.make() for ids in (life.request_ids(), life.request_ids()) for _ in range(1000)}
        for life in (started(random), started(random))
    ]
    assert [len(life) for life in lives] == [2000, 2000]
    assert not lives[0] & lives[1]
