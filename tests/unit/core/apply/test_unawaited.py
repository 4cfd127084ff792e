"""Responses have keys only where a client may wait, and the effects of an entry are the same everywhere."""

import pytest

from actcd.core.request_id import RequestIds
from tests.support.entries import MEMBER, Log, contents, make_applier

ALL = {"key": b"a", "range_end": b"z"}
PUT = {"request_put": {"key": b"z", "value": b"new"}}
REQUESTS = {
    "ranges": {"txn": {"success": [PUT, *[{"request_range": ALL}] * 5]}},
    "get": {"txn": {"success": [PUT, {"request_range": {"key": b"a"}}]}},
    "nested": {"txn": {"success": [PUT, {"request_txn": {"success": [{"request_range": ALL}]}}]}},
    "put": {"txn": {"success": [{"request_put": {"key": b"a", "prev_kv": True, "ignore_value": True}}]}},
    "deletion in a transaction": {"txn": {"success": [{"request_delete_range": {**ALL, "prev_kv": True}}]}},
    "deletion": {"delete_range": {**ALL, "prev_kv": True}},
}


def applied(request, *, asked=MEMBER, replayed_until=(0, 0), term=1):
    applier, log = make_applier(), Log()
    log.ids, applier.replayed_until = RequestIds(asked, 2, 1), replayed_until
    applier.apply([log.put(b"a", b"large"), log.put(b"b", b"large"), log.request(term, **request)[0]], term)
    applier.store.flush()
    return applier.take_effects().outcomes[-1][1], contents(applier.store.backend)


@pytest.mark.parametrize("where", [{"asked": MEMBER + 1}, {"replayed_until": (1, 3)}], ids=["elsewhere", "replay"])
@pytest.mark.parametrize("name", REQUESTS)
def test_keys_are_left_out_without_a_client(name, where):
    full, expected = applied(REQUESTS[name])
    response, stored = applied(REQUESTS[name], **where)
    assert b"large" in full
    assert b"large" not in response
    assert stored == expected


def test_an_entry_that_replaces_the_end_of_the_old_log_has_a_client():
    assert b"large" in applied(REQUESTS["ranges"], replayed_until=(1, 10), term=2)[0]


def test_an_invalid_range_prevents_the_put_also_without_a_client():
    request = {"txn": {"success": [PUT, {"request_range": {**ALL, "revision": 99}}]}}
    error, stored = applied(request, asked=MEMBER + 1)
    assert "future revision" in error.text
    assert stored == applied(request)[1]
