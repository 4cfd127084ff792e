"""The spans of revisions that have created or deleted keys."""

from random import Random

import pytest

from actcd.core.mvcc.index.churn import CHANGES_PER_SPAN, Churn


@pytest.mark.parametrize("seed", range(10))
def test_spans_contain_each_change_once_and_counts_are_close(seed):
    """A change that was undone twice would be back."""
    random, main, changes = Random(seed), 1000, []
    churn, forgotten, copies = Churn(main), main, []
    for _ in range(300):
        main += random.choice((1, 1, 1, 30, 100))
        for _ in range(random.choice((0, 1, 1, 50))):
            churn.add(main)
            changes.append(main)
        if random.random() < 0.02:
            churn.forget(forgotten := random.randint(forgotten, main))
        after, newest = sorted(random.randint(900, main) for _ in range(2))
        covered = [each for first, last in churn.spans(after, newest) for each in range(first, last + 1)]
        assert covered == sorted(set(covered))
        assert set(range(after + 1, newest + 1)) >= set(covered)
        assert set(covered) >= {each for each in [*range(1001), *changes] if after < each <= newest}
        count = sum(each > after for each in changes)
        assert churn.count_after(after) >= min(count, 1)
        if after >= forgotten:
            assert count <= churn.count_after(after) <= count + CHANGES_PER_SPAN + 50
        copies.append((churn.copy(), after, churn.count_after(after), churn.spans(after, main + 1000)))
    for copied, after, count, spans in copies:  # as pinned views have them
        assert (copied.count_after(after), copied.spans(after, main + 1000)) == (count, spans)
