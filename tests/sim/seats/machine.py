"""The machine of one seat: its disk, its file, and its process, which does what daemon/seats/process.py does.

Actors, the start of a member and the evidence of damage are the real ones.
"""

from copy import deepcopy
from random import Random

from actcd.actors.messages.common import ConfigUpdate
from actcd.actors.messages.seat import Decided
from actcd.actors.seat.actor import SeatActor, policy_of
from actcd.config.schema import Config, SeatSettings
from actcd.core.membership.lost_data import Diverged
from actcd.core.seats.cause import Cause
from actcd.core.seats.listed import Seat
from actcd.core.seats.own_step import Become, Begin, MoveAside, Start
from actcd.core.seats.report import Report, State
from actcd.core.version import SERVER_VERSION
from actcd.daemon.bootstrap.diverged import is_diverged
from actcd.daemon.seats.damage import damage_in
from actcd.daemon.wiring.environment import CORE, SeatEnv
from actcd.testing.history.revisions import Failure
from actcd.wal.log import exists
from tests.sim.host import SimClock, SimHost, SimTicker
from tests.sim.member import TICK_S, SimMember, quiet_logger


def seats_of(numbers, domain=""):
    return tuple(Seat(f"m{number}", f"http://m{number}{domain}:2380") for number in sorted(numbers))


class Disk(SimMember):
    """A data directory, and the member that runs on it."""

    def __init__(self, machine, world, begin):
        self.machine, self.begin, self.cluster_id = machine, begin, begin.cluster_id
        self.former_cluster_id = begin.former_cluster_id
        self.damage = ""
        """The content of the file `damaged`."""
        super().__init__(machine.number, world.history_of(begin.cluster_id), joining=begin.id)

    @property
    def wal(self):
        return self._directory.wal

    @property
    def is_diverged(self):
        return is_diverged(self._directory.member, self.fs)

    @property
    def has_log(self):
        return exists(self._directory.wal, self.fs)

    def _configure(self, members):
        return super()._configure(members)._replace(seats=self.machine.settings)

    def _seat_env(self):
        begin, self.begin = self.begin, None
        return SeatEnv(self.machine.report(State.MEMBER), self.machine.policy, self.machine.inbox(), begin)

    def crashed(self, actor, error):
        if damage := damage_in(error):
            self.damage = damage
            self.machine.soon(lambda: self.machine.wait(State.DAMAGED, damage, self.id, self.cluster_id))
            self.host.end()
        elif isinstance(error, Diverged) and self._cluster.checks.allow_fork:
            self.machine.soon(
                lambda: self.machine.wait(State.SUPERSEDED, Cause.DIVERGED.value, self.id, self.cluster_id)
            )
            self.host.end()
        else:
            super().crashed(actor, error)

    def died(self):
        self.machine.fall(power=self._dies_with_power)

    def retired(self):
        if self.running:  # the delayed message may be that of an earlier process
            self.machine.soon(lambda: self.machine.wait(State.REMOVED, "", self.id, self.cluster_id))

    def lose_log(self):
        for name in self.fs.list(self._directory.wal):
            self.fs.remove(self._directory.wal / name)
        self.fs.make_folder(self._directory.db)  # the simulated store has no files
        for folder in (self._directory.wal, self._directory.member):
            self.fs.fsync_folder(folder)

    def copy(self, to=None):
        """Return the files of the stopped member, as a snapshot of its volume has them. They are for the disk *to*."""
        pairs = zip(self._surroundings(), (to or self)._surroundings(), strict=True)
        return deepcopy((self.fs, self.backend), {id(own): other for own, other in pairs})

    def _surroundings(self):
        return self, self._fuse, self.backend.make_room, self.backend.open_snapshots, self.fs.on_sync

    def put_back(self, files):
        self.fs, self.backend = files
        self._checks = self._cluster.checks.store_of(self.name, self.backend, self._store)


