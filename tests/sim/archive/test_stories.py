"""Which timeline is the default after single events, without other faults."""

import pytest

from actcd.archive import Archive, ChoiceNeeded
from actcd.archive.errors import ArchiveError
from actcd.archive.timelines.identity import read_identity
from actcd.archive.timelines.writer_lock import WriterLock, read_claim
from actcd.archive.writing.on_demand import add_base
from actcd.archive.writing.options import Options
from tests.sim.archive.bucket import Access
from tests.sim.archive.simulation import BASE_EVERY_S, Simulation
from tests.sim.archive.store import Endpoint, SimulatedSource, Store


@pytest.fixture(params=[False, True], ids=["one id", "successors"])
def world(request):
    made = Simulation(0)
    made.bucket.denies_deletes = made.bucket.denies_overwrites = made.writers_prune = False
    made.has_successors, made.has_script = request.param, True
    with made.started():
        yield made


def default(world):
    """Return the default timeline a while later; None if there is none. The alert has to agree."""
    world.scheduler.run(100)
    fires = any(each.status().needs_choice for each in world.writers if each.endpoint is world.production)
    try:
        timeline = Archive(Access(world.bucket)).point().timeline
    except ChoiceNeeded:
        timeline = None
    assert fires == (timeline is None)
    return timeline


def restore(world, bump=0):
    store = world.production.store
    world.replace(lambda name: store.restored(name, store.revision, world.now_s, bump))


def test_an_emptied_store_that_a_script_fills_as_before_has_to_be_adopted(world):
    world.wipe()
    assert default(world) is None
    assert world.adopt()
    assert default(world) == 2


def test_a_store_that_is_adopted_before_its_writer_starts_is_the_default(world):
    world._end(world.writers)
    world.scheduler.run(10)
    world.production.store = world._with_id(Store("empty", world.now_s))
    assert world.adopt()
    world._start("m0", world.production)
    assert default(world) == 2


def test_no_base_is_added_from_another_store_or_a_damaged_snapshot(world):
    own, before = world.production.store, dict(world.bucket.objects)
    own.snapshot = lambda: Store.snapshot(own)[:-8] + bytes(8)
    for store, text in ((Store("empty", 0), "has no timeline of this store"), (own, "has sent a damaged snapshot")):
        source = SimulatedSource(world.scheduler, Endpoint(store), has_user=True)
        with pytest.raises(ArchiveError, match=text):
            add_base(source, Access(world.bucket), Options("command"), lambda: 0)
    assert world.bucket.objects == before


def test_a_writer_that_starts_after_damage_to_the_only_base_continues_the_timeline(world):
    world._end(world.writers)
    (base,) = Archive(Access(world.bucket)).newest().bases
    world.bucket.objects[base.path] = b""
    world._start("m0", world.production)
    assert default(world) == 1
    assert world._restore().auth == world.production.store.auth


def test_each_restore_is_the_default_and_names_the_owner(world):
    for timeline in (2, 3):
        restore(world)
        assert default(world) == timeline
        assert read_identity(Access(world.bucket)).owner_id == world.production.store.cluster_id


@pytest.mark.parametrize(("is_restored", "timelines"), [(True, [1, 2]), (False, [1])])
def test_a_write_once_bucket_tells_a_restore_from_a_restart_by_the_entries_since_the_last_segment(
    is_restored, timelines
):
    world = Simulation(0)
    world.bucket.denies_deletes = world.bucket.denies_overwrites = True
    world.has_successors = world.has_script = world.writers_prune = False
    world.rest()
    with world.started():
        store = world.production.store
        store.index += 1000  # as by grants of leases
        world.scheduler.run(130)
        for writer in world.writers:
            writer.process.kill()
        if is_restored:
            world.production.store = store.restored("restored", store.revision, world.now_s)
        world.restart_writer()
        world.scheduler.run(40)
        assert list(world.bucket.stores) == timelines


def test_an_old_disk_of_a_restored_store_is_no_further_restore(world):
    restore(world, 10**9)
    assert default(world) == 2
    old = world.production.store.copied("old")
    world.scheduler.run(30)
    world.production.store = old
    assert default(world) is None


def test_the_alert_fires_if_an_earlier_timeline_of_a_write_once_bucket_goes_on(world):
    world.bucket.denies_deletes = world.bucket.denies_overwrites = True
    old = world.production.store
    restore(world)
    world.scheduler.run(200)
    assert default(world) == 2
    old.is_up = True
    world.others.append(Endpoint(old))
    world._start("m0", world.others[-1])
    assert default(world) is None


def test_an_adoption_dismisses_a_later_timeline_until_that_goes_on(world):
    world.drill()
    (drill,) = world.others
    assert default(world) is None
    assert not world.adopt()
    drill.store.is_up = False
    assert world.adopt()
    assert default(world) == 1
    drill.store.is_up = True
    assert default(world) is None


@pytest.mark.parametrize("folder", ["0001/", "0002/"])
def test_a_timeline_of_which_only_the_lock_has_not_expired_still_needs_a_choice(world, folder):
    world.drill()
    world.scheduler.run(50)
    world.rest()
    world.scheduler.run(20)
    objects = Access(world.bucket)
    objects.delete([path for path, _ in objects.list(folder) if "writer" not in path])
    with pytest.raises(ChoiceNeeded):
        Archive(objects).point()


