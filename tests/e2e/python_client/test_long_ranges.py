"""Ranges and caches of many pages, whose requests end after windows, and caches with a backlog."""

import threading

import pytest

from actcd import Client
from actcd.client import Put
from tests.e2e.python_client.waiting import WAIT_S

pytestmark = pytest.mark.e2e

KEYS = [f"{group}/with/a/common/part/{number:02}" for group in "abx" for number in range(40)]


@pytest.mark.parametrize("namespace", ["", "inner/"])
def test_windows_return_each_key_of_the_range_at_one_revision(
    client, make_client, member, namespace, monkeypatch, caplog
):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.ranges.PAGE_KEYS", 2)
    client.txn(then=[Put(key, "") for key in ("y", *(namespace + key for key in KEYS))])
    inner = make_client(member.endpoint, namespace=namespace)
    expected = KEYS if namespace else [*KEYS, "y"]
    with inner.cache(prefix="") as cache:
        assert list(cache) == expected
    assert [item.key for item in inner.range("a", end=KEYS[100], limit=99)] == KEYS[:99]
    found = inner.range(prefix="")
    items = iter(found)
    first = next(items)
    inner.delete(prefix="b/")
    inner.put("c", "")
    assert [first.key, *(item.key for item in items)] == expected
    assert found.total == len(expected)
    assert not caplog.records


@pytest.mark.parametrize("namespace", ["", "inner/"])
def test_children_are_those_of_one_revision(client, make_client, member, namespace, monkeypatch):
    monkeypatch.setattr("actcd.client.level.PAGE_KEYS_MAX", 2)
    before = client.put(f"{namespace}k", "old")
    client.txn(then=[Put(namespace + key, "new") for key in ("k", *KEYS)])
    inner = make_client(member.endpoint, namespace=namespace)
    found = inner.children()
    children = iter(found)
    first = next(children)
    revision = inner.put("c/later", "") - 1
    inner.delete(prefix="b/")
    assert [(each.key, each.is_folder, each.item and each.item.text) for each in (first, *children)] == [
        ("a/", True, None),
        ("b/", True, None),
        ("k", False, "new"),
        ("x/", True, None),
    ]
    assert (found.revision, found.total) == (revision, len(KEYS) + 1)
    assert [each.item.value for each in inner.children(revision=before)] == [b"old"]
    assert [each.item.value for each in inner.children("k", keys_only=True, local=True)] == [b""]
    assert [each.key for each in inner.children("a", separator=b"part")] == ["a/with/a/common/part"]
    assert list(inner.children("none/")) == []


def test_a_callback_sees_the_cache_at_the_revision_of_its_change(member):
    """The first callback waits, so that the server sends the later changes together."""
    seen, may_go_on = [], threading.Event()

    def on_change(change):
        if getattr(change, "key", "") == "backlog/0":
            may_go_on.wait(WAIT_S)
        if may_go_on.is_set():
            seen.append(cache.revision == change.revision)

    with Client(member.endpoint) as client, client.cache(prefix="backlog/", on_change=on_change) as cache:
        revisions = [client.put(f"backlog/{number}", "") for number in range(4)]
        client._connections.streams.close()  # the watch resumes with one response
        may_go_on.set()
        cache.wait_for(client.put("backlog/last", ""), WAIT_S)
    assert seen[: len(revisions)] == [True] * len(revisions)
