"""Expired leases with many keys are revoked a few at a time, so that reads and writes do not wait for all of them."""

import pytest

from actcd.actors.lease import expiry
from actcd.actors.lease.actor import EXPIRY_CHECK_S
from actcd.core.lease.lease_events import Granted, Promote, Revoked
from actcd.core.types import Term
from tests.actors.lease_rig import Leases, role
from tests.support.entries import Log

KEY_BYTES = 1002
"""What the deletion of each key costs."""


def expiring(*keys_counts):
    """Return a leader whose leases 1, 2 and so on have this many keys, and expire within the next 20 s."""
    leases, log = Leases(), Log()
    for lease, count in enumerate(keys_counts, 1):
        entries = [log.request(lease_grant={"ID": lease, "TTL": 10})[0]]
        leases.applier.apply(entries + [log.put(b"%d%d" % (lease, each), lease=lease) for each in range(count)], 1)
    leases.lead(*((lease, 10) for lease in range(1, len(keys_counts) + 1)))
    return leases


@pytest.mark.parametrize(("more_bytes", "first"), [(0, [1, 2]), (1, [1, 2, 3])])
def test_further_leases_wait_until_the_proposed_revocations_are_applied(monkeypatch, more_bytes, first):
    monkeypatch.setattr(expiry, "REVOKING_BYTES_MAX", 5 * KEY_BYTES + more_bytes)
    leases = expiring(2, 3, 9, 1)
    for by_s in (20, EXPIRY_CHECK_S):
        leases.pass_time(by_s)
        assert leases.revoked() == first
    leases.dispatcher.tell(leases.actor, Revoked(first))
    leases.pass_time(EXPIRY_CHECK_S / 5)  # the next tick
    assert leases.revoked() == [*first, len(first) + 1]


@pytest.mark.parametrize(("more_bytes", "at_once"), [(0, []), (1, [3])])
def test_further_leases_follow_without_a_tick_unless_the_store_is_far_behind(monkeypatch, more_bytes, at_once):
    monkeypatch.setattr(expiry, "REVOKING_BYTES_MAX", 2 * KEY_BYTES)
    leases = expiring(1, 1, 1, 1)
    monkeypatch.setattr(expiry, "SLOWED_MOST_BYTES", leases.applier.store.staging.unwritten_bytes + more_bytes)
    leases.pass_time(20)
    leases.dispatcher.tell(leases.actor, Revoked([1]))
    leases.answer()
    assert leases.revoked() == [1, 2, *at_once]


@pytest.mark.parametrize(("more_bytes", "first"), [(0, [2]), (1, [1, 2])])
def test_only_small_leases_are_revoked_while_the_store_is_far_behind(monkeypatch, more_bytes, first):
    leases = expiring(3, 2)
    monkeypatch.setattr(expiry, "SMALL_BYTES_MAX", 2 * KEY_BYTES)
    monkeypatch.setattr(expiry, "SLOWED_MOST_BYTES", leases.applier.store.staging.unwritten_bytes + more_bytes)
    leases.pass_time(20)
    assert leases.revoked() == first
    leases.applier.store.flush()
    leases.pass_time(EXPIRY_CHECK_S)
    assert sorted(leases.revoked()) == [1, 2]


@pytest.mark.parametrize(
    "meanwhile",
    [
        (Revoked([1]), Granted([(1, 10)])),
        (role(is_leader=False),),
        (role(is_leader=True, term=4), Promote(Term(4))),
    ],
    ids=["it is granted anew", "another member leads", "this member leads again"],
)
def test_a_late_answer_revokes_no_lease_that_may_live_again(meanwhile):
    leases = expiring(1)
    leases.answers_at_once = False
    leases.pass_time(20)
    leases.dispatcher.tell(leases.actor, *meanwhile)
    leases.answer()
    assert leases.revoked() == []


@pytest.mark.parametrize("count", [expiry.NAMED_MAX, expiry.NAMED_MAX + 1])
def test_the_log_counts_all_expired_leases_and_names_the_first(count):
    leases = expiring(*[1] * count)
    leases.pass_time(20)
    [line] = [each for each in leases.dispatcher.log.entries if each["event"] == "leases expired"]
    assert (line["count"], [each["key"] for each in line["leases"]]) == (count, ["10", "20", "30", "40", "50"])