@pytest.mark.parametrize(("is_write_once", "has_lock"), [(False, True), (True, True), (True, False)])
@pytest.mark.parametrize("is_idle", [False, True])
def test_a_copy_of_the_disk_that_gets_ahead_is_not_the_default(world, monkeypatch, is_write_once, has_lock, is_idle):
    world.bucket.denies_deletes = world.bucket.denies_overwrites = is_write_once
    if not has_lock:  # no data may depend on it
        monkeypatch.setattr(WriterLock, "keep", lambda *_: True)
    if is_idle:
        world.rest()
    copy = world.start_copy()
    for _ in range(25):
        copy.write(world.chance, world.now_s)
        world.scheduler.run(1)
    with pytest.raises(ChoiceNeeded):
        Archive(Access(world.bucket)).point()
    assert default(world) is None
    for endpoint in (world.production, *world.others):
        restored = world._restore(timeline=world._green_timeline(endpoint))
        assert restored.live == endpoint.store.state(restored.point.revision)


def test_a_displaced_writer_begins_a_timeline_as_soon_as_it_sees_that_the_copy_differs(world):
    """Until then, restores take the copy."""
    world.rest()
    world.scheduler.run(10)
    copy = world.start_copy()
    world.scheduler.run(10)
    copy.write(world.chance, world.now_s)
    world.scheduler.run(14)  # a wait for the other writer would take 15 s
    assert world.bucket.stores[2] == [world.production.store]


@pytest.mark.parametrize("is_write_once", [False, True])
def test_a_copy_that_differs_only_in_its_users_leaves_the_timeline(world, is_write_once):
    """Otherwise, each writer would keep replacing the users of the other."""
    world.bucket.denies_deletes = world.bucket.denies_overwrites = is_write_once
    world.rest()
    copy = world.start_copy()
    world.scheduler.run(5)
    world.production.store.change_users(world.now_s, is_enabled=False)
    world.scheduler.run(200)
    assert [world._restore(timeline=number).auth for number in (1, 2)] == [world.production.store.auth, copy.auth]


def change_users_beside_a_copy(world):
    """Let a copy take the lock, and the paused writer of the original upload new users before it is killed."""
    world.rest()
    world.scheduler.run(10)
    originals = world._of(world.production)
    world._pause(originals, 10)
    copy = world.start_copy()
    world.scheduler.run(5)
    world.production.store.change_users(world.now_s, is_enabled=False)
    while world._restore().auth != world.production.store.auth:
        assert world.now_s < 100, "the users were not uploaded"
        world.scheduler.run(0.05)
    for writer in originals:
        writer.process.kill()
    return copy


def test_a_restore_doubts_users_that_may_be_of_another_store_than_the_last_changes(world):
    copy = change_users_beside_a_copy(world)
    assert world._restore().is_exact, "keys and users are both the original's"
    copy.write(world.chance, world.now_s)
    world.scheduler.run(5)
    restored = world._restore()
    assert (restored.live, restored.auth, restored.is_exact) == (copy.live, world.production.store.auth, False)


@pytest.mark.parametrize("changes_count", [1, 3])
def test_no_restore_of_one_store_warns_while_its_users_and_keys_change_quickly(world, monkeypatch, changes_count):
    """A snapshot has newer users than the poll before it, and changes overtake its slow upload."""
    store, first = world.production.store, world.production.store.revision
    take_snapshot, put = store.snapshot, Access.put

    def change_and_take_snapshot():
        store.change_users(world.now_s, is_enabled=False)
        return take_snapshot()

    def put_slowly(access, path, *arguments, **options):
        if "/auth/" in path and changes_count == 1:
            store.write(world.chance, world.now_s)
            world.scheduler.run(6)
        put(access, path, *arguments, **options)

    monkeypatch.setattr(store, "snapshot", change_and_take_snapshot)
    monkeypatch.setattr(Access, "put", put_slowly)
    for _ in range(5):
        for _ in range(changes_count):
            store.change_users(world.now_s, is_enabled=False)
            store.write(world.chance, world.now_s)
            world.scheduler.run(0.7)
        world.scheduler.run(10)
    last = world._restore().point.revision
    assert [at for at in range(first, last + 1) if not world._restore(at).is_exact] == []


def test_no_restore_warns_of_a_later_base_with_the_same_users(world):
    world.scheduler.run(BASE_EVERY_S + 80)
    restored = world._restore()
    bases = Archive(Access(world.bucket)).newest().bases
    assert len(bases) > 1
    assert bases[-1].last_revision < restored.point.revision
    assert restored.is_exact
    world.bucket.objects[bases[-1].path] = b""
    assert world._restore().live == restored.live, "a damaged base is not opened for its users"


def test_the_writers_of_one_store_take_turns_in_a_write_once_bucket(world):
    world.bucket.denies_deletes = world.bucket.denies_overwrites = True
    world._start("m0", world.production)
    for _ in range(6):
        world.pause_writer()
        world.production.store.change_users(world.now_s, is_enabled=False)
        world.scheduler.run(30)
    assert default(world) == 1
    assert sum(each.status().writing for each in world.writers) == 1
    assert not any(each.status().failure_count for each in world.writers)


def test_writers_with_one_name_do_not_fight_while_users_change(world):
    world._start("m0", world.production)
    for _ in range(200):
        world.production.store.change_users(world.now_s, is_enabled=False)
        world.scheduler.run(0.5)
    assert read_claim(Access(world.bucket), 1).within_s <= 32, "it doubles each time a writer is displaced"


def test_a_writer_that_starts_after_a_gap_makes_one_base_which_its_changes_continue(world):
    world._end(world.writers)
    store, objects = world.production.store, Access(world.bucket)
    before = set(Archive(objects).newest().bases)
    store.provision(world.now_s)
    store.compacted = store.revision - 10
    world._start("m0", world.production)
    world.scheduler.run(30)
    timeline = Archive(objects).newest()
    (base,) = set(timeline.bases) - before
    assert objects.segment(base.path).stamp.chain == objects.segment(timeline.changes[-1].path).stamp.chain
