"""SortedKeys against a plain set."""

from random import Random

import pytest

from actcd.core.mvcc.index.key_block import KEYS_MAX, halves, pack, unpack
from actcd.core.mvcc.index.sorted_keys import SortedKeys
from tests.support.samples import sampled

SHAPES = {
    "short": lambda random: random.randbytes(2),
    "zeros and prefixes": lambda random: bytes(random.choices(b"\0\1\xff", k=random.randrange(9))),
    "paths": lambda random: b"/registry/%b/%d" % (random.choice([b"pods", b"leases"]), random.randrange(20_000)),
    "some very long": lambda random: random.randbytes(1) + bytes(random.choice([0, 1, 300, 4093, 4094, 4095, 70_000])),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_the_keys_are_those_of_a_sorted_set(shape):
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
        assert keys.first_from(start) == min((key for key in model if key >= start), default=None)
        if random.random() < 0.3:
            share, copied = random.choice([0.5, 0.98, 1]), keys.copy()
            removed = [key for key in inside if random.random() < share]
            for key in removed:
                keys.remove(key)
            assert copied.to_list() == sorted(model)
            model.difference_update(removed)
        assert len(keys) == len(model)
        assert keys.to_list() == sorted(model)


@pytest.mark.parametrize("shape", ["short", "zeros and prefixes", "paths"])
def test_halves_are_as_small_as_packed_blocks(shape):
    random = Random(1)
    keys = sorted({SHAPES[shape](random) for _ in range(3000)})
    for start in range(0, len(keys) - KEYS_MAX, 17):
        some = keys[start : start + random.randrange(2, KEYS_MAX + 1)]
        (block,) = pack(some)
        assert halves(block) == pack(some[: len(some) // 2]) + pack(some[len(some) // 2 :])
        assert [key for half in halves(block) for key in unpack(half)] == some


@pytest.mark.parametrize("order", sampled(["ascending", "descending", "random", "in steps"], "random", "in steps"))
def test_keys_in_many_block_lists_are_listed_and_removed(order):
    random, keys = Random(1), SortedKeys()
    model = sorted({b"/jobs/%d" % random.getrandbits(random.randrange(12, 40)) for _ in range(60_000)})
    if order == "in steps":
        for start in range(0, len(model), 997):
            keys.extend(model[start : start + 997])
    else:
        for key in {"ascending": model, "descending": model[::-1], "random": random.sample(model, len(model))}[order]:
            assert keys.add(key)
    assert len(keys.block_lists) > 3
    while model:
        assert keys.to_list() == model
        assert [keys.first_from(start) for start in [b"", *[key + b"\0" for key in model]]] == [*model, None]
        first = random.randrange(len(model))
        removed = model[first : first + 25_000]
        for key in removed:
            keys.remove(key)
        del model[first : first + 25_000]
        for key in removed[::50]:  # where block_lists and blocks were removed
            assert keys.add(key)
        for key in removed[::50]:
            keys.remove(key)
    assert (len(keys), len(keys.block_lists)) == (0, 1)


def test_the_empty_key_can_be_the_first_of_a_step():
    keys = SortedKeys()
    keys.extend([b"", b"a"])
    assert keys.to_list() == [b"", b"a"]
