"""Under "Live", the list and the value are current, also after a gap, and hidden tabs leave their connection."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import button, expect, extension, follow, new_tab, set_hidden, visiting
from tests.console.stores import store_in
from tests.e2e.client import connect
from tests.e2e.forked import run_command
from tests.e2e.seats import Seats

pytestmark = pytest.mark.console


@pytest.fixture
def store(tmp_path):
    with store_in(tmp_path) as started:
        started.put(b"a", b"first")
        started.put(b"a", b"old")
        started.put(b"deleted")
        yield started


@pytest.fixture
def page(browser, store):
    with visiting(browser, store.url("keys//a/")) as opened:
        expect_state(opened, "old", ["a", "deleted"])
        yield opened


def expect_state(page, value, keys):
    expect(page.locator(".value pre").first).to_have_text(value)
    expect(page.locator(".list li")).to_have_text(keys)
    expect(page.locator(".total")).to_contain_text(f"{len(keys)} key")


def change(store):
    """Return a later revision, so that a compaction removes all events of the listed keys."""
    store.put(b"a", b"new")
    store.client.kv.DeleteRange(pb.DeleteRangeRequest(key=b"deleted"))
    return store.put(b"a", b"new")


def test_the_page_is_read_again_when_following_begins(store, page):
    change(store)
    follow(page)
    expect_state(page, "new", ["a"])


def test_the_page_is_read_again_after_a_compacted_gap(store, page):
    follow(page)
    button(page, "Pause").click()
    store.wait_for_watchers(1)
    with page.expect_response("**/tail"):
        store.put(b"deleted")
    store.client.kv.Compact(pb.CompactionRequest(revision=change(store)))
    button(page, "Continue").click()
    expect(page.locator(".events")).to_contain_text("revisions 5 to 7 were compacted")
    expect_state(page, "new", ["a"])
    expect(page.locator(".outdated")).to_be_hidden()


@pytest.mark.parametrize(
    ("flags", "gap"), [([], "were compacted"), (["--bump-revision=0"], "the store went back to revision 2")]
)
def test_the_page_is_read_again_after_a_restore(browser, tmp_path, flags, gap):
    # Playwright's loop runs on this thread, and asking the seats needs one of its own.
    with closing(Seats(tmp_path, extension())) as seats, ThreadPoolExecutor() as other_thread:
        other_thread.submit(seats.found, "a").result()
        seat, backup = seats["a"], str(tmp_path / "backup.db")
        with connect(seat.endpoint) as client:
            client.kv.Put(pb.PutRequest(key=b"a", value=b"saved"))
            assert run_command(["snapshot", "save", backup, "--endpoints", seat.endpoint], {}).returncode == 0
            client.kv.Put(pb.PutRequest(key=b"a", value=b"later"))
            client.kv.Put(pb.PutRequest(key=b"lost"))
        with visiting(browser, f"http://{seat.endpoint}/console/#keys//a/") as page:
            follow(page)
            expect_state(page, "later", ["a", "lost"])
            restored = seat.command("restore", backup, "--yes", *flags)
            assert restored.returncode == 0, restored
            expect(page.locator(".events")).to_contain_text(gap)
            expect_state(page, "saved", ["a"])
            with connect(seat.endpoint) as client:
                client.kv.Put(pb.PutRequest(key=b"a", value=b"next"))
            expect(page.locator(".events li").first).to_contain_text("next")
            expect(page.locator(".outdated")).to_contain_text("The key was changed")


def test_a_quiet_prefix_that_is_followed_for_long_has_no_gap(browser, store):
    """The request ends at its time limit, and the next one begins after the changes of other keys."""
    with visiting(browser, store.url("keys/quiet%2f//")) as page:
        held = []
        page.route(
            "**/tail", lambda it: it.continue_() if it.request.post_data_json["revision"] == "0" else held.append(it)
        )
        follow(page)
        revision = change(store)
        while not held:
            page.wait_for_timeout(10)
        with page.expect_request("**/tail", timeout=60_000) as later:
            held[0].continue_()
        assert later.value.post_data_json["revision"] == str(revision + 1)


def test_a_change_that_overtakes_the_read_of_its_key_marks_the_value(store, page):
    follow(page)
    held = []
    page.route("**/KV/Range", lambda route: held.append((route, route.fetch())), times=1)
    page.locator(".list").get_by_role("link", name="deleted").click()
    while not held:
        page.wait_for_timeout(10)
    store.put(b"deleted", b"later")
    expect(page.locator(".events li")).to_have_count(1)
    ((route, response),) = held
    route.fulfill(response=response)
    expect(page.locator(".outdated")).to_contain_text("The key was changed at revision 5.")


def test_hidden_tabs_leave_their_connections_to_a_seventh(store, page):
    for _ in range(6):
        tab = new_tab(page.context, store.url("keys"))
        follow(tab)
        set_hidden(tab, is_hidden=True)
    sent = []
    tab.on("request", lambda request: sent.append(request.url.rpartition("/")[2]))
    follow(page)
    store.put(b"b")
    expect_state(page, "old", ["a", "b", "deleted"])
    expect(page.get_by_text("stopped responding")).to_have_count(0)
    expect(tab.locator(".events li")).to_have_count(0)
    assert "tail" not in sent


def test_a_hidden_tab_comes_back_with_the_missed_changes_and_its_open_history(store, page):
    follow(page)
    button(page, "History").click()
    for count, key in enumerate((b"b", b"c"), 1):
        store.wait_for_watchers(1)
        with page.expect_event("requestfailed"):
            set_hidden(page, is_hidden=True)
        store.put(key)
        store.wait_for_watchers(0)
        set_hidden(page, is_hidden=False)
        expect(page.locator(".events li")).to_have_count(count)
    expect_state(page, "old", ["a", "b", "c", "deleted"])
    expect(page.locator("ins")).to_have_text("+ old\n")


LONG_VALUES = {
    "japanese": ("日本語".encode() * 100, "· " + "日本語" * 40 + "…"),
    "emoji": (("a" + "🍵" * 200).encode(), "· a" + "🍵" * 99 + "…"),
    "mixed": (("a" * 119 + "🍵🍵").encode(), "a🍵…"),
    "not-cut": (b"a" * 399 + b"\xe6", "000000 61 61"),
}


@pytest.mark.parametrize("kind", LONG_VALUES)
def test_a_long_text_is_cut_between_characters(store, page, kind):
    value, shown = LONG_VALUES[kind]
    follow(page)
    store.put(b"long", value)
    expect(page.locator(".events li")).to_contain_text(shown)


def test_following_says_when_its_member_has_no_leader_and_goes_on(page, store):
    page.route("**/leader", lambda it: it.fulfill(json={"known": False}))
    follow(page)
    expect(page.get_by_role("alert")).to_contain_text("There is no leader")
    page.unroute("**/leader")
    expect(page.get_by_role("alert")).to_have_count(0)
    store.put(b"a", b"next")
    expect(page.locator(".events li").first).to_contain_text("next")
