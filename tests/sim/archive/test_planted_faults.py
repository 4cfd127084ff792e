"""The simulation finds each of these faults when it is put into the code. Run by `make test-archive`."""

from functools import partial

import pytest

from actcd.archive.format import joins
from actcd.archive.reading import archive as reading
from actcd.archive.reading import listing, restoring
from actcd.archive.timelines import claims, descriptors, lineage, pruning, recent
from actcd.archive.writing import recognition
from actcd.archive.writing.jobs import bases, lock, maintain, session, writer
from actcd.archive.writing.lock_states import Rival, RivalWatch
from actcd.archive.writing.source import cluster_and_revision
from tests.sim.archive import costs
from tests.sim.archive.simulation import Simulation

SEED_COUNT = 150


def the_newest_timeline_is_always_the_default(patch):
    patch(lineage.Line, "doubt", lambda _: "")


def each_new_store_counts_as_restored(patch):
    patch(lock, "new_origin", lambda *given, **_: recognition.new_origin(*given)._replace(is_restored=True))


def no_timeline_seems_to_go_on(patch):
    def read_origin(objects, number, read=lineage.read_origin):
        found = read(objects, number)
        return found and found._replace(ends=found.ends | dict.fromkeys(range(number), 1 << 62))

    patch(lineage, "read_origin", read_origin)


def a_store_beside_another_is_locked_out(patch):
    def observe(*given, ask=RivalWatch.observe):
        rival = ask(*given)
        return Rival.UNDECIDED if rival is Rival.ACTIVE else rival

    patch(RivalWatch, "observe", observe)


def an_adoption_dismisses_nothing(patch):
    patch(lineage.Line, "is_dismissed", False)


def stores_are_known_only_by_their_revisions(patch):
    patch(recognition, "log_index", lambda source: cluster_and_revision(source)[1] + 1)


def segments_are_joined_by_their_numbers(patch):
    for module in (joins, maintain, pruning):
        patch(module, "agree", lambda *_: True)
    patch(joins, "_check_unique", lambda *_: None)


def a_timeline_begins_with_its_oldest_base(patch):
    began = property(lambda line: min((each.time_ms for each in line.timeline.bases), default=0))
    patch(lineage.Line, "began_ms", began)


def the_end_of_a_timeline_is_not_noted(patch):
    point_at_time = reading.point_at_time
    patch(reading, "point_at_time", lambda *arguments: point_at_time(*arguments)._replace(complete_ms=0))


def pruning_trusts_bases(patch):
    patch(pruning, "_fault", lambda *_: "")


def readers_list_only_once(patch):
    patch(listing.Listing, "again", lambda _, read: read())


def a_denied_deletion_stops_the_upkeep(patch):
    listed = maintain.UpkeepActor._list
    patch(maintain.UpkeepActor, "_list", lambda job, *of: job.world.objects.delete(["merged"]) or listed(job, *of))


def only_keys_count_for_the_alert(patch):
    status = writer.WriterActor._status
    patch(writer.WriterActor, "_status", lambda actor: status(actor)._replace(failing_count=0, users_age_s=0))
    patch(session, "AUTH", "none")


def a_restore_does_not_miss_users(patch):
    patch(restoring, "auth_mark", lambda *_: None)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("plant", "first_seed"),
    [
        (the_newest_timeline_is_always_the_default, 4),
        (each_new_store_counts_as_restored, 1),
        (no_timeline_seems_to_go_on, 0),
        (a_store_beside_another_is_locked_out, 0),
        (an_adoption_dismisses_nothing, 6),
        (stores_are_known_only_by_their_revisions, 1),
        (segments_are_joined_by_their_numbers, 21),
        (a_timeline_begins_with_its_oldest_base, 3),
        (the_end_of_a_timeline_is_not_noted, 57),
        (pruning_trusts_bases, 11),
        (readers_list_only_once, 68),
        (a_denied_deletion_stops_the_upkeep, 1),
        (only_keys_count_for_the_alert, 37),
        (a_restore_does_not_miss_users, 81),
    ],
)
@pytest.mark.archive
def test_a_planted_fault_is_found(plant, first_seed):
    """The seed that finds it passes without it. *first_seed* only saves time."""
    for seed in range(first_seed, first_seed + SEED_COUNT):
        with pytest.MonkeyPatch.context() as patches:
            plant(patches.setattr)
            try:
                Simulation(seed).run()
            except AssertionError as error:
                print(f"{plant.__name__}: seed {seed}: {error}")
                break
    else:
        pytest.fail(f"{SEED_COUNT} seeds have not found it")
    Simulation(seed).run()


@pytest.mark.parametrize(
    ("owner", "name", "planted", "check"),
    [
        (recent, "_start_before", lambda *_: 0, costs.check_age),
        (pruning, "counted_now_ms", lambda _timelines, now_ms, _policy: now_ms, costs.check_wrong_date),
        (claims, "_LASTING_COUNT", 10**9, partial(costs.check_fault, fault="the lock")),
        (bases, "_LARGE_RETRY_S_MAX", 0, partial(costs.check_fault, fault="bases")),
        (maintain, "replace_identity", lambda *_: None, partial(costs.check_fault, fault="cold storage")),
        (descriptors, "_is_cold", lambda *_: False, partial(costs.check_fault, fault="Azure's cold storage")),
    ],
)
@pytest.mark.archive
def test_a_planted_fault_in_a_bucket_with_rules_is_found(monkeypatch, owner, name, planted, check):
    """test_rules.py runs the same seed without it."""
    monkeypatch.setattr(owner, name, planted)
    with pytest.raises(AssertionError):
        check(0)
