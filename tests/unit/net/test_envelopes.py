"""The bodies of responses pass through grpcio whole, in few envelopes of a bounded size."""

from random import Random

import pytest

from actcd.net.grpcio.envelopes import ENVELOPE_BYTES, ENVELOPES_MAX, Envelopes


def rest_of(unsent):
    taken = []
    while unsent.size_bytes:
        taken.append(unsent.take())
    return taken


@pytest.mark.parametrize("seed", range(10))
def test_the_envelopes_contain_each_message_with_its_prefix_whenever_they_are_taken(seed):
    random = Random(seed)
    unsent = Envelopes()
    body = []
    taken = []
    for _ in range(40):
        sizes = random.choices((0, 1, 300, ENVELOPE_BYTES - 5, ENVELOPE_BYTES + 1), k=random.randrange(4))
        pieces = [random.randbytes(size) for size in sizes]
        unsent.add(pieces, sum(sizes))
        body += [sum(sizes).to_bytes(5), *pieces]
        if random.random() < 0.5:
            taken.append(unsent.take())
    assert b"".join(taken + rest_of(unsent)) == b"".join(body)


@pytest.mark.parametrize(
    ("size_bytes", "count"), [(0, 1), (3 * ENVELOPE_BYTES, 4), (100 * ENVELOPE_BYTES, ENVELOPES_MAX)]
)
def test_a_large_message_gets_larger_envelopes_instead_of_more(size_bytes, count):
    unsent = Envelopes()
    unsent.add([bytes(size_bytes)], size_bytes)
    assert len(rest_of(unsent)) == count
