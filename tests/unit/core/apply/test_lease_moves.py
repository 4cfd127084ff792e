"""The keys that leases had before an unfinished entry."""

import tracemalloc
from random import Random

import pytest

from actcd.core.apply.lease_moves import LeaseMoves
from actcd.core.lease.lease_store import LeaseStore


def leases_with(keys_by_lease):
    leases = LeaseStore()
    for lease, keys in keys_by_lease.items():
        leases.grant(lease, 10)
        for key in keys:
            leases.attach(lease, key)
    return leases


@pytest.mark.parametrize("seed", range(4))
def test_no_move_shows_before_the_end_of_its_entry(seed, monkeypatch):
    """Leases grow and shrink across the size at which they are copied, before and after the first step."""
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 20)
    random, names = Random(seed), [b"%02d" % number for number in range(40)]
    before = {lease: names[:count] for lease, count in {1: 0, 2: 1, 3: 16, 4: 17, -5: 40}.items()}
    leases = leases_with(before)
    moves = LeaseMoves(leases)
    for _ in range(150):
        lease, key = random.choice(list(before)), random.choice(names)
        (moves.detach if key in leases.keys(lease) else moves.attach)(lease, key)
        assert {lease: moves.keys_before(lease).to_list() for lease in before} == before
    moves.forget()
    assert all(moves.keys_before(lease).to_list() == leases.keys(lease) for lease in before)


@pytest.mark.parametrize("keys_count", [1, 16, 17, 2000])
def test_detaching_many_keys_takes_at_most_60_bytes_for_each(keys_count):
    """That is what a large deletion leaves of its 150 bytes for each key."""
    count = 2000 // keys_count
    tracemalloc.start()
    try:
        moves = LeaseMoves(leases_with({n + 1: [b"%d-%d" % (n, at) for at in range(keys_count)] for n in range(count)}))
        before_bytes = tracemalloc.get_traced_memory()[0]
        for number in range(count):
            for at in range(keys_count):
                moves.detach(number + 1, b"%d-%d" % (number, at))
        assert tracemalloc.get_traced_memory()[0] - before_bytes <= 60 * 2000
    finally:
        tracemalloc.stop()
