"""The requests, uploads and log lines of a writer whose bucket throttles, refuses uploads or has cold objects."""

from collections import Counter

import pytest

from actcd.archive.errors import ColdObject
from actcd.archive.format.catalog import BASE, CHANGES, IDENTITY, parse
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines.writer_lock import RENEW_S_MAX, STALE_S
from actcd.archive.writing.jobs import job
from tests.sim.archive import costs
from tests.sim.archive.bucket import Access
from tests.sim.archive.costs import assert_is_archived, costs_of, quiet_world
from tests.sim.archive.rules import SimulationWithRules
from tests.sim.archive.simulation import BASE_EVERY_S
from tests.sim.archive.store import Endpoint
from tests.support.samples import sampled

INTERRUPTED = ("error", "the archive is interrupted")
JOB_FAILED = ("warning", "a job of the archive has failed")
LEFTOVERS = (944990679, 944990698)
"""Seeds in which a part of the last merged segment is not deleted."""


@pytest.fixture
def world():
    with quiet_world(0) as made:
        made._end(made.writers)
        made.scheduler.run(1)
        made._start("m0", made.production)
        made.scheduler.run(30)
        yield made


def refuse_uploads(world, is_refused):
    """Return a list that gets the time and path of each refused upload."""
    attempts = []

    def refuses(path):
        if is_refused(path):
            attempts.append((world.now_s, path))
            return True
        return False

    world.bucket.refuses_upload = refuses
    return attempts


@pytest.mark.parametrize("seed", sampled([3, *LEFTOVERS], 3))
def test_restores_are_right_and_alerts_are_true(seed):
    SimulationWithRules(seed).run()


def test_old_days_cost_little():
    costs.check_age(0)


@pytest.mark.parametrize("fault", costs.FAULTS)
def test_a_lasting_fault_costs_little(fault):
    costs.check_fault(0, fault)


def test_a_wrong_date_prunes_nothing_of_today():
    costs.check_wrong_date(0)


def test_large_uploads_pause_for_long_but_follow_as_soon_as_an_outage_ends(world, monkeypatch):
    monkeypatch.setattr(job, "_REFUSED_BYTES_PER_S", 1)  # all are large
    usual = costs_of(world, lambda: world.scheduler.run(1000))
    world.bucket.is_down = True
    during = costs_of(world, lambda: world.scheduler.run(1000))
    assert during["uploaded bytes"] < usual["uploaded bytes"]
    world.bucket.is_down = False
    world.scheduler.run(2)
    assert_is_archived(world)


def test_a_standby_that_is_cut_off_logs_an_error_only_when_the_writer_has_failed_too(world):
    member = Endpoint(world.production.store)
    world._start("m1", member)
    writer, standby = world.writers
    world.scheduler.run(10)
    member.store = member.store.copied("cut off")
    member.store.is_up = False
    world.scheduler.run(300)
    assert JOB_FAILED in standby.log
    assert INTERRUPTED not in standby.log
    writer.process.kill()
    world.scheduler.run(3 * STALE_S)
    assert INTERRUPTED in standby.log


@pytest.mark.parametrize("refused", ["the lock", "merged segments"])
def test_a_refusal_that_delays_no_change_is_only_a_warning(world, refused):
    world.bucket.refuses_upload = lambda path: costs.REFUSED_UPLOADS[refused](path, world.bucket)
    world.scheduler.run(300)
    assert JOB_FAILED in world.writers[0].log
    assert INTERRUPTED not in world.writers[0].log


def test_a_writer_replaces_the_cold_objects_that_a_start_or_the_last_state_needs(world):
    world.rest()
    world.bucket.cold |= world.bucket.objects.keys()
    with pytest.raises(ColdObject, match=BASE):
        world._restore()
    world.scheduler.run(130)
    assert_is_archived(world)
    assert not {IDENTITY, "0001/timeline.json", "0001/writer.json"} & world.bucket.cold
    assert ("warning", "a segment is damaged") not in world.writers[0].log


def test_a_writer_is_seen_although_the_last_version_of_its_lock_is_a_release(world):
    world.writers.pop().stop()
    world.scheduler.run(5)
    world.bucket.versions_max = world.bucket.versions["0001/writer.json"]
    world._start("m0", world.production)
    world.scheduler.run(10)
    world.others.append(world.production)
    world.production = Endpoint(world._restored_store("drill"))
    assert not world.adopt()


@pytest.mark.parametrize("is_same_store", [True, False])
def test_a_start_waits_for_a_cold_last_segment_which_alone_shows_the_store_and_the_encryption(world, is_same_store):
    world._end(world.writers)
    world.scheduler.run(20)
    if not is_same_store:
        world.production.store = world._restored_store("restored")
    world.bucket.cold = set(filter(parse, world.bucket.objects))
    world._start("m0", world.production)
    world.scheduler.run(60)
    assert set(filter(parse, world.bucket.objects)) == world.bucket.cold
    assert "in cold storage" in world.writers[0].status().error
    assert world.adopt()
    world.scheduler.run(60)
    assert_is_archived(world)


def test_short_outages_do_not_end_the_pauses_of_a_refused_base(world):
    attempts = refuse_uploads(world, lambda path: BASE in path)
    world.scheduler.run(2 * BASE_EVERY_S)
    attempts.clear()
    for _ in range(60):
        world.bucket.busy_until_s = world.now_s + 1.5
        world.scheduler.run(5)
    assert 0 < len(attempts) <= 6


def test_a_base_follows_at_once_after_each_long_outage(world):
    attempts = refuse_uploads(world, lambda path: BASE in path)
    world.scheduler.run(2 * BASE_EVERY_S)
    for _ in range(3):
        world.bucket.busy_until_s = world.now_s + 20
        world.scheduler.run(19)
        attempts.clear()
        world.scheduler.run(3)
        assert attempts


def test_a_clean_stop_at_the_limit_of_versions_releases_the_timeline(world):
    world.bucket.versions_max = world.bucket.versions["0001/writer.json"]
    world.scheduler.run(2 * RENEW_S_MAX)
    assert Archive(Access(world.bucket)).listing.line(1).is_held
    world.writers.pop().stop()
    world.scheduler.run(5)
    assert not Archive(Access(world.bucket)).listing.line(1).is_held


def test_the_first_takeover_at_the_limit_of_versions_is_no_slower(world):
    world._start("m1", world.production)
    world.scheduler.run(10)
    world.bucket.versions_max = world.bucket.versions["0001/writer.json"]
    writer, standby = world.writers
    writer.process.kill()
    world.scheduler.run(2 * STALE_S)
    assert standby.status().writing
    assert not {JOB_FAILED, INTERRUPTED} & set(standby.log), "its first attempt has failed"


@pytest.mark.parametrize(("kind", "pause_s", "span_s"), [(CHANGES, 30, 200), (BASE, 600, 2000)])
def test_the_pauses_of_a_large_upload_stop_growing(world, monkeypatch, kind, pause_s, span_s):
    monkeypatch.setattr(job, "_REFUSED_BYTES_PER_S", 0.01)
    attempts = refuse_uploads(world, lambda path: kind in path)
    world.scheduler.run(span_s)
    times_s = [time_s for time_s, path in attempts if path == attempts[0][1]]
    assert times_s[-1] - times_s[-2] == pytest.approx(pause_s, abs=1)


def test_a_refused_merge_is_tried_three_times_and_its_parts_stay_restorable(world):
    attempts = refuse_uploads(world, lambda path: costs.is_merged(path, world.bucket))
    world.scheduler.run(400)
    assert max(Counter(path for _, path in attempts).values()) == 3
    assert_is_archived(world)
