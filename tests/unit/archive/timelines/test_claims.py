"""The writer's lock in a bucket that forbids replacing objects."""

from contextlib import suppress

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.errors import Busy, Denied, ObjectExists, ObjectsError
from actcd.archive.timelines import claims
from actcd.archive.timelines.writer_lock import RENEW_S, RENEW_S_MAX, STALE_S, WriterProgress
from tests.unit.archive.timelines.writer_locks import locks, takes


def deny(*_):
    raise Denied("retained")


@pytest.fixture
def objects(tmp_path):
    made = Folder(tmp_path)
    made.put = deny
    return made


def frozen(objects, *names):
    """Return one lock for each name. The first lock is held and frozen, and was last renewed at time RENEW_S."""
    made = locks(objects, *names)
    assert takes(made[0], -RENEW_S)
    assert made[0].keep(0, WriterProgress())
    assert made[0].keep(RENEW_S, WriterProgress())
    assert made[0].is_frozen
    return made


def test_an_idle_writer_keeps_the_lock_with_few_objects(objects):
    first, second = locks(objects, "one", "two")
    assert takes(first, 0)
    for now_s in range(600):
        assert first.keep(now_s, WriterProgress())
        assert not takes(second, now_s)
    assert len(objects.list("0001/writers")) == 6


def test_one_of_two_writers_gets_a_stale_lock(objects):
    first, *others = frozen(objects, "one", "two", "three")
    stale_s = RENEW_S + STALE_S + RENEW_S_MAX
    assert not any(each.is_free(now_s, 0, 0) for now_s in (RENEW_S, stale_s - 1) for each in others)
    assert all(each.is_free(stale_s, 0, 0) for each in others)
    assert [each.take(stale_s) for each in others] == [True, False]
    assert not first.keep(stale_s, WriterProgress())


def test_a_writer_that_was_never_idle_notices_its_successor(objects):
    first, second = locks(objects, "one", "two")
    assert takes(first, 0)
    assert all(first.keep(now_s, WriterProgress(10 + now_s, 1)) for now_s in range(11))
    assert [takes(second, now_s, 20, 21) for now_s in (10, 12)] == [False, True]
    assert not first.keep(12, WriterProgress(20, 1))


def test_a_writer_that_stood_by_before_the_first_added_claim_takes_over_in_the_announced_time(objects):
    first, second = locks(objects, "one", "two")
    assert [takes(each, 0) for each in (first, second)] == [True, False]
    assert all(first.keep(now_s, WriterProgress(10 + now_s, 1)) for now_s in range(11))
    assert [takes(second, now_s, 20, 21) for now_s in (10, 12)] == [False, True]


def test_a_released_lock_is_free_at_once_and_only_once(objects):
    first, *others = frozen(objects, "one", "two", "three")
    first.release(6, WriterProgress())
    assert [takes(each, 6) for each in others] == [True, False]


@pytest.mark.parametrize("event", ["expiry", "end of the policy", "damage"])
def test_the_holder_stays_the_only_one(objects, event):
    first, second = frozen(objects, "one", "two")
    if event == "expiry":
        objects.delete(["0001/writer.json"])
    elif event == "damage":
        objects.put_new("0001/writers/000000000004.json", b"")
    else:
        del objects.put
    for now_s in range(6, 400):
        assert not takes(second, now_s)
        assert first.keep(now_s, WriterProgress())
    assert claims.read_claim(objects, 1).name == "one"
    assert first.is_frozen == (event != "end of the policy")


def test_denied_credentials_are_an_error_and_freeze_nothing(objects):
    (lock,) = locks(objects, "one")
    assert takes(lock, 0)
    objects.put_new = deny
    with pytest.raises(Denied):
        lock.keep(RENEW_S, WriterProgress())
    assert not lock.is_frozen


def test_a_writer_that_was_paused_beyond_pruning_does_not_fill_the_gap(objects, monkeypatch):
    monkeypatch.setattr(claims, "_KEPT_COUNT", 2)
    first, second = frozen(objects, "one", "one")
    assert takes(second, 6)
    assert all(second.keep(now_s, WriterProgress()) for now_s in range(200, 1000, 200))
    claims.prune_claims(objects, 1)
    first.keep(1000, WriterProgress())
    assert len(objects.list("0001/writers")) == 2
    assert [each.keep(1001, WriterProgress()) for each in (first, second)] == [False, True]


def test_a_name_with_other_digits_hides_no_claim(objects):
    frozen(objects, "one")
    objects.put_new("0001/writers/00000000009\N{FULLWIDTH DIGIT NINE}.json", b"")
    assert claims.read_added_claim(objects, 1).name == "one"


def test_a_single_denial_delays_no_renewal(objects):
    (lock,) = locks(objects, "one")
    assert takes(lock, 0)
    assert lock.keep(RENEW_S, WriterProgress())
    del objects.put
    assert lock.keep(2 * RENEW_S, WriterProgress())
    assert claims.read_claim(objects, 1).renewals == 3


def test_a_busy_writer_notices_its_successor_under_a_new_policy(objects):
    del objects.put
    first, second = locks(objects, "one", "one")
    assert takes(first, 0)
    assert first.keep(RENEW_S, WriterProgress())
    objects.put = deny
    assert takes(second, 6)
    assert not all(first.keep(now_s, WriterProgress(now_s, 1)) for now_s in range(6, 130))


@pytest.mark.parametrize("error", [Busy, ObjectExists, ObjectsError])
def test_any_refusal_freezes_the_lock_if_it_lasts(objects, error):
    def refuse(*_):
        raise error("too many versions")

    objects.put = refuse
    first, second = locks(objects, "one", "one")
    assert takes(first, 0)
    for _ in range(3):
        assert not objects.list("0001/writers")
        with suppress(error):
            first.keep(RENEW_S, WriterProgress())
    assert takes(second, RENEW_S)
    assert second.is_frozen


def test_the_newest_of_many_claims_is_found_without_listing_them_all(objects):
    (lock,) = frozen(objects, "one")
    assert all(lock.keep(number * 200, WriterProgress()) for number in range(1, 40))
    objects.page_count = 3
    listed = []
    objects.list = lambda *given: listed.extend(found := Folder.list(objects, *given)) or found
    assert claims.read_added_claim(objects, 1) == lock.claim
    assert not listed
