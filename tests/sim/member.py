"""One member through all its restarts and crashes.

A start uses the same code as the daemon, to load the data and to create the actors, on a simulated disk and host.  Only
sockets are missing.
"""

from __future__ import annotations

import errno
import sys
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any, cast

import structlog

from actcd.actors.messages.membership import StepDown
from actcd.actors.messages.serve import StartServing
from actcd.actors.raft.actor import RaftActor
from actcd.actors.runtime.address import Delivery
from actcd.config.schema import ActcdOptions, Auth, Clustering, Config, Features, MemberSettings, Security
from actcd.config.urls import InitialMember, parse_urls
from actcd.core.membership.member import Member as StoredMember
from actcd.daemon.bootstrap.datadir import Content, DataDirectory
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.existing_cluster import JoinError
from actcd.daemon.bootstrap.storage import BootstrapEnv, BootstrappedServer, bootstrap_storage
from actcd.daemon.listeners.engines import ClientListener
from actcd.daemon.wiring.environment import CORE, DiskEnv, Environment, Listeners
from actcd.daemon.wiring.member import MemberActors, assemble
from actcd.storage.bbolt.export import Export
from actcd.storage.schema import StorageError
from actcd.testing.history.revisions import Failure
from actcd.wal.errors import DiskFull, WalError
from tests.sim.crash import CrashCountdown, SimulatedCrash
from tests.sim.disk import SimBackgroundSync
from tests.sim.host import SimClock, SimHost, SimTicker
from tests.sim.network import SimPeers
from tests.sim.settings import dispatcher
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from actcd.actors.runtime.actor import NodeActor
    from actcd.actors.runtime.address import Address
    from actcd.config.urls import Url
    from actcd.core.mvcc.store import Store
    from actcd.core.raft.messages import Snapshot
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import MemberId
    from actcd.net.rpc import Routes
    from actcd.wal.background_sync import BackgroundSync
    from tests.sim.cluster import Cluster
    from tests.sim.connections import Call, Stream
    from tests.sim.host import SimDispatcher
    from tests.sim.store import SimBackend

TICK_S = 0.1
STORE_WAITS = 0.05
"""Fraction of the writes to the store that wait for the disk if it is slow."""

RESERVING_SEGMENT_BYTES = 65536
"""The reserve on the disk is as large as the log's segments.  With smaller segments, it could not hold a single
batch."""


class Engine:
    """Replaces a listener's engine.  Clients call its routes directly."""

    delivering = False

    def __init__(self, routes: Routes, http) -> None:
        self.http = http
        self.routes = routes
        self.open = False
        self.term = 0
        """The highest raft term in its responses."""

    async def start(self) -> None:
        """Accept clients."""
        self.open = True

    def flush(self) -> None:
        """Do nothing: responses are not buffered."""

    async def drain(self, _timeout_s: float) -> None:
        """Reject new clients."""
        self.open = False

    async def close(self) -> None:
        """Do nothing: connections end with the process."""


def quiet_logger() -> structlog.stdlib.BoundLogger:
    """Return a logger without output."""
    logger: structlog.stdlib.BoundLogger = structlog.wrap_logger(
        structlog.PrintLogger(sys.stderr), processors=[drop], wrapper_class=structlog.stdlib.BoundLogger
    )
    return logger


def drop(_logger: Any, _method: str, _event: Any) -> Any:
    """Drop a log entry."""
    raise structlog.DropEvent