class Machine:
    def __init__(self, number, world, listed):
        self.number, self.name = number, f"m{number}"
        self.settings = SeatSettings(members=seats_of(listed, world.domain), members_min=world.voters_min)
        self.disk = None
        self.is_up = False
        self.reporter = None
        """SeatActor, while it can be asked."""
        self.allowed_urls = frozenset()
        self.state = State.EMPTY
        self._world, self._schedule = world, world.schedule
        self._random = Random(f"machine {number} {world.seed}{world.domain}")
        self._lobby = None
        self._run_number = 0

    @property
    def policy(self):
        return policy_of(self.settings, was_rebuilt=False)

    @property
    def is_member(self):
        return self.disk is not None and self.disk.running

    def report(self, state, note="", member_id=0, cluster_id=0):
        member_id = self.future_id() if state is State.EMPTY else member_id
        report = Report(
            self.name, self.settings.members, state, member_id, SERVER_VERSION, note=note, cluster_id=cluster_id
        )
        return report._replace(former_cluster_id=self.disk.former_cluster_id if self.disk else 0)

    def future_id(self):
        return self._random.randrange(1, 1 << 64)

    def edit(self, listed):
        self.settings = self.settings._replace(members=seats_of(listed))
        if self.reporter is not None:
            self.reporter.tell(ConfigUpdate(Config(seats=self.settings)))

    def start(self):
        """Start the process, unless it runs or has never been listed."""
        if not self.is_up and (self.disk or self.name in {seat.name for seat in self.settings.members}):
            self.is_up = True
            self._look()

    def stop(self, *, power=False):
        self.is_up = False
        self._end_run(power=power)

    def fall(self, *, power):
        """Crash, and start again after a while."""
        self.stop(power=power)
        self._schedule.after(self._random.uniform(0.1, 4.0), self.start)

    def soon(self, act):
        """Call *act* when the main thread gets to it, unless this stay has ended by then."""
        run_number = self._run_number
        self._schedule.after(self._random.uniform(0.0, 0.4), lambda: act() if run_number == self._run_number else None)

    def inbox(self):
        return _Inbox(lambda message: self.soon(lambda: self._take(message)) if isinstance(message, Decided) else None)

    def wait(self, state, note="", member_id=0, cluster_id=0):
        """Enter the lobby."""
        self._end_run()
        self.state = state
        self._schedule.note(self.name, f"is {state.value} {note}")
        clock = SimClock(self._schedule, 1.0, self._random.uniform(0.0, 100.0))
        self._lobby = host = SimHost(self.name, self._schedule, clock, self._random, self._world.settings.hop_s, self)
        actor = host.spawn(
            host.loop(CORE),
            SeatActor,
            own=self.report(state, note, member_id, cluster_id),
            policy=self.policy,
            member=None,
            peers=_Inbox(lambda message: self._world.network.take(self.name, message)),
            process=self.inbox(),
            clock=clock,
            logger=quiet_logger(),
        )
        ticker = SimTicker(host, 1.0, TICK_S)
        ticker.listen(actor)
        ticker.start()

    def _end_run(self, *, power=False):
        self._run_number += 1
        self.reporter = None
        if self._lobby is not None:
            self._lobby.end()
        if self.disk is not None and self.disk.host is not None:
            self.disk.end(power=power)
            self.disk.host = None

    def _look(self):
        disk = self.disk
        if disk is None:
            self.wait(State.EMPTY)
        elif disk.damage:
            self.wait(State.DAMAGED, disk.damage, cluster_id=disk.cluster_id)
        elif disk.is_diverged:
            self.wait(State.SUPERSEDED, Cause.DIVERGED.value, cluster_id=disk.cluster_id)
        else:
            self.wait(State.STARTING, cluster_id=disk.cluster_id)

    def _serve(self):
        self._end_run()
        self.state, disk = State.MEMBER, self.disk
        is_new = disk.begin is not None
        if self._world.has_faults and self._random.random() < 0.15:
            disk.die_after(self._random.randrange(30), power=self._random.random() < 0.5)
        try:
            has_started = disk.start()
        except Failure as failure:
            if not (damage := damage_in(failure.__cause__ or failure)):
                raise
            disk.live_on()
            self.wait(State.DAMAGED, damage, cluster_id=disk.cluster_id)
            return
        if not has_started:
            disk.end(power=False)
            self.disk = None if is_new and not disk.has_log else disk
            self.fall(power=False)

    def begin(self, begin):
        self.disk = Disk(self, self._world, begin)
        self._world.check_first_start(self.disk)
        self._serve()

    def _take(self, decided):
        self._end_run()
        self._schedule.note(self.name, f"decides {type(decided.step).__name__}")
        match decided.step:
            case Begin() as begin:
                self.begin(begin)
            case Start() | Become(State.MEMBER):
                self._serve()
            case Become(state, note):
                self.disk.damage = note if state is State.DAMAGED else ""
                self.wait(state, note, decided.own.id, decided.own.cluster_id)
            case MoveAside():
                self._world.check_moved_aside(self.disk)
                self.disk = None
                self.wait(State.EMPTY)

    # -- the environment of the lobby's actor ------------------------------------------------------------------------

    def address_of(self, actor):
        return actor.actor_ref

    def delivered(self, actor):
        pass

    def crashed(self, actor, error):
        raise Failure(f"{actor} of {self.name} crashed: {error!r}") from error


class _Inbox:
    def __init__(self, tell):
        self.tell = tell
