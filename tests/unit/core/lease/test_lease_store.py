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
    book = LeaseStore()
    book.grant(ONE, 60)
    assert book.exists(ONE)
    assert not book.exists(TWO)
    assert book.ttl_s(ONE) == 60
    assert list(book.ids) == [ONE]
    assert len(book) == 1


@pytest.mark.parametrize("count", [0, 1, 5, 17, 30_000])
def test_copies_of_keys_do_not_see_later_changes(count):
    """Workers read them while entries are applied."""
    book, keys = LeaseStore([(ONE, 60), (TWO, 60)]), [b"%d" % number for number in range(count)]
    book.rebuild([(TWO, b"other"), *[(ONE, key) for key in keys]])
    book.rebuilt()
    copy, leased = book.copy_keys(ONE), book.all_keys()
    for key in keys:
        book.attach(ONE, key + b"+")
        book.detach(ONE, key)
    assert (len(copy), [key for part in copy.batches() for key in part]) == (count, sorted(keys))
    assert [copy.first_from(key) for key in keys] == keys
    assert sorted(leased) == [*sorted(keys), b"other"]
    assert len(book.copy_keys(LeaseId(3))) == 0


def test_grant_refuses_an_id_in_use() -> None:
    """A second grant must not take over the keys of the first."""
    book = LeaseStore()
    book.grant(ONE, 60)
    with pytest.raises(LeaseExists):
        book.grant(ONE, 5)
    assert book.ttl_s(ONE) == 60


def test_grant_refuses_a_ttl_above_the_limit() -> None:
    book = LeaseStore()
    with pytest.raises(LeaseTtlTooLarge):
        book.grant(ONE, TTL_S_MAX + 1)
    assert not book.exists(ONE)
    book.grant(ONE, TTL_S_MAX)
    assert book.exists(ONE)


def test_grant_refuses_no_lease() -> None:
    """In a key, id 0 means that there is no lease."""
    with pytest.raises(LeaseNotFound):
        LeaseStore().grant(LeaseId(0), 60)


def test_unknown_lease_is_refused_everywhere() -> None:
    book = LeaseStore()
    for call in (
        lambda: book.attach(ONE, b"k"),
        lambda: book.revoke(ONE),
        lambda: book.keys(ONE),
        lambda: book.ttl_s(ONE),
    ):
        with pytest.raises(LeaseNotFound):
            call()


@pytest.mark.parametrize("count", [0, 1, 2, 16, 17, 40])
def test_revoke_returns_the_keys_in_order(count: int) -> None:
    """They are deleted in one revision, sorted, however the store keeps them."""
    book = LeaseStore()
    book.grant(ONE, 60)
    keys = [b"%03d" % number for number in range(count)]
    for key in reversed(keys):
        book.attach(ONE, key)
        book.attach(ONE, key)
    assert book.keys(ONE) == keys
    assert book.revoke(ONE).to_list() == keys
    assert not book.exists(ONE)
    book.grant(ONE, 60)
    assert book.keys(ONE) == []


@pytest.mark.parametrize("count", [1, 2, 16, 40])
def test_detach_takes_one_key_away(count: int) -> None:
    """A key that was deleted or moved to another lease must survive the revoke of its old one."""
    book = LeaseStore()
    book.grant(ONE, 60)
    keys = [b"%03d" % number for number in range(count)]
    for key in keys:
        book.attach(ONE, key)
    book.detach(ONE, b"other")
    assert book.keys(ONE) == keys
    for position, key in enumerate(keys):
        book.detach(ONE, key)
        assert book.keys(ONE) == keys[position + 1 :]


def test_detach_of_an_unknown_lease_changes_nothing() -> None:
    """Deleting the keys of a revoked lease detaches them from a lease that no longer exists."""
    book = LeaseStore()
    book.detach(ONE, b"k")
    assert len(book) == 0


def test_book_without_leases_is_complete_at_once() -> None:
    """A store without leases must not be scanned at the start."""
    assert LeaseStore().complete


def test_a_complete_book_does_not_scan() -> None:
    """The caller may pass its scan without checking first."""
    walk = iter([(ONE, b"a")])
    LeaseStore().rebuild(walk)
    assert next(walk) == (ONE, b"a")


def test_book_with_leases_becomes_complete_by_a_rebuild() -> None:
    """After a restart, the attachments are rebuilt from the live keys, in any number of steps."""
    book = LeaseStore([(ONE, 60), (TWO, 60)])
    book.rebuild([(ONE, b"b"), (TWO, b"c")])
    book.rebuild([(ONE, b"a"), (LeaseId(9), b"stray")])
    before = book.complete
    book.rebuilt()
    assert (before, book.complete) == (False, True)
    assert book.keys(ONE) == [b"a", b"b"]
    assert book.revoke(TWO).to_list() == [b"c"]


def test_rebuild_does_not_restore_detached_keys() -> None:
    """The scan reads an old state. A key that has moved to another lease since then belongs only to the new one."""
    book = LeaseStore([(ONE, 60), (TWO, 60)])
    book.detach(ONE, b"moved")
    book.attach(TWO, b"moved")
    book.attach(ONE, b"returned")
    book.detach(ONE, b"returned")
    book.attach(ONE, b"returned")
    book.rebuild([(ONE, b"moved"), (ONE, b"returned"), (ONE, b"kept")])
    book.rebuilt()
    assert book.keys(ONE) == [b"kept", b"returned"]
    assert book.keys(TWO) == [b"moved"]


@pytest.mark.parametrize("key_count", [1, 3, 40])
@pytest.mark.parametrize(("lease_count", "is_searched"), [(2, True), (1024, True), (1025, False), (10_000, False)])
def test_a_range_with_a_leased_key_is_never_reported_as_free(key_count, lease_count, is_searched):
    book = LeaseStore()
    for number in range(1, lease_count + 1):
        book.grant(LeaseId(number), 60)
    for number in range(key_count):
        book.attach(lease_count, b"m%02d" % number)
    assert all(book.may_have_keys(*keys) for keys in [(b"m00", b""), (b"a", b"m01"), (b"m", b"\0")])
    free = [(b"m", b""), (b"a", b"m00"), (b"n", b"\0")]
    assert {book.may_have_keys(*keys) for keys in free} == {not is_searched}
