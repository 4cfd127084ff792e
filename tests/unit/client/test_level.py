"""The children of a prefix, and the requests that find them."""

from random import Random

import pytest

from actcd.client import level
from actcd.client.items import interval
from actcd.client.level import Level
from actcd.proto.rpc_pb2 import RangeRequest
from tests.unit.client.growing_store import GrowingStore


def listed(store, prefix, separator=b"/"):
    """Return each child's name and whether it is a folder, and the size of each page."""
    start, end = interval(None, prefix)
    request = RangeRequest(key=start, range_end=end)
    reader, children, sizes = Level(request, prefix, separator), [], []
    while reader.has_next:
        page = store.read(request)
        sizes.append(len(page.kvs))
        children += [(name, kv is None) for name, kv in reader.children(page)]
    return children, sizes


@pytest.mark.parametrize(
    ("keys", "prefix", "separator", "children"),
    [
        ("a a/1 a/2 a0 b/1", "", "/", "a +a/ a0 +b/"),
        ("a/ a//1 a/b/ a/b/1", "a/", "/", "a/ +a// +a/b/"),
        ("a a/1 ab ab/1 b", "a", "/", "a +a/ ab +ab/"),
        ("a:1 a::1 a:::1 a::2", "", "::", "a:1 +a::"),
        ("a::1 a:::1", "a:", "::", "a::1 +a:::"),
        ("b", "a", "/", ""),
    ],
)
def test_a_folder_ends_with_the_first_separator_after_the_prefix(keys, prefix, separator, children):
    found, _ = listed(GrowingStore(keys.encode().split()), prefix.encode(), separator.encode())
    assert " ".join("+" * is_folder + name.decode() for name, is_folder in found) == children


def test_an_empty_separator_is_refused():
    with pytest.raises(ValueError, match="separator is empty"):
        Level(RangeRequest(), b"", b"")


@pytest.mark.parametrize("separator", [b"\0", b"\2", b"\xff", b"\xff\xff"])
@pytest.mark.parametrize("seed", range(15))
def test_small_pages_have_each_child_once(seed, separator, monkeypatch):
    """Few different bytes put folders on the ends of pages, of windows, and of all keys."""
    random = Random(seed)
    monkeypatch.setattr(level, "FIRST_PAGE_KEYS", 1)
    monkeypatch.setattr(level, "PAGE_KEYS_MAX", random.randint(1, 3))
    keys = [bytes(random.choices(b"\0\1\2\3\xfe\xff", k=random.randint(1, 5))) for _ in range(600)]
    for prefix in (b"", b"\1", b"\xff"):
        store = GrowingStore(keys)
        parts = [key.removeprefix(prefix).partition(separator) for key in keys if key.startswith(prefix)]
        expected = sorted({(prefix + name + found, bool(found)) for name, found, _ in parts})
        assert listed(store, prefix, separator)[0] == expected
        assert set(store.revisions[1:]) <= {7}


def folders(count, size, value=b""):
    names = [b"k/%x" % Random(at).getrandbits(64) for at in range(count)]
    return GrowingStore((b"%b/%d" % (name, at) for name in names for at in range(size)), value)


def test_large_folders_are_skipped_and_each_key_is_counted_a_few_times():
    """Without windows, the server would count each key 50 times."""
    store = folders(100, 500)
    children, sizes = listed(store, b"k/")
    assert len(children) == 100
    assert len(sizes) < 170
    assert max(sizes) == level.KEYS_PER_CHILD
    assert store.counted < 15 * len(store.keys)


@pytest.mark.parametrize("size", [1, 10, 60, 100])
def test_small_folders_are_read_through_in_full_pages(size):
    _, sizes = listed(folders(12_000 // size, size), b"k/")
    assert len(sizes) < 25
    assert max(sizes) == level.PAGE_KEYS_MAX


def test_few_large_values_are_read_for_each_folder():
    _, sizes = listed(folders(5, 40, bytes(100_000)), b"k/")
    assert max(sizes[1:]) == 2
