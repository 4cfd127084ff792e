"""Stores, writers and a bucket under faults that follow from a seed, and the checks of the archive's two rules.

1. A restore gives the state that was asked for, or says why it cannot. By default, that is production's state.
2. The alerts of deploy/chart/alerts/archive.yaml are silent only if a restore would succeed.
"""

import random
import tempfile
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import structlog

from actcd.archive.errors import ArchiveError, NoSuchObject
from actcd.archive.format.base import auth_version_of
from actcd.archive.format.catalog import BASE, Catalog, parse
from actcd.archive.reading import listing
from actcd.archive.reading.archive import Archive, date_of
from actcd.archive.reading.copies import Copies
from actcd.archive.reading.restoring import OldUsers, prepare
from actcd.archive.reading.verify import verify
from actcd.archive.timelines.lineage import lines_of
from actcd.archive.timelines.pruning import plan_pruning, prune
from actcd.archive.timelines.retention import Policy
from actcd.archive.writing.jobs import maintain
from actcd.archive.writing.jobs.job import World
from actcd.archive.writing.jobs.messages import Connected, OfSession, Report, Stop
from actcd.archive.writing.jobs.writer import WriterActor
from actcd.archive.writing.options import Options
from actcd.archive.writing.takeover import adopt
from actcd.core.membership.succession import successor_id
from tests.sim.archive.bucket import Access, SimulatedBucket
from tests.sim.archive.scheduler import Process, Scheduler
from tests.sim.archive.store import Endpoint, SimulatedSource, Store, live_of

EVENT_COUNT = 14
BASE_EVERY_S = 150
POLICY = Policy(detail=100 / 86_400)
LAG_S = 60
USERS_AGE_S = 300
NOTICE_S = 150
"""Time in which a writer notices damage, or segments of another store: its rounds have to read them."""
ANNOUNCE_S = 45
"""Time in which a writer shows in the archive that its store runs. Until then, a copy looks like a successor."""
INEXACT_S = 12
"""Recorded times are those of reception."""


class Restored(NamedTuple):
    point: object
    live: dict
    auth: object
    is_exact: bool
    """Whether there was no warning."""


class Writer:
    def __init__(self, simulation, name, endpoint, *, has_user):
        self.name, self.endpoint, self.has_user = name, endpoint, has_user
        self.process = Process(simulation.scheduler, self._sent)
        self.log = []
        self._recorded = endpoint.store
        self._source = SimulatedSource(simulation.scheduler, endpoint, has_user=has_user)

        def log(_logger, level, fields):
            if fields["event"] == "recording changes":
                self._recorded = endpoint.store
            self.log.append((level, fields["event"]))
            simulation.say(f"    {name} {level}: {fields}")
            raise structlog.DropEvent

        options = Options(name, 4.0, BASE_EVERY_S, prune=simulation.policy if simulation.writers_prune else None)
        world = World(
            self._source,
            Access(simulation.bucket, lambda: self._recorded),
            options,
            None,
            structlog.stdlib.BoundLogger(None, [log], {}),
            simulation.scheduler.clocks,
            self.process,
        )
        self._actor = self.process.spawn(WriterActor, world, f"p{next(simulation.numbers)}", self._ended)

    def _sent(self, message):
        """A watch can also resume at a store that was restored to exactly the recorded state."""
        if isinstance(message, OfSession) and isinstance(message[-1], Connected):
            self._recorded = self.endpoint.store

    def _ended(self, error):
        assert error is None
        self.process.is_dead = True

    def stop(self):
        self._actor.tell(Stop())

    def status(self):
        reply = Future()
        self.process.writer.handle(Report(reply))
        return reply.result()


