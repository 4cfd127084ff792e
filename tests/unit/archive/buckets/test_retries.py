"""Which failures a reader waits for, and for how long."""

import pytest

from actcd.archive.buckets.retries import Retries
from actcd.archive.errors import Busy, ColdObject, Denied, Disconnected, NoSuchObject


@pytest.mark.parametrize(
    ("error", "has_succeeded", "waited_s"),
    [
        (Busy, False, 30),
        (Disconnected, True, 30),
        (Disconnected, False, 0),
        (Denied, True, 0),
        (NoSuchObject, True, 0),
        (ColdObject, True, 0),
    ],
)
def test_only_a_bucket_that_may_recover_is_waited_for(error, has_succeeded, waited_s):
    def fail():
        raise error("it fails")

    pauses, notes = [], []
    retries = Retries(30, notes.append, lambda: sum(pauses), pauses.append)
    if has_succeeded:
        retries.run(lambda: None)
    with pytest.raises(error):
        retries.run(fail)
    assert sum(pauses) == waited_s
    assert all(pause_s <= 2 for pause_s in pauses)
    assert notes == (["waiting up to 30 s, because it fails"] if waited_s else [])
