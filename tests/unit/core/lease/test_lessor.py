"""Lessor: when leases expire, and the effect of a change of leader."""

from __future__ import annotations

from collections import Counter
from math import inf

import pytest

from actcd.core.errors import NotPrimaryLessor
from actcd.core.lease.lessor import EXPIRIES_PER_S_MAX, STEP_LEASES_MAX, Checkpoint, Lessor
from actcd.core.types import LeaseId

A, B, C = LeaseId(1), LeaseId(2), LeaseId(3)


def primary(*leases: tuple[LeaseId, int], in_flight_max: int = 100, checkpoint_interval_s: float = 300) -> Lessor:
    lessor = Lessor(retry_s=7, in_flight_max=in_flight_max, checkpoint_interval_s=checkpoint_interval_s)
    lessor.promote(now_s=0, extend_s=1)
    for lease_id, ttl_s in leases:
        lessor.granted(lease_id, ttl_s, now_s=0)
    return lessor


def test_leases_expire_in_order_and_not_early() -> None:
    """A lease lasts its whole TTL. The one that ends first is revoked first."""
    lessor = primary((A, 30), (B, 10), (C, 20))
    assert lessor.expired(9.9, 10) == []
    assert lessor.expired(25, 10) == [B, C]
    assert lessor.expired(30, 10) == [A]


def test_a_limit_leaves_the_later_ones_for_the_next_pass() -> None:
    """A mass expiry is handled in bounded steps, and no lease is lost."""
    lessor = primary((A, 3), (B, 1), (C, 2))
    assert lessor.expired(10, 2) == [B, C]
    assert lessor.expired(10, 2) == [A]


def test_renewal_restarts_the_ttl() -> None:
    """The response has the granted TTL, and the lease lasts a full TTL from now."""
    lessor = primary((A, 10))
    assert lessor.renew(A, 8) == 10
    assert lessor.expired(17, 10) == []
    assert lessor.remaining_s(A, 17) == 1
    assert lessor.expired(18, 10) == [A]


def test_an_expired_lease_cannot_be_renewed() -> None:
    """Its revoke may already be in flight, so the renewal would acknowledge a lease that is about to end."""
    lessor = primary((A, 10))
    assert lessor.renew(A, 10) is None
    assert A in lessor
    assert lessor.expired(10, 10) == [A]
    assert lessor.renew(A, 11) is None


def test_an_expired_lease_has_no_time_left_until_it_is_revoked() -> None:
    """Its keys still exist, so the lease does, too."""
    lessor = primary((A, 10))
    assert lessor.remaining_s(A, 10) == 0
    assert lessor.remaining_s(A, 12) == 0
    lessor.revoked(A)
    assert lessor.remaining_s(A, 12) is None


def test_an_unknown_lease_has_no_time() -> None:
    """Responses to keepalives and TimeToLive depend on this None."""
    lessor = primary()
    assert lessor.renew(A, 0) is None
    assert lessor.remaining_s(A, 0) is None
    assert lessor.ttl_s(A) is None
    assert A not in lessor


def test_a_revoked_lease_does_not_expire() -> None:
    """It does not expire any more, and its id may be granted again."""
    lessor = primary((A, 10))
    lessor.revoked(A)
    lessor.revoked(B)
    assert lessor.expired(100, 10) == []
    lessor.granted(A, 50, 5)
    assert lessor.expired(54, 10) == []
    assert lessor.expired(55, 10) == [A]
    assert lessor.expired(55, 10) == []


def test_an_unapplied_revoke_is_retried() -> None:
    """A proposal may be lost with its leader. Before the retry, the lease is not returned again."""
    lessor = primary((A, 10))
    assert lessor.expired(10, 10) == [A]
    assert lessor.expired(16.9, 10) == []
    assert lessor.expired(17, 10) == [A]
    lessor.revoked(A)
    assert lessor.expired(100, 10) == []


def test_in_flight_revokes_are_bounded() -> None:
    """A mass expiry must not flood the log. Each applied revoke makes room for the next."""
    lessor = primary((A, 1), (B, 2), (C, 3), in_flight_max=2)
    assert lessor.expired(10, 10) == [A, B]
    assert lessor.expired(10, 10) == []
    lessor.revoked(A)
    assert lessor.expired(10, 10) == [C]
    assert lessor.expired(17, 10) == [B, C], "lost revokes are proposed again"


