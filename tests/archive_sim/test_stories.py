"""Which timeline is the default after single events, without other faults."""

import pytest

from actcd.archive import Archive, ChoiceNeeded
from actcd.archive.timelines.identity import read_identity
from tests.archive_sim.bucket import Access
from tests.archive_sim.simulation import Simulation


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


def test_each_restore_is_the_default_and_names_the_owner(world):
    for timeline in (2, 3):
        restore(world)
        assert default(world) == timeline
        assert read_identity(Access(world.bucket)).owner_id == world.production.store.cluster_id


def test_an_old_disk_of_a_restored_store_is_no_further_restore(world):
    restore(world, 10**9)
    assert default(world) == 2
    old = world.production.store.copied("old")
    world.scheduler.run(30)
    world.production.store = old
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
