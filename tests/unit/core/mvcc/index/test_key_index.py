"""The caches of the key index."""

from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.index.past_keys import IDLE_AGES_MAX


def test_records_without_values_are_kept_only_while_they_are_used():
    """Kubernetes lists all keys once at its start, which must not take memory for ever."""
    index = KeyIndex()
    index.records()[b"a"] = b"record"
    for _ in range(2 * IDLE_AGES_MAX):
        index.age()
        assert index.records() == {b"a": b"record"}
    for _ in range(IDLE_AGES_MAX):
        index.age()
    assert not index.records()
