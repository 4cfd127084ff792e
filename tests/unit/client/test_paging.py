"""The requests for the pages of a range."""

from random import Random

import pytest

from actcd.client import paging
from actcd.client.paging import pages_of
from actcd.proto.rpc_pb2 import RangeRequest
from tests.unit.client.growing_store import KEYS, GrowingStore


def asking(key=b"a", end=b"\0", **fields):
    return RangeRequest(key=key, range_end=end, **fields)


@pytest.mark.parametrize("limit", [1, 2, 5, 6])
def test_each_key_is_on_one_page(limit):
    pages = pages_of(asking(limit=limit), GrowingStore().read)
    assert [kv.key for page in pages for kv in page.kvs] == KEYS


def test_an_empty_range_has_one_page():
    assert len(list(pages_of(asking(b"z", limit=1), GrowingStore().read))) == 1


@pytest.mark.parametrize(
    ("revision", "keeps", "expected"),
    [(0, True, [0, 7, 7]), (-1, True, [-1, 7, 7]), (1, True, [1, 1, 1]), (0, False, [0, 0, 0])],
)
def test_later_pages_have_the_revision_of_the_first(revision, keeps, expected):
    store = GrowingStore()
    list(pages_of(asking(limit=2, revision=revision), store.read, keeps_revision=keeps))
    assert store.revisions == expected


def test_the_limit_may_change_between_pages():
    request, sizes = asking(limit=1), []
    for page in pages_of(request, GrowingStore().read):
        sizes.append(len(page.kvs))
        request.limit = 3
    assert sizes == [1, 3, 1]


@pytest.mark.parametrize("digits_count", [2, 512])
@pytest.mark.parametrize("seed", range(20))
def test_windows_lose_no_key_and_end_with_the_range(seed, digits_count, monkeypatch):
    """Few different bytes put keys on the ends of windows. Some keys are longer than their numbers."""
    monkeypatch.setattr(paging, "DIGITS_COUNT", digits_count)
    random = Random(seed)
    store = GrowingStore(bytes(random.choices(b"\0\1\2\4\xfe\xff", k=random.randint(1, 4))) for _ in range(400))
    end = random.choice([b"\0", random.choice(store.keys[-60:]), b"\xff\0"])
    expected = [key for key in store.keys if end == b"\0" or key < end]
    found = []
    for page in pages_of(asking(b"\0", end, limit=random.randint(1, 3)), store.read):
        assert page.count == len(expected) - len(found)
        assert page.kvs or not page.more
        found += [kv.key for kv in page.kvs]
    assert found == expected


SHAPES = {
    "numbers": lambda _, at: b"k/%08d" % at,
    "binary": lambda random, _: b"k/" + random.randbytes(8),
    "hexadecimal": lambda random, _: b"k/%032x" % random.getrandbits(128),
    "small groups": lambda random, _: b"k/team-%03d/app-%016x" % (random.randrange(400), random.getrandbits(64)),
    "large groups": lambda _, at: b"k/%02x/with/a/long/common/part/%06d" % (at // 50, at % 50),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_the_server_counts_each_key_a_few_times_and_no_page_exceeds_the_limit(shape):
    """Without windows, it would count each of these keys 250 times."""
    random = Random(1)
    store = GrowingStore(SHAPES[shape](random, at) for at in range(5000))
    sizes = [len(page.kvs) for page in pages_of(asking(b"k/", b"k0", limit=10), store.read)]
    assert (sum(sizes), max(sizes)) == (5000, 10)
    assert store.counted < 20 * 5000
    assert len(store.revisions) < 1.4 * 500