def test_a_follower_expires_nothing() -> None:
    """Only the leader may expire a lease. Other members have clocks of their own."""
    lessor = Lessor(retry_s=7, in_flight_max=16)
    lessor.granted(A, 1, 0)
    assert not lessor.primary
    assert lessor.expired(1_000_000, 10) == []
    with pytest.raises(NotPrimaryLessor):
        lessor.renew(A, 0)
    with pytest.raises(NotPrimaryLessor):
        lessor.remaining_s(A, 0)
    assert lessor.ttl_s(A) == 1


def test_promotion_extends_every_lease() -> None:
    """Each lease gets its whole TTL and the extension.

    The former leader may have acknowledged renewals that are unknown here.
    """
    lessor = Lessor(retry_s=7, in_flight_max=16)
    lessor.granted(A, 10, 0)
    lessor.promote(now_s=100, extend_s=1)
    assert lessor.expired(110.9, 10) == []
    assert lessor.expired(111, 10) == [A]


def test_promotion_uses_the_checkpoint() -> None:
    """A long lease does not start again with each change of leader."""
    lessor = Lessor(retry_s=7, in_flight_max=16)
    lessor.granted(A, 3600, 0)
    lessor.granted(B, 3600, 0)
    lessor.checkpoint(A, 50)
    lessor.checkpoint(B, 50)
    lessor.checkpoint(B, 0)
    lessor.checkpoint(C, 50)
    lessor.promote(now_s=100, extend_s=1)
    assert lessor.expired(151, 10) == [A]
    assert lessor.remaining_s(B, 151) == 3550


def test_a_renewal_keeps_the_extension_after_a_change_of_leader() -> None:
    """The former leader may have renewed the lease later than this member, before it learned that it was deposed."""
    lessor = Lessor(retry_s=7, in_flight_max=16)
    lessor.granted(A, 10, 0)
    lessor.promote(now_s=0, extend_s=5)
    assert lessor.renew(A, 1) == 10
    assert lessor.expired(14.9, 10) == []
    assert lessor.expired(15, 10) == [A]


def test_a_lease_of_the_new_leader_ends_on_time() -> None:
    """No former leader can have renewed it. In a young cluster, a client waits for a lock no longer than its TTL."""
    lessor = Lessor(retry_s=7, in_flight_max=16)
    lessor.promote(now_s=0, extend_s=5)
    lessor.granted(A, 10, 1)
    assert lessor.renew(A, 1) == 10
    assert lessor.expired(11, 10) == [A]


def test_a_renewal_ends_the_extra_time_of_a_mass_expiry() -> None:
    """The extra time only spares the log. It was not promised to any client."""
    lessor = Lessor(retry_s=7, in_flight_max=16)
    for number in range(1, 3 * EXPIRIES_PER_S_MAX + 1):
        lessor.granted(LeaseId(number), 10, 0)
    lessor.promote(now_s=0, extend_s=1)
    last = LeaseId(3 * EXPIRIES_PER_S_MAX)
    assert lessor.remaining_s(last, 0) == 13
    assert lessor.renew(last, 1) == 10
    assert lessor.remaining_s(last, 1) == 10


def test_demotion_stops_the_clock() -> None:
    """A deposed leader forgets its revokes in flight. The new leader decides."""
    lessor = primary((A, 10), (B, 10))
    assert lessor.expired(10, 1) == [A]
    lessor.demote()
    assert lessor.expired(100, 10) == []
    lessor.promote(now_s=200, extend_s=1)
    assert lessor.expired(211, 10) == [A, B]


def test_promotion_spreads_a_mass_expiry() -> None:
    """Ten thousand leases that end together after a failover would flood the log with revokes."""
    lessor = Lessor(retry_s=7, in_flight_max=100_000)
    for number in range(1, 3001):
        lessor.granted(LeaseId(number), 10, 0)
    lessor.granted(LeaseId(5000), 100, 0)
    lessor.promote(now_s=0, extend_s=1)
    ends: Counter[int] = Counter()
    for second in range(11, 16):
        ends[second] = len(lessor.expired(second, 10_000))
    assert ends == {
        11: EXPIRIES_PER_S_MAX,
        12: EXPIRIES_PER_S_MAX,
        13: EXPIRIES_PER_S_MAX,
        14: EXPIRIES_PER_S_MAX,
        15: 0,
    }
    assert lessor.remaining_s(LeaseId(5000), 15) == 86


def test_a_list_says_when_each_lease_ends() -> None:
    """LeaseLeases shows the lease that ends next at the top."""
    lessor = primary((A, 30), (B, 10), (C, 20))
    lessor.renew(B, 9)
    assert lessor.expiries() == {B: 19, C: 20, A: 30}
    lessor.renew(B, 11)
    assert lessor.expiries() == {C: 20, B: 21, A: 30}


