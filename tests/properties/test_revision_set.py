"""RevisionSet against a plain set."""

from random import Random

import pytest

from actcd.core.mvcc.upkeep.revision_set import RevisionSet


@pytest.mark.parametrize("first", [0, 250, 10**10, (1 << 63) - 600])
def test_a_set_has_only_the_revisions_that_were_added(first):
    random, revisions = Random(1), RevisionSet()
    subs = [0, 1, 7, 8, 9, 256, (1 << 31) - 1]
    candidates = [(main, sub) for main in range(first, first + 600) for sub in subs]
    added = set(random.sample(candidates, 1000))
    for revision in added:
        revisions.add(*revision)
    assert {each for each in candidates if revisions.has(*each)} == added
