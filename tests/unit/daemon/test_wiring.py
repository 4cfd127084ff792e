"""The messages that an actor receives follow from its declared types, and its arguments from the settings."""

from __future__ import annotations

from random import Random
from types import SimpleNamespace
from typing import Any

import pytest
import structlog

from actcd.actors.messages.common import Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.peer_transport.actor import PeerTransportActor
from actcd.actors.publisher import PublishActor
from actcd.actors.runtime.worker import WorkerActor
from actcd.actors.serve.actor import ServeActor
from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.tls.expiry_warnings import CertificateActor
from actcd.daemon.wiring.cluster import spawn_cluster
from actcd.daemon.wiring.environment import DiskEnv, Environment, Listeners, Wiring, message_types
from actcd.daemon.wiring.storage import StorageActors
from tests.support.fakes import FakeClock, FakeMailbox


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


class RecordedWiring(Wiring):
    """Keeps the arguments of each actor instead of starting it."""

    def __init__(self, config, booted):
        ticker, listeners = SimpleNamespace(after=print), Listeners((), ())
        host = SimpleNamespace(crashed=None)
        env = Environment(host, ticker, FakeClock(), listeners, DiskEnv(None), structlog.get_logger(), Random(1))
        super().__init__(config, booted, env)
        self.arguments = {}

    def spawn(self, make, *_args, **kwargs):
        self.arguments[make.__name__] = kwargs
        return FakeMailbox()


def test_timeouts_in_milliseconds_reach_the_actors_in_seconds(tmp_path):
    path = tmp_path / "actcd.yaml"
    path.write_text("heartbeat-interval: 250\nelection-timeout: 2000\n")
    raft = SimpleNamespace(log=SimpleNamespace(last_term=1), config=SimpleNamespace(election_ticks=8))
    metadata = SimpleNamespace(node_id=5, cluster_id=6)
    booted = SimpleNamespace(raft=raft, metadata=metadata, known=(), fs=None, snap_folder=tmp_path, is_restored=False)
    wiring = RecordedWiring(load_file(str(path), THIS_MACHINE).config, booted)
    spawn_cluster(wiring, booted, StorageActors(*[FakeMailbox() for _ in StorageActors._fields]))
    seconds = {
        f"{actor}.{name}": value
        for actor, arguments in wiring.arguments.items()
        for name, value in arguments.items()
        if name.endswith(("_s", "_s_max")) and not callable(value)
    }
    assert seconds == {
        "RaftActor.tick_s": 0.25,
        "RaftActor.held_s_max": 9,
        "WatchActor.progress_interval_s": 600,
        "LeaseActor.extend_s": 2,
        "LeaseActor.pause_s": 1,
        "PeerTransportActor.timeout_s": 9,
        "MembershipActor.timeout_s": 9,
        "MembershipActor.downgrade_check_s": 5,
    }
