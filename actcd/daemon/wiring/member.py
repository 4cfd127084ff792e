"""Creates the actors of a member in the order in which they start."""

from __future__ import annotations

import time
from concurrent.futures import Future
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.apply import ObserveCluster
from actcd.actors.metrics import MetricsActor
from actcd.actors.serve.options import ActorRefs
from actcd.actors.usage.actor import UsageActor
from actcd.daemon.logging.logger import peer_names, write_notes
from actcd.daemon.reload import RefusalGauge
from actcd.daemon.tls.expiry_warnings import CertificateActor
from actcd.daemon.unit_status import UnitStatus
from actcd.daemon.wiring.clients import spawn_listeners
from actcd.daemon.wiring.cluster import make_checks, spawn_cluster, spawn_initial_root, spawn_maintenance, spawn_seat
from actcd.daemon.wiring.environment import Environment, Wiring
from actcd.daemon.wiring.extension_host import ExtensionHost
from actcd.daemon.wiring.extension_loader import notes_of
from actcd.daemon.wiring.storage import spawn_storage

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.membership import MembershipMessage
    from actcd.actors.messages.metrics import MetricsMessage
    from actcd.actors.messages.peer_transport import PeerTransportMessage
    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.messages.watch import WatchMessage
    from actcd.actors.runtime.address import Address
    from actcd.config.schema import Config
    from actcd.core.expiry import Expiry
    from actcd.core.metrics import Sample
    from actcd.daemon.bootstrap.storage import BootstrappedServer
    from actcd.daemon.reload import ReloadNow
    from actcd.daemon.wiring.extension_loader import Extension


class MemberActors(NamedTuple):
    """A member whose actors run, but which does not serve clients yet."""

    clients: Sequence[Address[ServeMessage]]
    peers: Address[PeerTransportMessage]
    membership: Address[MembershipMessage]
    published: Future[None]
    """Resolved once this member's attributes are applied.  It can then serve clients, if `may_serve` permits it."""
    disk_full_at_start: Future[None]
    """Resolved if its disk is too full for `published` and `secured`, and it may serve the state before its start."""
    may_serve: Future[None]
    """Resolved once its data was compared with the others'.  Raises CorruptionError if it differs."""
    revisions_agree: Future[None]
    """Resolved unless a peer that responds began with other data.  That needs a leader."""
    secured: Future[None]
    """Resolved once authentication is on; from the start if the configuration does not require users."""
    extensions: ExtensionHost
    watch: Address[WatchMessage]
    metrics: Address[MetricsMessage]
    reloader: Address[ReloadNow] | None = None


def assemble(
    config: Config, booted: BootstrappedServer, env: Environment, extensions: Sequence[Extension] = ()
) -> MemberActors:
    """Spawn the member's actors, like etcd's `Server.Start`.  The supervisor starts *extensions* later, on request."""
    checks = make_checks(config, booted)  # reads the store, which then belongs to ApplyActor
    wiring = Wiring(config, booted, env)
    storage = spawn_storage(wiring, booted)
    storage.apply.tell(ObserveCluster(peer_names(env.log)))
    cluster = spawn_cluster(wiring, booted, storage)
    published: Future[None] = Future()
    disk_full_at_start: Future[None] = Future()
    may_serve: Future[None] = Future()
    revisions_agree: Future[None] = Future()
    for outcome in (published, disk_full_at_start, may_serve, revisions_agree):
        outcome.set_running_or_notify_cancel()
    secured = spawn_initial_root(wiring, storage, cluster)
    space = spawn_maintenance(
        wiring, booted, storage, cluster, published, disk_full_at_start, may_serve, revisions_agree, checks, secured
    )

    refused = RefusalGauge()
    own_samples = partial(_samples_without_actor, env.samples, refused, env.certificates)
    metrics = wiring.spawn(MetricsActor, own=own_samples, clock=env.clock)
    if env.certificates():
        wiring.spawn(
            CertificateActor, certificates=env.certificates, clock=env.clock, logger=env.log_of("certificates")
        )
    hosted = ExtensionHost(wiring)
    if env.seat is not None:
        spawn_seat(wiring, booted, storage, cluster, space, hosted, env.seat)
    usage = wiring.spawn(
        UsageActor,
        limits=config.own.limits,
        apply=storage.apply,
        watch=cluster.watch,
        later=env.ticker.after,
        clock=env.clock,
        logger=env.log_of("usage"),
        process_s=time.process_time,
    )
    refs = ActorRefs(
        raft=cluster.raft,
        apply=storage.apply,
        watch=cluster.watch,
        lease=cluster.lease,
        membership=cluster.membership,
        peers=cluster.peers,
        space=space,
        metrics=metrics,
        usage=usage,
    )
    clients, spawn_inside = spawn_listeners(wiring, storage, refs)
    hosted.attach(refs, clients, spawn_inside, extensions)
    wiring.connect(metrics)
    write_notes(env.log, notes_of(extensions))
    reloader = wiring.follow(
        env.config_file, env.log_of("reload"), [hosted, refused, env.seat.process if env.seat else UnitStatus()]
    )
    return MemberActors(
        clients,
        cluster.peers,
        cluster.membership,
        published,
        disk_full_at_start,
        may_serve,
        revisions_agree,
        secured,
        hosted,
        cluster.watch,
        metrics,
        reloader,
    )


def _samples_without_actor(
    of_process: Callable[[], Sequence[Sample]], refused: RefusalGauge, certificates: Callable[[], tuple[Expiry, ...]]
) -> list[Sample]:
    return [*of_process(), refused.sample(), *(sample for each in certificates() for sample in each.samples())]