class SimMember:
    """One member of the cluster, and the environment of its actors."""

    def __init__(self, number: int, cluster: Cluster, joining: MemberId | None = None) -> None:
        """Create a member that has never run.  *joining* is its id if it was added to the cluster."""
        settings = cluster.settings
        self.name = f"m{number}"
        self.number = number
        self.life = 0
        self.connections: list[Call | Stream] = []
        """Connections that end with the process."""
        self.crashes_expected = False
        """Whether a disk error was injected that ends the process."""
        self.restarting = False
        self.lost = False
        """Whether its disk was lost.  It must not return with the same id."""
        self.rate = settings.clock_rates[(number - 1) % len(settings.clock_rates)]
        self._cluster = cluster
        self._schedule = cluster.schedule
        self._random = Random(f"member {number} {joining} {cluster.seed}")
        self.sync_s = settings.sync_s
        self.stall_s = 0.0
        self.store_stall_s = 0.0
        """Additional duration of the next sync, and of the next write to the store."""
        self._fuse = CrashCountdown()
        self._dies_with_power = False
        self.fs = cluster.planted.files(self._fuse, self._spend_sync)
        self.backend = cluster.planted.store(self._fuse, self._wait_for_store, self._spend_sync)
        self.fs.store_bytes = self.backend.files_bytes
        self._checks = cluster.checks.store_of(self.name, self.backend, self._store)
        root = Path("/data")
        self._directory = DataDirectory(root, root / "member" / "wal", Content.EMPTY, -1)
        self.fs.make_folder(self._directory.snap)
        if settings.segment_size_bytes >= RESERVING_SEGMENT_BYTES:
            self.backend.free_bytes = self.fs.left_bytes
        self._clock = SimClock(self._schedule, self.rate, self._random.uniform(0.0, 100.0))
        self._joining = joining
        urls = peer_urls(number)
        token = Clustering().initial_cluster_token
        self.id = StoredMember.new(self.name, map(str, urls), token).id if joining is None else joining
        self.host: SimHost | None = None
        self.booted: BootstrappedServer
        self.engine: Engine | None = None
        self._node: MemberActors
        self.peers: SimPeers | None = None

    def _configure(self, members: Iterable[int]) -> Config:
        settings = self._cluster.settings
        return Config(
            own=ActcdOptions(dispatcher=dispatcher()),
            member=MemberSettings(
                name=self.name,
                data_dir=str(self._directory.path),
                wal_dir=str(self._directory.wal),
                snapshot_count=settings.snapshot_count,
                snapshot_catchup_entries=settings.catch_up_entries,
                max_snapshots=settings.max_snapshots,
                max_wals=settings.max_wals,
                heartbeat_interval_ms=int(TICK_S * 1000),
            ),
            clustering=Clustering(
                initial_cluster=tuple(InitialMember(f"m{each}", peer_urls(each)) for each in members),
                initial_cluster_state="new" if self._joining is None else "existing",
                initial_advertise_peer_urls=peer_urls(self.number),
                advertise_client_urls=parse_urls(f"http://{self.name}:2379"),
                strict_reconfig_check=settings.changes_strictly,
            ),
            features=Features(compaction_batch_limit=10),
            security=Security(client_cert_auth=settings.authenticates),
            auth=Auth(bcrypt_cost=4),
        )

    @property
    def running(self) -> bool:
        """Whether the process runs."""
        return self.host is not None and self.host.alive

    @property
    def raft(self) -> RaftNode:
        """The raft core, for the checks."""
        return self.booted.raft

    @property
    def clock(self) -> SimClock:
        return self._clock

    def die_after(self, changes: int, *, power: bool) -> None:
        """Let the process crash after this many more changes of its disk.

        With *power*, the machine loses power, too.
        """
        self._fuse.light(changes)
        self._dies_with_power = power
        self._schedule.note(self.name, f"{'its power fails' if power else 'is killed'} after {changes} more changes")

    def live_on(self) -> None:
        """Cancel pending crashes and disk errors."""
        self._fuse.put_out()
        # A sync that has failed already still ends the process, which may be suspended until later.
        self.crashes_expected &= self.running and self.fs.next_sync_error is None
        self.fs.next_sync_error = None

    def start(self) -> bool:
        """Start the process; return False if it crashed or cannot start yet."""
        self.life += 1
        self.engine = None
        try:
            return self._start()
        except SimulatedCrash:
            return False

    def _start(self) -> bool:
        found = self._cluster.found_by(self) if self._joining is not None else None
        seat = self._seat_env()
        members = range(1, self._cluster.settings.members + 1) if found is None else map(number_of, found.members)
        config = self._configure(members)
        if not self._cluster.settings.knows_date:
            self._clock.begin_anew()
        segment_size_bytes = self._cluster.settings.segment_size_bytes
        env = BootstrapEnv(
            self.fs, self._open_store, self._random, segment_size_bytes, found, begin=seat and seat.begin
        )
        logger = quiet_logger()
        try:
            self.booted = bootstrap_storage(config, self._directory, env, logger)
        except (BootstrapError, JoinError, StorageError, ValueError, WalError, OSError) as error:
            full = self.fs.capacity_bytes is not None and (
                isinstance(error, DiskFull) or (isinstance(error, OSError) and error.errno == errno.ENOSPC)
            )
            early = isinstance(error, JoinError) and found is None
            if not full and not early and not (self.crashes_expected and isinstance(error, WalError | OSError)):
                raise Failure(f"{self.name} cannot start: {error!r}") from error
            self._schedule.note(self.name, f"cannot start: {type(error).__name__}")
            return False
        self._checks.whole()
        self.backend.watcher = self._checks
        self.host = SimHost(
            self.name, self._schedule, self._clock, self._random, self._cluster.settings.hop_s, around=self
        )
        ticker = SimTicker(self.host, self.rate, TICK_S)
        self._schedule.note(self.name, f"starts, applied {self.raft.applied}, log to {self.raft.log.last}")
        self._cluster.checks.restarted(self)
        outside = Environment(
            self.host,
            ticker,
            self._clock,
            Listeners([ClientListener(parse_urls(f"http://{self.name}:2379"), None)], ()),
            DiskEnv(Export, self._background_sync(self.host)),
            logger,
            Random(f"start {self.name} {self.life} {self._cluster.seed}"),
            lease_checkpoint_s=self._cluster.settings.lease_checkpoint_s,
            seat=seat,
        )
        self._node = assemble(config, self.booted, outside)
        ticker.start()
        self._schedule.after(TICK_S, self._open_when_published)
        return True

    def _seat_env(self):
        """Return what the process of a seat adds; see tests/sim/seats/."""

    def _open_store(self, _path: Path, make_room: Callable[[], None]) -> SimBackend:
        self.backend.make_room = make_room
        self.backend.open()
        return self.backend

    def _store(self) -> Store:
        return self.booted.applier.store

    def _open_when_published(self) -> None:
        host = self.host
        if host is None or not host.alive:
            return
        if self._node.published.done() and self._node.revisions_agree.done():
            for client in self._node.clients:
                client.tell(StartServing())
        else:
            host.schedule.after(TICK_S, self._open_when_published)

    def step_down(self) -> None:
        """Hand the leadership over, as before a stop."""
        self._node.membership.tell(StepDown(5.0, Delivery(FakeMailbox(), None)))

    def end(self, *, power: bool) -> None:
        """End the process immediately.  With *power*, the machine loses power, too."""
        self._schedule.note(self.name, "power fails" if power else "killed")
        if self.host is not None:
            self.host.end()
        connections, self.connections = self.connections, []
        for connection in connections:
            connection.break_off()
        if self.peers is not None:
            self._cluster.network.disconnect(self.id)
            if power:
                self._cluster.network.set_power(self.id, is_on=False)
            else:
                self._cluster.network.refuse_dials(self.id)
            self.peers = None
        self.live_on()
        self.backend.watcher = None
        self.backend.end_process()
        if power:
            self.fs.crash(self._random)
            self.backend.fail_power(self._random)
        else:
            self.fs.end_process()

    @property
    def checks_snapshots(self) -> bool:
        """Whether it is still sending or receiving a snapshot."""
        return self.peers is not None and self.peers.transfers.is_busy

    def check_whole(self) -> None:
        """Check all data on the disk.  Raises Failure."""
        self._checks.whole()
        received = [name for name in self.fs.list(self._directory.snap) if name.endswith(".db")]
        if received:
            raise Failure(f"{self.name} still has the received snapshots {received}")

    def lose_disk(self) -> None:
        """End the process permanently, and lose its data."""
        self._schedule.note(self.name, "loses its disk")
        self.lost = True
        if self.running:
            self.end(power=True)

    # -- the environment of the actors -------------------------------------------------------------------------------

    def delivered(self, actor: NodeActor[Any]) -> None:
        if type(actor) is RaftActor:
            self._cluster.checks.check(self)

    def crashed(self, actor: str, error: BaseException) -> None:
        """Handle a crash of an actor.  It is a bug, unless a disk error was injected."""
        if not self.crashes_expected:
            raise Failure(f"{actor} of {self.name} crashed: {error!r}") from error
        self._schedule.note(self.name, f"{actor} stops the process: {error}")
        self._cluster.faults.fell(self)

    def died(self) -> None:
        self._cluster.faults.fell(self, power=self._dies_with_power)

    def retired(self) -> None:
        self._cluster.retired(self)

    def installing(self, replace_store: Callable[[Snapshot], None]) -> Callable[[Snapshot], None]:
        """Check the store after its replacement.  The process may crash before."""

        def replace(snapshot: Snapshot) -> None:
            self._schedule.note(self.name, f"installs a snapshot at {snapshot.metadata.index}")
            self._cluster.faults.installs(self)
            self.backend.watcher = None
            replace_store(snapshot)
            self._checks.replaced()
            self.backend.watcher = self._checks

        return replace

    def attach(self, dispatcher: SimDispatcher, **kwargs: Any) -> Address[Any]:
        self.peers = SimPeers(self.name, self.id, self._cluster.network, dispatcher, kwargs)
        self._cluster.network.connect(self.id, self.peers)
        return self.peers

    def make_engine(self, routes: Routes, http, *_: object) -> Engine:
        self.engine = Engine(routes, http)
        return self.engine

    def address_of(self, actor: NodeActor[Any]) -> Address[Any]:
        return self._cluster.plant(actor)

    # -- the disk ----------------------------------------------------------------------------------------------------

    def next_sync_s(self) -> float:
        stall_s, self.stall_s = self.stall_s, 0.0
        return stall_s + self._random.expovariate(1.0 / self.sync_s)

    def _spend_sync(self) -> None:
        self._schedule.spent_s += self.next_sync_s()

    def _wait_for_store(self) -> None:
        stall_s, self.store_stall_s = self.store_stall_s, 0.0
        self._schedule.spent_s += stall_s
        # LevelDB writes without waiting for the disk, until a buffer is full before the previous one is synced.
        if self.sync_s > self._cluster.settings.sync_s and self._random.random() < STORE_WAITS:
            self._schedule.spent_s += self._random.expovariate(1.0 / self.sync_s)

    def _background_sync(self, host: SimHost) -> BackgroundSync | None:
        if not self._cluster.settings.background_sync:
            return None

        def later(end: Callable[[], None]) -> None:
            self._schedule.after(self.next_sync_s(), lambda: host.loop(CORE).run(end) if host.alive else None)

        return cast("BackgroundSync", SimBackgroundSync(self.fs, later))


def peer_urls(number: int) -> tuple[Url, ...]:
    """Return the peer URLs of the member with this *number*."""
    return parse_urls(f"http://m{number}:2380")


def number_of(member: StoredMember) -> int:
    """Return the number of a member, which its URL contains."""
    host = parse_urls(member.peer_urls[0])[0].host
    return int(host.removeprefix("m"))