class Simulation:
    def __init__(self, seed, *, is_verbose=False):
        self.chance = chance = random.Random(seed)
        """Each event gets a new generator, so that a change of the product does not change the events of a seed."""
        self._seed, self._load = seed, random.Random(f"{seed} load")
        self.scheduler = Scheduler(random.Random(f"{seed} timing"))
        self.bucket = SimulatedBucket(self.scheduler)
        self.bucket.denies_deletes = chance.random() < 0.25
        self.bucket.denies_overwrites = self.bucket.denies_deletes and chance.random() < 0.3
        self.writers_prune = not self.bucket.denies_deletes and chance.random() < 0.2
        self.policy = POLICY
        self.numbers = count(1)
        self.production = Endpoint(Store("first", 0.0))
        self.has_successors, self.has_script = chance.random() < 0.5, chance.random() < 0.5
        self.others = []
        """Endpoints of drills and of copied disks."""
        self.writers = []
        self._everybody = []
        self._is_verbose = is_verbose
        self._is_busy = True
        self._pauses = []
        self._copied_s = None
        """When a disk was last copied."""
        self._mute_s = 0.0
        """When production was last unable to write to the archive, or was copied."""
        self._dismissed = set()
        """The numbers of timelines that `adopt` has rejected in favour of an earlier one."""
        self._cleanup = ExitStack()

    def say(self, text):
        if self._is_verbose:
            print(f"{self.now_s:7.1f} {text}")

    @property
    def now_s(self):
        return self.scheduler.now_s

    @contextmanager
    def started(self):
        with self._cleanup as cleanup:
            self._folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
            cleanup.enter_context(patch.object(maintain, "REREAD_BYTES", 1 << 30))
            cleanup.enter_context(patch.object(listing, "_REQUESTS_MAX", 1))  # no threads
            cleanup.callback(lambda: [each.process.kill() for each in self._everybody])
            if self.has_script:
                self.production.store.provision(0.0)
            self._start_writers(has_user=self.chance.random() < 0.7)
            self._work()
            self.scheduler.run(30)
            yield self

    def events(self):
        return (
            *(self.wipe, self.restore, self.restore, self.drill, self.copy_disk, self.copy_disk, self.end_others),
            *(self.restart_writer, self.pause_writer, self.store_outage, self.compact, self.change_users),
            *(self.bucket_outage, self.delay, self.damage, self.expire, self.prune, self.prune, self.rest),
            *(self.adopt, self.adopt),
        )

    def run(self):
        with self.started():
            for number in range(EVENT_COUNT):
                self.chance = random.Random(f"{self._seed} event {number}")
                event, pause_s = self.chance.choice(self.events()), self.chance.choice((3, 20, 70, 160))
                self.say(event.__name__)
                event()
                self.scheduler.run(pause_s)
                self.check_alerts()
                self.check_restores()
            self.check_recovery()

    def _work(self):
        for store in (each.store for each in (self.production, *self.others)):
            if store.is_up and self._is_busy and self._load.random() < 0.6:
                store.write(self._load, self.now_s)
        self._note_mute()
        self.scheduler.at(self.now_s + self._load.uniform(0.5, 6), self._work)

    def _note_mute(self):
        store, bucket = self.production.store, self.bucket
        has_writer = any(
            each.process.paused_until_s <= self.now_s and (each.has_user or not store.auth.is_enabled)
            for each in self._of(self.production)
        )
        is_unreachable = bucket.is_down or self.now_s < bucket.busy_until_s
        if not (store.is_up and has_writer) or is_unreachable or (bucket.has_frozen_lock and not self._is_busy):
            self._mute_s = self.now_s

    def _start(self, name, endpoint, *, has_user=True):
        self.writers.append(Writer(self, name, endpoint, has_user=has_user))
        self._everybody.append(self.writers[-1])

    def _start_writers(self, *, has_user=True):
        for number in range(self.chance.choice((1, 1, 2))):
            self._start(f"m{number}", self.production, has_user=has_user)

    def _end(self, writers):
        for writer in list(writers):
            self.writers.remove(writer)
            writer.stop() if self.chance.random() < 0.5 else writer.process.kill()

    def _of(self, endpoint):
        return [each for each in self.writers if each.endpoint is endpoint]

    # -- events ------------------------------------------------------------------------------------------------------

    def replace(self, store):
        """Let *store* take the place of production. Its writers end with it, or run beside it and go on."""
        self.production.store.is_up = False
        are_members = self.chance.random() < 0.5
        if are_members:
            self._end(self._of(self.production))
        self.scheduler.run(self.chance.choice((1, 15, 60)))
        self._note_mute()
        self.production.store = self._with_id(store(f"store{next(self.numbers)}"))
        if are_members:
            self._start_writers()

    def _with_id(self, store):
        if self.has_successors:
            store.cluster_id = successor_id(store.cluster_id, self.chance)
        return store

    def wipe(self):
        self.replace(lambda name: Store(name, self.now_s))
        self.production.store.was_wiped = True
        if self.has_script:
            self.production.store.provision(self.now_s)

    def _restored_store(self, name):
        store, bump = self.production.store, self.chance.choice((0, 0, 1000, 10**9))
        revision = store.revision_at(self.now_s - self.chance.choice((0, 70, 100)))
        return store.restored(name, revision, self.now_s, bump)

    def restore(self):
        self.replace(self._restored_store)

    def drill(self):
        self.others.append(Endpoint(self._with_id(self._restored_store(f"drill{next(self.numbers)}"))))
        self._start("m0", self.others[-1])

    def start_copy(self):
        """Start a copy with the same raft log, and return it."""
        self.others.append(Endpoint(self.production.store.copied(f"copy{next(self.numbers)}")))
        self._start("m0", self.others[-1])
        self._copied_s = self._mute_s = self.now_s
        return self.others[-1].store

    def copy_disk(self):
        """The writer of the copy may take the lock while the old one is about to upload."""
        self.start_copy()
        if self.chance.random() < 0.7:
            self._pause(self._of(self.production), self.chance.uniform(3, 25))

    def end_others(self):
        self._end([each for each in self.writers if each.endpoint is not self.production])
        self.others.clear()

    def _adopt(self):
        source = SimulatedSource(self.scheduler, self.production, has_user=True)
        return adopt(source, Access(self.bucket), self.scheduler.clocks().wall_ms, self.scheduler.run)

    def adopt(self):
        """Run `actcd archive adopt` for production. Return whether it has succeeded."""
        try:
            number = self._adopt()
        except ArchiveError as error:
            self.say(f"  {error}")
            return False
        self.production.store.was_wiped = False
        if number in self.bucket.stores:  # it is production's now, also if an equal store wrote all its segments
            self.bucket.note_writer(number, self.production.store)
        self._dismissed |= {each for each in self.bucket.began_s if each > number}
        return True

    def restart_writer(self):
        writer = self.chance.choice(self.writers)
        self._end([writer])
        self.scheduler.run(self.chance.choice((1, 30, 90)))
        self._start(writer.name, writer.endpoint, has_user=writer.has_user)

    def _pause(self, writers, duration_s):
        self._pauses.append((self.now_s, self.now_s + duration_s))
        for writer in writers:
            writer.process.paused_until_s = self.now_s + duration_s

    def pause_writer(self):
        self._pause([self.chance.choice(self.writers)], self.chance.uniform(3, 40))

    def store_outage(self):
        self.production.store.is_up = False
        self.scheduler.run(self.chance.uniform(1, 40))
        self.production.store.is_up = True

    def compact(self):
        store = self.production.store
        store.compacted = max(store.compacted, store.revision - self.chance.choice((0, 0, 5, 50)))

    def change_users(self):
        self.production.store.change_users(self.now_s, is_enabled=self.chance.random() < 0.8)

    def bucket_outage(self):
        self.bucket.is_down = True
        self.scheduler.run(self.chance.uniform(5, 100))
        self.check_alerts()
        if self.chance.random() < 0.5:
            self.compact()
        self.bucket.is_down = False

    def delay(self):
        self.bucket.delay_chance = 0.0 if self.bucket.delay_chance else 0.05

    def damage(self):
        paths = sorted(self.bucket.objects, key=self.bucket.written_s.get)
        segments = [each for each in paths if parse(each) and (self.chance.random() < 0.5 or BASE in each)]
        if segments:
            self.bucket.damage(self.chance.choice(segments[-4:]), self.chance)

    def expire(self):
        if not self.bucket.denies_overwrites:
            self.bucket.expire(self.chance.choice((200, 400)))

    def rest(self):
        self._is_busy = not self._is_busy

    def prune(self):
        """Prune, perhaps after damage to the base that replaces the old segments. No last state may be lost."""
        objects = Access(self.bucket)
        lines = lines_of(objects, Catalog.of(objects.list()))
        now_ms = self.scheduler.clocks().wall_ms
        old = [base for line in lines for base in line.timeline.bases if now_ms - base.time_ms > 100_000]
        if old and self.chance.random() < 0.4:
            self.bucket.damage(max(old, key=lambda each: each.time_ms).path, self.chance)
            lines = lines_of(objects, Catalog.of(objects.list()))
        before = [self._try(timeline=line.number) is not None for line in lines]
        prune(objects, plan_pruning(objects, lines, now_ms, POLICY))
        for line, was_restorable in zip(lines, before, strict=True):
            assert not was_restorable or self._try(timeline=line.number), f"pruning has ruined timeline {line.number}"

    # -- checks ------------------------------------------------------------------------------------------------------

    def _restore(self, at=None, timeline=0, slow_s=0.0, kind=Archive):
        archive = kind(Access(self.bucket, slow_s=slow_s), timeline=timeline)
        with tempfile.TemporaryDirectory(dir=self._folder) as folder:
            read = partial(prepare, archive, archive.point(at), Path(folder), lambda *_: None)
            try:
                plan = read()
            except OldUsers as error:  # a copy may upload its users at any time, and an operator then accepts them
                if "a copy of the cluster" not in str(error):
                    raise
                plan = read(accepts_old_users=True)
            auth = auth_version_of(dict(plan.state.buckets())["auth"])
            return Restored(plan.point, live_of(plan.state.rows()), auth, not plan.warnings)

    def _try(self, *arguments, **options):
        try:
            return self._restore(*arguments, **options)
        except ArchiveError as error:
            self.say(f"  restore {arguments} {options}: {error}")
            return None

    def _sources(self, restored):
        """Return the stores that had the restored state."""
        point = restored.point
        stores = self.bucket.stores[point.timeline]
        found = [each for each in stores if each.state(point.revision) == restored.live]
        assert found, f"no store had the state of {point}"
        return found

    def check_restores(self):
        """Check the first rule: for the default, for times and for revisions, also while the writers go on."""
        if restored := self._try():
            stores, number = self._sources(restored), restored.point.timeline
            earlier = [each for each in Catalog.of(Access(self.bucket).list()).timelines if each.number < number]
            assert not (all(each.was_wiped for each in stores) and any(each.latest() > 1 for each in earlier)), (
                f"the default is timeline {number}, of a store that began empty"
            )
            self._note_mute()
            is_production = self.production.store.state(restored.point.revision) == restored.live
            assert is_production or self.now_s - self._mute_s < ANNOUNCE_S, (
                f"the default is timeline {number}, with the state of {stores[0].name}"
            )
            if restored.is_exact and self.bucket.harmed_s is None:
                since_s = min(time_s for time_s, revision in stores[0].revisions if revision >= restored.point.revision)
                assert self._was_paused(since_s) or any(
                    restored.auth in each.auths_since(since_s - LAG_S) for each in stores
                ), f"{restored.point} has the old users {restored.auth}"
        for _ in range(3):
            self._check_time(self.chance.uniform(0, self.now_s))
        for number, stores in list(self.bucket.stores.items())[-2:]:
            at = max(stores[0].revision - self.chance.randrange(30), 1)
            if restored := self._try(at, number):
                assert restored.point.revision == at
                self._sources(restored)
        if self.chance.random() < 0.12:
            self._check_slow_readers()

    def _was_paused(self, time_s):
        return any(first - INEXACT_S < time_s < last + INEXACT_S for first, last in self._pauses)

    def _check_time(self, time_s):
        restored = self._try(date_of(self.scheduler.wall_ms(time_s)))
        if restored is None:
            return
        point, stores = restored.point, self._sources(restored)
        begun = [each for each, began_s in self.bucket.began_s.items() if began_s < time_s - INEXACT_S]
        later = {each for each in begun if each > point.timeline} - self._dismissed
        assert not later, f"{point} is of an abandoned timeline"
        assert any(point.revision <= each.revision_at(time_s + 1) for each in stores), f"{point} is after {time_s}"
        if not (point.complete_ms or point.unsure_until or self._was_paused(time_s)):
            assert any(point.revision >= each.revision_at(time_s - INEXACT_S) for each in stores), (
                f"{point} is older than {time_s}, without a note"
            )

    def _check_slow_readers(self):
        """Merges are no faults."""
        if self.bucket.harmed_s is not None or self._copied_s is not None or self.writers_prune:
            return
        number = max(self.bucket.stores, default=0)
        if not self._try(timeline=number):
            return
        if self.chance.random() < 0.5:
            with suppress(ArchiveError):
                try:
                    self._sources(self._restore(timeline=number, slow_s=150))
                except NoSuchObject as error:
                    raise AssertionError(f"a merge made a restore fail: {error}") from error
            return
        archive = Archive(Access(self.bucket, slow_s=150), timeline=number)
        try:
            faults = list(verify(archive.listing, number, Copies(archive.objects, self._folder), lambda *_: None))
        except NoSuchObject as error:
            faults = [str(error)]
        assert not faults, f"verify reports {faults}"

    def _green_timeline(self, endpoint):
        """Return the timeline of *endpoint* if no alert would fire; otherwise 0."""
        found = [each.status() for each in self._of(endpoint) if each.process.paused_until_s <= self.now_s]
        self.say(f"  {endpoint.store.name}: {found}")
        writing = [each for each in found if each.writing]
        if not writing or any(each.lag_s > LAG_S or each.failing_count for each in found):
            return 0
        return 0 if writing[0].users_age_s > USERS_AGE_S else writing[0].timeline

    def check_alerts(self):
        """Check the second rule."""
        is_recent = any(
            each is not None and self.now_s - each < NOTICE_S for each in (self.bucket.harmed_s, self._copied_s)
        )
        for endpoint in (self.production, *self.others):
            store = endpoint.store
            if (
                store.revisions[0][0] > self.now_s - LAG_S
                or is_recent
                or not (timeline := self._green_timeline(endpoint))
            ):
                continue
            restored = self._try(timeline=timeline)
            assert restored, f"{store.name} is green, but timeline {timeline} cannot be restored"
            revision = restored.point.revision
            assert store.state(revision) == restored.live, (
                f"{store.name} is green, but {restored.point} is not its state"
            )
            assert revision >= store.revision_at(self.now_s - LAG_S - INEXACT_S), f"{store.name} is green, but behind"
            assert restored.auth in store.auths_since(self.now_s - LAG_S), f"{store.name} is green, but users are old"

    def check_recovery(self):
        """When the faults have ended, production is archived exactly, with new bases."""
        self.say("recovery")
        self.end_others()
        self.bucket.delay_chance, self._is_busy = 0.0, True
        self.scheduler.run(20)  # a writer may only now see the last activity of the others
        if any(not each.has_user for each in self.writers) or not any(
            BASE in each for each in self.bucket.objects
        ):  # these errors ask the operator for a restart
            self._end(self.writers)
            self.scheduler.run(12)
            self._start_writers()
        self.scheduler.run(BASE_EVERY_S + 130)
        self._is_busy = False
        self.scheduler.run(20)
        store, timeline = self.production.store, self._green_timeline(self.production)
        assert timeline, f"production is not archived: {[each.status() for each in self.writers]}"
        restored = self._try(timeline=timeline)
        assert restored, "the last state cannot be restored"
        assert (restored.point.revision, restored.live, restored.auth) == (store.revision, store.live, store.auth)
        if not any(each.status().needs_choice for each in self.writers) and self.bucket.harmed_s is None:
            assert self._try() == restored, "no alert fires, but a restore needs --timeline"
        assert min(each.status().base_age_s for each in self.writers if each.status().writing) < BASE_EVERY_S + 130
        if not self.bucket.denies_overwrites:
            assert self.adopt(), "production cannot adopt the archive"
            assert self._try() == restored, "production was adopted, but is not the default"
