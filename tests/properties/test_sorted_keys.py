"""SortedKeys against a plain set."""

import gc
from random import Random

from actcd.core.mvcc.sorted_keys import LIST_SIZE_MAX, SortedKeys


def test_ranges_are_those_of_a_sorted_set():
    random = Random(1)
    keys, model = SortedKeys(), {random.randbytes(2) for _ in range(2 * LIST_SIZE_MAX)}
    keys.extend(sorted(model))
    for _ in range(60):
        for key in [random.randbytes(2) for _ in range(400)]:
            assert keys.add(key) == (key not in model)
            model.add(key)
        start, stop = random.randbytes(1), random.randbytes(2)
        inside = sorted(key for key in model if start <= key < stop)
        assert keys.first(start, keys.count(start, stop)) == inside
        if random.random() < 0.3:
            for key in inside:
                keys.remove(key)
            model.difference_update(inside)
        assert len(keys) == keys.count(b"", None) == len(model)


def test_the_garbage_collector_does_not_visit_the_keys():
    keys = SortedKeys()
    keys.extend([b"a%05d" % number for number in range(3 * LIST_SIZE_MAX)])
    for number in range(3 * LIST_SIZE_MAX):
        keys.add(b"b%05d" % number)
    assert not any(map(gc.is_tracked, keys._lists))
