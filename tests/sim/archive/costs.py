"""One store and its writer: neither the archive's age nor a lasting fault may raise their requests and uploads."""

import random
from collections import Counter
from contextlib import contextmanager, suppress

from actcd.archive.errors import ColdObject
from actcd.archive.format.catalog import BASE, CHANGES, Entry, parse
from actcd.archive.timelines.addresses import read_peer_urls
from actcd.archive.timelines.identity import read_identity
from actcd.archive.timelines.origin import read_origin
from actcd.archive.timelines.retention import DAY_MS, HOUR_MS, Policy
from tests.sim.archive.bucket import Access
from tests.sim.archive.simulation import BASE_EVERY_S, Simulation
from tests.support.last_states import LastStates

FIRST_REVISION = 10**9
"""The earlier ones are for the old days."""
SPAN_S = 600
GROWTH_MAX = 2
RETRIES_PER_SEGMENT = 8
"""A small segment is tried each half second, and usually written every four."""


def run(seed):
    random.Random(f"{seed} costs").choice((check_age, check_fault, check_wrong_date))(seed)


@contextmanager
def quiet_world(seed, *, denies_deletes=False):
    world = Simulation(seed)
    world.bucket.denies_deletes = denies_deletes
    world.bucket.denies_overwrites = world.writers_prune = False
    store = world.production.store
    world.production.store = store.restored("first", store.revision, 0.0, FIRST_REVISION)
    with world.started():
        yield world


def costs_of(world, action):
    before = Counter(world.bucket.counts)
    action()
    return world.bucket.counts - before


def assert_is_archived(world):
    restored = world._restore(kind=LastStates)
    store = world.production.store
    assert restored.point.revision >= store.revision_at(world.now_s - 10), "the archive is behind"
    assert restored.live == store.state(restored.point.revision)


class OldSegments:
    """The sorted names of one segment for each *every_ms* of some days, with a revision for each 10 ms."""

    def __init__(self, kind, days, every_ms, end_ms):
        self._kind = kind
        self._times_ms = range(end_ms - days * DAY_MS, end_ms, every_ms)

    def __len__(self):
        return len(self._times_ms)

    def __getitem__(self, index):
        first = 1 + index * self._times_ms.step // 10
        last = (index + 1) * self._times_ms.step // 10
        return Entry(first, last, self._times_ms[index], 1, self._kind).path


def check_age(seed):
    """A start, a takeover and a read cost at most twice as much after 30 days without deletions as after one."""
    young, old = (_costs_at_age(seed, days) for days in (1, 30))
    for step, costs in old.items():
        for unit, count in costs.items():
            assert count <= GROWTH_MAX * young[step][unit], f"{step}: {young[step][unit]} {unit} grow to {count}"


def _costs_at_age(seed, days):
    with quiet_world(seed, denies_deletes=True) as world:
        end_ms = world.scheduler.wall_ms(0) - 3 * HOUR_MS
        every_ms = world.chance.choice((700, 2000, 7000))
        world.bucket.old_names = [
            OldSegments(BASE, days, HOUR_MS, end_ms),
            OldSegments(CHANGES, days, every_ms, end_ms),
        ]

        def start():
            world._end(world.writers)
            for name in ("m0", "m1"):
                world._start(name, world.production)
            world.scheduler.run(70)

        def take_over():
            world._end([each for each in world.writers if each.status().writing])
            world.scheduler.run(70)

        return {
            "a start": costs_of(world, start),
            "a takeover": costs_of(world, take_over),
            "a read of the last state": costs_of(world, lambda: assert_is_archived(world)),
        }


def is_merged(path, bucket):
    first = path.partition("-")[0]
    return CHANGES in path and any(each.startswith(first) for each in bucket.objects)


REFUSED_UPLOADS = {
    "bases": lambda path, _: BASE in path,
    "merged segments": is_merged,
    "the lock": lambda path, _: path.endswith("writer.json"),
}
FAULTS = (*REFUSED_UPLOADS, "throttling", "cold storage", "Azure's cold storage")


def check_fault(seed, fault=None):
    """A lasting fault costs at most a few times the usual, and the archive catches up within seconds of its end."""
    with quiet_world(seed) as world:
        bucket = world.bucket
        fault = fault or world.chance.choice(FAULTS)
        usual = costs_of(world, lambda: world.scheduler.run(SPAN_S))
        if fault == "throttling":
            bucket.busy_until_s = float("inf")
        elif fault.endswith("cold storage"):
            bucket.is_azure = fault.startswith("Azure")
            bucket.cold |= bucket.objects.keys()
        else:
            bucket.refuses_upload = lambda path: REFUSED_UPLOADS[fault](path, bucket)
        world.scheduler.run(2 * BASE_EVERY_S)
        during, later = (costs_of(world, lambda: world.scheduler.run(SPAN_S)) for _ in range(2))
        factor = GROWTH_MAX * (RETRIES_PER_SEGMENT if fault == "throttling" else 1)
        for unit in ("requests", "uploaded bytes"):
            assert during[unit] <= factor * usual[unit], f"{fault}: {usual[unit]} {unit} grow to {during[unit]}"
            assert later[unit] <= 1.5 * during[unit], f"{fault}: {during[unit]} {unit} go on to {later[unit]}"
        if fault != "throttling":
            assert _has_descriptors(Access(bucket)), f"{fault}: a restored cluster could not continue the archive"
            world._end(world.writers)
            world._start_writers()
            world.scheduler.run(40)
            assert_is_archived(world)
        bucket.busy_until_s = 0.0
        world.scheduler.run(10)
        assert_is_archived(world)


def _has_descriptors(objects):
    with suppress(ColdObject):
        return read_identity(objects) and read_origin(objects, 1) and read_peer_urls(objects, 1)
    return False


def check_wrong_date(seed):
    """A writer that prunes, and starts with a date far ahead, removes no moment of today."""
    with quiet_world(seed) as world:
        world.scheduler.run(3 * BASE_EVERY_S)
        world._end(world.writers)
        world.scheduler.run(15)
        bases = {path for path in world.bucket.objects if BASE in path}
        revision = min(parse(path).last_revision for path in bases) + 1
        before = world._restore(revision)
        world.scheduler.ahead_ms = world.chance.randrange(8, 4000) * DAY_MS
        world.writers_prune = True
        world.policy = Policy(world.chance.choice((3, 7)))
        world._start_writers()
        world.scheduler.run(BASE_EVERY_S)
        assert bases <= world.bucket.objects.keys(), "bases of today were pruned"
        assert world._restore(revision) == before