def test_checkpoints_are_due_for_long_leases_once_an_interval() -> None:
    """Short leases are not worth a log entry. A checkpoint has the remaining TTL in whole seconds, rounded up."""
    lessor = primary((A, 3600), (B, 300))
    assert lessor.due_checkpoints(299, 10) == []
    assert lessor.due_checkpoints(300.5, 10) == [Checkpoint(A, 3300)]
    assert lessor.due_checkpoints(301, 10) == []
    assert lessor.due_checkpoints(600.5, 10) == [Checkpoint(A, 3000)]


def test_checkpoints_wait_for_leases_that_are_renewed() -> None:
    """A lease that is renewed needs no checkpoint, and without one its renewals need no log entry."""
    lessor = primary((A, 3600))
    lessor.renew(A, 200)
    assert lessor.due_checkpoints(300, 10) == []
    assert lessor.due_checkpoints(500, 10) == [Checkpoint(A, 3300)]


def test_checkpoints_are_bounded_and_skip_the_gone() -> None:
    """One proposal carries a bounded batch, without revoked and expired leases."""
    lessor = primary((A, 1000), (B, 1000), (C, 1000))
    lessor.revoked(A)
    assert lessor.due_checkpoints(300, 1) == [Checkpoint(B, 700)]
    assert lessor.due_checkpoints(300, 1) == [Checkpoint(C, 700)]
    assert lessor.due_checkpoints(5000, 10) == []


def test_a_checkpointed_lease_says_so_until_cleared() -> None:
    """Its renewal may be acknowledged only after a checkpoint of 0, or the next leader would expire it early."""
    lessor = primary((A, 3600))
    assert not lessor.checkpointed(A)
    assert not lessor.checkpointed(B)
    lessor.checkpoint(A, 3300)
    assert lessor.checkpointed(A)
    lessor.checkpoint(A, 0)
    assert not lessor.checkpointed(A)


def test_a_checkpoint_counts_for_the_next_primary_once_it_is_applied() -> None:
    """A proposal that was lost would otherwise end a lease that another leader has renewed since."""
    lessor = primary((A, 3600), (B, 3600))
    assert lessor.due_checkpoints(300, 10) == [Checkpoint(A, 3300), Checkpoint(B, 3300)]
    lessor.checkpoint(B, 3300)
    lessor.demote()
    lessor.promote(1000, 0)
    assert (lessor.remaining_s(A, 1000), lessor.remaining_s(B, 1000)) == (3600, 3300)
    assert not lessor.checkpointed(A)


def test_a_renewal_past_a_short_remainder_brings_checkpoints_back() -> None:
    """A lease that was promoted with a short remainder has no checkpoint due.

    Renewed to its whole TTL, it has one again.
    """
    lessor = Lessor(retry_s=7, in_flight_max=16, checkpoint_interval_s=300)
    lessor.granted(A, 3600, 0)
    lessor.checkpoint(A, 50)
    lessor.promote(now_s=0, extend_s=1)
    assert lessor.due_checkpoints(40, 10) == []
    lessor.checkpoint(A, 0)
    assert lessor.renew(A, 40) == 3600
    assert lessor.due_checkpoints(340, 10) == [Checkpoint(A, 3300)]


def test_heaps_stay_near_the_number_of_leases() -> None:
    """Granting and revoking leases forever must not fill the memory with old entries."""
    lessor = primary(checkpoint_interval_s=300)
    for number in range(1, 10_000):
        lessor.granted(LeaseId(number), 1_000_000, 0)
        lessor.revoked(LeaseId(number))
    lessor.granted(A, 5, 0)
    assert len(lessor._heap) <= 1010
    assert len(lessor._checkpoint_heap) <= 1010
    assert lessor.expired(5, 10) == [A]


def test_many_leases_are_promoted_in_steps_and_can_be_renewed_in_between() -> None:
    last = LeaseId(3 * STEP_LEASES_MAX)
    lessor = primary(*[(LeaseId(number), 10) for number in range(1, last + 1)], in_flight_max=last)
    lessor.demote()
    lessor.promote(now_s=100, extend_s=1)
    assert sum(expiry_s < inf for expiry_s in lessor.expiries().values()) == STEP_LEASES_MAX
    assert lessor.renew(last, 105) == 10
    lessor.revoked(LeaseId(last - 1))
    assert [lessor.inherit(), lessor.inherit()] == [True, False]
    assert (lessor.expired(110.9, last), lessor.remaining_s(last, 110)) == ([], 5)
    assert len(lessor.expired(200, last)) == last - 1
