"""actcd.Client and actcd.AsyncClient: what programs do with them, at actcd and at the real etcd."""

import gc
import threading
from collections.abc import Callable
from typing import Any

import anyio
import pytest

from actcd.client import (
    AsyncClient,
    Client,
    Compacted,
    Conflict,
    Delete,
    Event,
    FutureRevision,
    Get,
    Item,
    Key,
    LeaseNotFound,
    Put,
    Reload,
    RequestTooLarge,
    Txn,
)
from tests.e2e.harness import Server, wait_for

pytestmark = pytest.mark.e2e


def test_get_returns_the_value_and_its_revisions(client: Any) -> None:
    """Put returns the revision that get then shows."""
    first = client.put("color", "red")
    second = client.put("color", "blue")
    assert second == first + 1
    assert client.get("color") == Item("color", b"blue", second, first, 2, 0)
    assert client.get("color").text == "blue"
    assert client.get("color", revision=first).text == "red"
    assert client.get("color", local=True).text == "blue"
    assert client.get("colour") is None
    assert client.revision() == second


def test_any_bytes_may_be_a_key(client: Any) -> None:
    """A key that is not UTF-8 can be passed back to the client."""
    client.put(b"\xff\x00", b"\x00\xff")
    [item] = client.range(prefix="")
    assert item.value == b"\x00\xff"
    assert client.get(item.key) == item
    assert client.delete(item.key) == 1


def test_a_range_shows_one_revision(client: Any) -> None:
    """All pages have the revision of the first one, even after a deletion."""
    for start in range(0, 2100, 100):
        client.txn(then=[Put(f"many/{number:04}", number) for number in range(start, start + 100)])
    items = iter(client.range(prefix="many/"))
    first = next(items)
    client.delete(prefix="many/")
    assert [first.key, *(item.key for item in items)] == [f"many/{number:04}" for number in range(2100)]
    assert list(client.range(prefix="many/")) == []


def test_ranges_by_prefix_and_interval(client: Any) -> None:
    """Prefixes, intervals, keys without values, and counts."""
    client.txn(then=[Put(key, "v") for key in "abc"])
    assert [item.key for item in client.range("a", end="c")] == ["a", "b"]
    assert [item.value for item in client.range(prefix="", keys_only=True)] == [b"", b"", b""]
    assert client.count(prefix="") == 3
    assert client.count("a") == 1
    assert client.delete("a", end="c") == 2
    assert client.count(prefix="") == 1


def test_create_does_not_overwrite_a_key(client: Any) -> None:
    """create() returns None for an existing key."""
    assert client.create("leader", "ann") == client.revision()
    assert client.create("leader", "bob") is None
    assert client.get("leader").text == "ann"


def test_transactions_compare_and_return_results(client: Any) -> None:
    """All kinds of conditions, and the results of all kinds of operations."""
    revision = client.put("a", "1")
    done = client.txn(
        when=[
            Key("a").value == "1",
            Key("a").version == 1,
            Key("a").mod_revision == revision,
            Key("a").create_revision < revision + 1,
            Key("a").lease == 0,
            Key("b").is_missing,
            Key(prefix="a").exists,
        ],
        then=[Put("b", "2"), Get("b"), Get(prefix="a"), Txn(then=[Delete("a")]), Get("a")],
    )
    assert done
    assert done.revision == revision + 1
    _, b, below_a, inner, a = done.results
    assert (b.text, [item.text for item in below_a], inner.results, a) == ("2", ["1"], [1], None)
    other = client.txn(when=[Key("b").value != "2"], otherwise=[Get("b")])
    assert not other
    assert other.results[0].text == "2"


def test_concurrent_updates_are_not_lost(client: Any, make_client: Callable[..., Any], member: Server) -> None:
    """Concurrent updates of a counter are all applied."""

    def count() -> None:
        mine = make_client(member.endpoint)
        for _ in range(20):
            mine.update("counter", lambda old: int(old or 0) + 1)

    threads = [threading.Thread(target=count) for _ in range(4)]
    for each in threads:
        each.start()
    for each in threads:
        each.join()
    assert client.get("counter").text == "80"


