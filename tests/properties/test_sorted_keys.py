"""SortedKeys against a plain set."""

from random import Random

import pytest

from actcd.core.mvcc.key_block import pack
from actcd.core.mvcc.sorted_keys import SortedKeys

SHAPES = {
    "short": lambda random: random.randbytes(2),
    "zeros and prefixes": lambda random: bytes(random.choices(b"\0\1\xff", k=random.randrange(9))),
    "paths": lambda random: b"/registry/%b/%d" % (random.choice([b"pods", b"leases"]), random.randrange(20_000)),
    "some very long": lambda random: random.randbytes(1) + bytes(random.choice([0, 1, 300, 4093, 4094, 4095, 70_000])),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_ranges_are_those_of_a_sorted_set(shape):
    random, make_key = Random(1), SHAPES[shape]
    keys, model = SortedKeys(), {make_key(random) for _ in range(500)}
    for part in (sorted(model)[:100], sorted(model)[100:]):
        keys.extend(part)
    for _ in range(40):
        for key in [make_key(random) for _ in range(200)]:
            assert (key in keys) == (key in model)
            assert keys.add(key) == (key not in model)
            model.add(key)
        start, stop = make_key(random), make_key(random)
        inside = sorted(key for key in model if start <= key < stop)
        assert keys.first(start, keys.count(start, stop)) == inside
        if random.random() < 0.3:
            for key in inside:
                keys.remove(key)
            model.difference_update(inside)
        assert len(keys) == keys.count(b"", None) == len(model)
        assert keys.first(b"", len(model) + 1) == sorted(model)


@pytest.mark.parametrize("shape", ["short", "zeros and prefixes", "paths"])
def test_halves_are_as_small_as_packed_blocks(shape):
    random = Random(1)
    keys = sorted({SHAPES[shape](random) for _ in range(3000)})
    for start in range(0, len(keys) - 200, 17):
        some = keys[start : start + random.randrange(2, 200)]
        halves = pack(some)[0].halves()
        packed = pack(some[: len(some) // 2]) + pack(some[len(some) // 2 :])
        assert [key for half in halves for key in half.unpack()] == some
        assert [half._slots for half in halves] == [block._slots for block in packed]
