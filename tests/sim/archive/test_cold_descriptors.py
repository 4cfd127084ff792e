"""A writer goes on when its small objects are cold, and can be neither replaced nor deleted."""

import pytest

from actcd.archive.errors import ColdObject
from actcd.archive.format.catalog import BASE, IDENTITY
from actcd.archive.timelines.addresses import keep_peer_urls, read_peer_urls
from actcd.archive.timelines.identity import read_identity, set_owner
from actcd.archive.timelines.origin import read_origin
from tests.sim.archive.bucket import Access
from tests.sim.archive.costs import assert_is_archived, quiet_world
from tests.sim.archive.simulation import BASE_EVERY_S, Simulation
from tests.sim.archive.store import Store


@pytest.fixture
def world():
    """The second timeline is written, which is the default only while its origin can be read."""
    with quiet_world(0, denies_deletes=True) as made:
        made.bucket.is_azure = made.has_successors = True
        made.restore()
        made.scheduler.run(100)
        assert made._restore().point.timeline == 2
        yield made


def archive_descriptors(world):
    """Return the objects that have become cold."""
    small = {path: data for path, data in world.bucket.objects.items() if ".json" in path and "writer" not in path}
    world.bucket.cold |= small.keys()
    return small


def descriptors(world):
    objects = Access(world.bucket)
    return read_identity(objects).owner_id, read_origin(objects, 2), read_peer_urls(objects, 2)


def stop(world):
    world._end(world.writers)
    world.scheduler.run(20)


@pytest.mark.parametrize("is_immutable", [False, True])
def test_each_time_one_copy_keeps_them_readable_and_bases_go_on(world, is_immutable):
    world.bucket.denies_overwrites = is_immutable
    before = descriptors(world)
    assert all(before)
    for count in (1, 2):
        cold, bases = archive_descriptors(world), sum(BASE in path for path in world.bucket.objects)
        world.scheduler.run(BASE_EVERY_S + 70)
        assert sum(BASE in path for path in world.bucket.objects) > bases
        assert descriptors(world) == before
        assert cold.items() <= world.bucket.objects.items(), "a crash could have lost one"
        assert sum(".copies/" in path for path in world.bucket.objects) == 3 * count
        assert world._green_timeline(world.production) == 2
        assert_is_archived(world)


def test_a_restored_cluster_continues_the_archive(world):
    archive_descriptors(world)
    world.scheduler.run(70)
    world.restore()
    world.scheduler.run(100)
    assert world._green_timeline(world.production) == 3
    assert_is_archived(world)


def test_without_copies_a_writer_starts_if_digests_show_that_the_archive_is_its_own(world):
    stop(world)
    archive_descriptors(world)
    world._start_writers()
    world.scheduler.run(40)
    assert world._green_timeline(world.production) == 2
    assert world._restore(timeline=2).point.revision >= world.production.store.revision_at(world.now_s - 10)
    assert descriptors(world)[0] == world.production.store.cluster_id


@pytest.mark.parametrize("is_compacted", [False, True])
def test_without_copies_or_such_digests_a_writer_waits_and_changes_nothing(world, is_compacted):
    stop(world)
    archive_descriptors(world)
    if is_compacted:
        world.production.store.compacted = world.production.store.revision
    else:
        world.production.store = Store("another", world.now_s)
    before = dict(world.bucket.objects)
    world._start_writers()
    world.scheduler.run(60)
    assert f"{IDENTITY} is in cold storage" in world.writers[0].status().error
    assert world.bucket.objects == before


def test_an_empty_store_does_not_take_the_archive_of_another_empty_one():
    """There are no digests that could differ."""
    world = Simulation(0)
    world._is_busy = world.has_script = False
    with world.started():
        stop(world)
        archive_descriptors(world)
        world.production.store.cluster_id += 1
        world._start_writers()
        world.scheduler.run(20)
        assert f"{IDENTITY} is in cold storage" in world.writers[0].status().error


def test_a_descriptor_that_can_be_read_gets_no_copy_because_none_would_be_read(world):
    world.bucket.denies_overwrites = True
    keep_peer_urls(Access(world.bucket), 2, ("http://moved:2380",))
    assert not any(".copies/" in path for path in world.bucket.objects)


def test_a_change_needs_a_retrieval_and_no_copy_undoes_it(world):
    archive_descriptors(world)
    world.scheduler.run(70)
    stop(world)
    with pytest.raises(ColdObject, match=f"{IDENTITY} is in"):
        set_owner(Access(world.bucket), [], 7)
    world.bucket.cold.remove(IDENTITY)
    set_owner(Access(world.bucket), [], 7)
    world.bucket.cold.add(IDENTITY)
    assert descriptors(world)[0] == 7


def test_uploads_that_are_stored_but_time_out_stop_nothing_in_an_immutable_container(world):
    world.bucket.denies_overwrites = True
    world.bucket.loses_response = lambda _: True
    world.scheduler.run(2 * BASE_EVERY_S)
    assert_is_archived(world)