def test_an_update_with_endless_conflicts_fails(client: Any, member: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Endless conflicts raise Conflict instead of blocking the program."""
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.keys.CONFLICTS_MAX", 3)
    with Client(member.endpoint) as other, pytest.raises(Conflict, match="update a: others have changed it 3 times"):
        client.update("a", lambda _: other.put("a", "theirs"))


def test_a_watch_sees_each_change_in_its_order(client: Any) -> None:
    """Puts, deletions, previous values, and transactions at one revision."""
    with client.watch(prefix="w/", previous=True) as watch:
        client.put("w/a", "1")
        client.put("other", "1")
        client.txn(then=[Put("w/a", "2"), Put("w/c", "3")])
        client.delete("w/a")
        events = iter(watch)
        first, second, third, last = (next(events) for _ in range(4))
        assert (first.key, first.text, first.is_create, first.previous) == ("w/a", "1", True, None)
        assert (second.key, second.text, second.is_create, second.previous.text) == ("w/a", "2", False, "1")
        assert (third.key, third.revision) == ("w/c", second.revision)
        assert (last.key, last.is_delete, last.value, last.previous.text) == ("w/a", True, b"", "2")
        assert watch.next(timeout=0.05) is None
        assert watch.revision >= last.revision
    assert list(watch) == []


def test_a_watch_can_be_polled(client):
    """next(timeout=0) returns an event that has arrived."""
    with client.watch("a") as watch:
        assert watch.next(timeout=0) is None
        client.put("a", "b")
        events = []
        wait_for(lambda: events.append(watch.next(timeout=0)) or events[-1], 10, "the event")
        assert events[-1].text == "b"


def test_a_watch_starts_at_an_old_revision(client: Any) -> None:
    """A watch can start at an old revision, group events by revision, and filter them."""
    revision = client.txn(then=[Put("a", "1"), Put("b", "1")]).revision
    client.delete("a")
    with client.watch(prefix="", start_revision=revision) as watch:
        together = iter(watch.revisions())
        assert [event.key for event in next(together)] == ["a", "b"]
        assert [event.is_delete for event in next(together)] == [True]
    with client.watch("a", start_revision=revision, only="delete") as watch:
        assert next(iter(watch)).is_delete
    with client.watch("a", start_revision=revision, only="put") as watch:
        assert next(iter(watch)).is_create


def test_a_watch_of_compacted_revisions_fails_or_reloads(client: Any) -> None:
    """The watch raises Compacted, or yields a Reload and continues."""
    first = client.put("a", "1")
    client.put("b", "1")
    last = client.delete("a") and client.revision()
    client.compact(last)
    with pytest.raises(Compacted, match=r"watch all keys: changes from revision") as raised:
        next(iter(client.watch(prefix="", start_revision=first)))
    assert raised.value.compact_revision == last
    with client.watch(prefix="", start_revision=first, on_compaction="reload") as watch:
        events = iter(watch)
        reload = next(events)
        assert isinstance(reload, Reload)
        assert ([item.key for item in reload.items], reload.revision) == (["b"], last)
        client.put("c", "1")
        event = next(events)
        assert isinstance(event, Event)
        assert event.key == "c"
    with pytest.raises(Compacted, match="get a at "):
        client.get("a", revision=first)


def test_a_watch_can_be_closed_from_another_thread(client: Any) -> None:
    """close() ends the iteration of another thread."""
    watch = client.watch(prefix="a")
    watch = watch.__enter__()
    seen: list[Event] = []
    reader = threading.Thread(target=lambda: seen.extend(watch))
    reader.start()
    client.put("a", "1")
    wait_for(lambda: seen, 30, "the event")
    watch.close()
    reader.join(10)
    assert not reader.is_alive()
    assert [event.text for event in seen] == ["1"]


def test_a_slow_reader_does_not_block_other_calls(client: Any) -> None:
    """The client buffers a limited amount, the server keeps the rest, and other calls proceed."""
    value = b"x" * 1_000_000
    with client.watch("big") as watch:
        for _ in range(30):
            client.put("big", value)
        assert client.get("big").version == 30
        events = iter(watch)
        assert [len(next(events).value) for _ in range(30)] == [1_000_000] * 30


def test_the_end_of_the_block_revokes_a_lease(client: Any) -> None:
    """Its keys end with it."""
    with client.lease(ttl=5) as lease:
        client.put("service", "here", lease=lease)
        assert client.get("service").lease == lease.id
        assert not lease.lost
        assert 0 < lease.remaining <= 5
    assert lease.lost
    assert client.get("service") is None
    with pytest.raises(LeaseNotFound, match="put service at "):
        client.put("service", "here", lease=lease)


def test_a_lease_is_renewed(client: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only the server's response to a renewal moves the end of a lease."""
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    with client.lease(ttl=60) as lease:
        client.put("service", "here", lease=lease)
        for _ in range(3):
            ends_s = lease.clock.ends_s
            wait_for(lambda ends_s=ends_s: lease.clock.ends_s > ends_s, 30, "the lease is renewed")
        assert client.get("service").lease == lease.id
        assert not lease.lost


def test_errors_name_the_key_and_the_endpoint(client: Any, member: Server) -> None:
    """Each cause has its own class."""
    with pytest.raises(
        FutureRevision, match=f"get a at {member.endpoint}: mvcc: required revision is a future revision"
    ):
        client.get("a", revision=10_000_000)
    with pytest.raises(RequestTooLarge, match=f"put a at {member.endpoint}: "):
        client.put("a", b"x" * 2_000_000)


def test_invalid_arguments_are_rejected_before_a_request(client: Any) -> None:
    """An omitted argument must not select all keys."""
    for call in (client.delete, client.count, client.watch):
        with pytest.raises(TypeError, match="either a key or a prefix"):
            call()
    with pytest.raises(ValueError, match="the key is empty"):
        client.delete("")
    with pytest.raises(ValueError, match="only must be"):
        client.watch("a", only="puts")
    with pytest.raises(ValueError, match="on_compaction must be"):
        client.watch("a", on_compaction="restart")
    with pytest.raises(ValueError, match="at least 1"):
        client.semaphore("a", 0)
    with pytest.raises(TypeError, match="not float"):
        client.put("a", 1.5)


def test_a_dropped_watch_ends(client):
    """After a `break`, the server stops sending events."""
    client.put("a", 0)
    for event in client.watch("a", start_revision=client.get("a").mod_revision):
        assert event.text == "0"
        break
    gc.collect()
    with client.watch("a") as other:
        client.put("a", 1)
        assert next(iter(other)).text == "1"
        client.put("a", 2)
        assert next(iter(other)).text == "2"
        assert len(getattr(other, "_wrapped", other)._subscription.router._watchers) == 1


def test_anyio_scopes_end_waits(member: Server) -> None:
    """The end of a scope cancels a waiting watch and lock.  The client and the watch remain usable."""

    async def main() -> None:
        async with AsyncClient(member.endpoint) as client, client.watch("anyio") as watch:
            with anyio.move_on_after(0.05) as scope:
                await anext(watch)
            assert scope.cancelled_caught
            async with anyio.create_task_group() as group:
                group.start_soon(client.put, "anyio", 1)
                with anyio.fail_after(30):
                    assert (await anext(watch)).text == "1"
            async with client.lock("anyio-lock"):
                with pytest.raises(TimeoutError), anyio.fail_after(0.05):
                    await client.lock("anyio-lock").acquire()
            assert await client.lock("anyio-lock").acquire(timeout=30)

    anyio.run(main, backend="asyncio")
