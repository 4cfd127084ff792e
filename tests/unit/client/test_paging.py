"""The requests for the pages of a range."""

import pytest

from actcd.client.paging import pages_of
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse

KEYS = [b"a", b"a\0", b"b", b"c", b"d"]


class GrowingStore:
    """Has a new revision after each read, and records the requested ones."""

    def __init__(self):
        self.revisions = []

    def read(self, request):
        self.revisions.append(request.revision)
        keys = [key for key in KEYS if key >= request.key]
        kvs = [KeyValue(key=key) for key in keys[: request.limit]]
        return RangeResponse(header={"revision": 6 + len(self.revisions)}, kvs=kvs, more=len(keys) > len(kvs))


@pytest.mark.parametrize("limit", [1, 2, 5, 6])
def test_each_key_is_on_one_page(limit):
    pages = pages_of(RangeRequest(key=b"a", limit=limit), GrowingStore().read)
    assert [kv.key for page in pages for kv in page.kvs] == KEYS


def test_an_empty_range_has_one_page():
    assert len(list(pages_of(RangeRequest(key=b"z", limit=1), GrowingStore().read))) == 1


@pytest.mark.parametrize(
    ("revision", "keeps", "expected"),
    [(0, True, [0, 7, 7]), (-1, True, [-1, 7, 7]), (1, True, [1, 1, 1]), (0, False, [0, 0, 0])],
)
def test_later_pages_have_the_revision_of_the_first(revision, keeps, expected):
    store = GrowingStore()
    list(pages_of(RangeRequest(key=b"a", limit=2, revision=revision), store.read, keeps_revision=keeps))
    assert store.revisions == expected


def test_the_limit_may_change_between_pages():
    request, sizes = RangeRequest(key=b"a", limit=1), []
    for page in pages_of(request, GrowingStore().read):
        sizes.append(len(page.kvs))
        request.limit = 3
    assert sizes == [1, 3, 1]
