"""A range concerns a guard exactly if it can contain a key below the guard's prefix."""

from itertools import product

from actcd.core.apply.guarded import overlaps


def keys(length_max):
    return [bytes(key) for length in range(1, length_max + 1) for key in product(b"\0a\xff", repeat=length)]


def test_overlaps_agrees_with_trying_every_key():
    every = keys(3)
    for key, end, prefix in product(keys(2), [b"", *keys(2)], [b"", *keys(2)]):
        inside = [each for each in every if key <= each and (end == b"\0" or each < end)] if end else [key]
        assert overlaps(key, end, prefix) == any(each.startswith(prefix) for each in inside), (key, end, prefix)
