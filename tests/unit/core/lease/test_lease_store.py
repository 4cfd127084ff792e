"""LeaseStore: existing leases and their keys."""

from __future__ import annotations

import pytest

from actcd.core.errors import LeaseExists, LeaseNotFound, LeaseTtlTooLarge
from actcd.core.lease.lease_store import TTL_S_MAX, LeaseStore, minimum_ttl_s
from actcd.core.types import LeaseId

ONE, TWO = LeaseId(1), LeaseId(2)


@pytest.mark.parametrize(
    ("election_ticks", "tick_ms", "ttl_s"),
    [(10, 100, 2), (10, 10, 1), (50, 1000, 75), (11, 1000, 16), (20, 100, 3)],
)
def test_minimum_ttl_is_one_and_a_half_elections_rounded_up(election_ticks: int, tick_ms: int, ttl_s: int) -> None:
    """A lease must outlast an election, or each change of leader would expire it.

    Half ticks are dropped, as in etcd.
    """
    assert minimum_ttl_s(election_ticks=election_ticks, tick_ms=tick_ms) == ttl_s


def test_grant_makes_a_lease() -> None:
    store = LeaseStore()
    store.grant(ONE, 60)
    assert store.exists(ONE)
    assert not store.exists(TWO)
    assert store.ttl_s(ONE) == 60
    assert list(store.ids) == [ONE]
    assert len(store) == 1


@pytest.mark.parametrize("count", [0, 1, 5, 17, 30_000])
@pytest.mark.long
def test_copies_of_keys_do_not_see_later_changes(count):
    """Workers read them while entries are applied."""
    store, keys = LeaseStore([(ONE, 60), (TWO, 60)]), [b"%d" % number for number in range(count)]
    store.rebuild([(TWO, b"other"), *[(ONE, key) for key in keys]])
    store.rebuilt()
    copy, leased = store.copy_keys(ONE), store.all_keys()
    for key in keys:
        store.attach(ONE, key + b"+")
        store.detach(ONE, key)
    assert (len(copy), [key for part in copy.batches() for key in part]) == (count, sorted(keys))
    assert [copy.first_from(key) for key in keys] == keys
    assert sorted(leased) == [*sorted(keys), b"other"]
    assert len(store.copy_keys(LeaseId(3))) == 0


def test_grant_refuses_an_id_in_use() -> None:
    """A second grant must not take over the keys of the first."""
    store = LeaseStore()
    store.grant(ONE, 60)
    with pytest.raises(LeaseExists):
        store.grant(ONE, 5)
    assert store.ttl_s(ONE) == 60


def test_grant_refuses_a_ttl_above_the_limit() -> None:
    store = LeaseStore()
    with pytest.raises(LeaseTtlTooLarge):
        store.grant(ONE, TTL_S_MAX + 1)
    assert not store.exists(ONE)
    store.grant(ONE, TTL_S_MAX)
    assert store.exists(ONE)


def test_grant_refuses_no_lease() -> None:
    """In a key, id 0 means that there is no lease."""
    with pytest.raises(LeaseNotFound):
        LeaseStore().grant(LeaseId(0), 60)


def test_unknown_lease_is_refused_everywhere() -> None:
    store = LeaseStore()
    for call in (
        lambda: store.attach(ONE, b"k"),
        lambda: store.revoke(ONE),
        lambda: store.keys(ONE),
        lambda: store.ttl_s(ONE),
    ):
        with pytest.raises(LeaseNotFound):
            call()


@pytest.mark.parametrize("count", [0, 1, 2, 16, 17, 40])
def test_revoke_returns_the_keys_in_order(count: int) -> None:
    """They are deleted in one revision, sorted, however the store keeps them."""
    store = LeaseStore()
    store.grant(ONE, 60)
    keys = [b"%03d" % number for number in range(count)]
    for key in reversed(keys):
        store.attach(ONE, key)
        store.attach(ONE, key)
    assert store.keys(ONE) == keys
    assert store.revoke(ONE).to_list() == keys
    assert not store.exists(ONE)
    store.grant(ONE, 60)
    assert store.keys(ONE) == []


@pytest.mark.parametrize("count", [1, 2, 16, 40])
def test_detach_takes_one_key_away(count: int) -> None:
    """A key that was deleted or moved to another lease must survive the revoke of its old one."""
    store = LeaseStore()
    store.grant(ONE, 60)
    keys = [b"%03d" % number for number in range(count)]
    for key in keys:
        store.attach(ONE, key)
    store.detach(ONE, b"other")
    assert store.keys(ONE) == keys
    for position, key in enumerate(keys):
        store.detach(ONE, key)
        assert store.keys(ONE) == keys[position + 1 :]


def test_detach_of_an_unknown_lease_changes_nothing() -> None:
    """Deleting the keys of a revoked lease detaches them from a lease that no longer exists."""
    store = LeaseStore()
    store.detach(ONE, b"k")
    assert len(store) == 0


def test_store_without_leases_is_complete_at_once() -> None:
    """A store without leases must not be scanned at the start."""
    assert LeaseStore().complete


def test_a_complete_store_does_not_scan() -> None:
    """The caller may pass its scan without checking first."""
    walk = iter([(ONE, b"a")])
    LeaseStore().rebuild(walk)
    assert next(walk) == (ONE, b"a")


def test_store_with_leases_becomes_complete_by_a_rebuild() -> None:
    """After a restart, the attachments are rebuilt from the live keys, in any number of steps."""
    store = LeaseStore([(ONE, 60), (TWO, 60)])
    store.rebuild([(ONE, b"b"), (TWO, b"c")])
    store.rebuild([(ONE, b"a"), (LeaseId(9), b"stray")])
    before = store.complete
    store.rebuilt()
    assert (before, store.complete) == (False, True)
    assert store.keys(ONE) == [b"a", b"b"]
    assert store.revoke(TWO).to_list() == [b"c"]


def test_rebuild_does_not_restore_detached_keys() -> None:
    """The scan reads an old state. A key that has moved to another lease since then belongs only to the new one."""
    store = LeaseStore([(ONE, 60), (TWO, 60)])
    store.detach(ONE, b"moved")
    store.attach(TWO, b"moved")
    store.attach(ONE, b"returned")
    store.detach(ONE, b"returned")
    store.attach(ONE, b"returned")
    store.rebuild([(ONE, b"moved"), (ONE, b"returned"), (ONE, b"kept")])
    store.rebuilt()
    assert store.keys(ONE) == [b"kept", b"returned"]
    assert store.keys(TWO) == [b"moved"]
