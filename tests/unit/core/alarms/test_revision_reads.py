"""Conclusions from a peer's revision that was read between two reads of this member's."""

import pytest

from actcd.core.alarms.revisions import RevisionReads

READS = {
    "equal": ((5, 5, 5, True), False, False),
    "ahead": ((5, 6, 5, True), True, False),
    "behind": ((5, 4, 5, True), True, False),
    "before a write": ((5, 5, 6, True), False, True),
    "after a write": ((5, 6, 6, True), False, True),
    "an etcd that is ahead": ((5, 6, 5, False), True, False),
    "an etcd that lags": ((5, 4, 5, False), False, False),
    "an etcd that lags since the restore": ((5, 4, 5, False, 4), False, False),
    "an etcd that was restored to less": ((5, 3, 5, False, 4), True, False),
    "an etcd that was restored to the least": ((5, 2, 5, False, 4), True, False),
    "an etcd that joins, and is still empty": ((5, 1, 5, False, 4), False, False),
    "an etcd during a write": ((5, 6, 6, False), False, False),
}


@pytest.mark.parametrize(("reads", "differ", "needs_hashes"), READS.values(), ids=READS)
def test_revisions_differ_only_outside_the_two_reads_and_writes_between_them_call_for_hashes(
    reads, differ, needs_hashes
):
    found = RevisionReads(*reads)
    assert (found.differ, found.needs_hashes) == (differ, needs_hashes)
