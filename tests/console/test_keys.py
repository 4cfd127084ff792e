"""The page Keys in Chromium: the current state, histories, searches, and the deletion of a prefix."""

import json

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import PHONE, button, expect, expect_no_overflow, follow, visiting
from tests.console.stores import store_in

pytestmark = pytest.mark.console


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with store_in(tmp_path_factory.mktemp("keys")) as started:
        yield started


def test_after_a_conflict_the_page_shows_the_current_state(browser, store):
    store.put(b"edit/a", b"first")
    with visiting(browser, store.url("keys/edit%2f/edit%2fa/")) as page:
        expect(page.locator(".total")).to_have_text("1 key")
        button(page, "Edit").click()
        page.get_by_label("Value").fill("mine")
        store.put(b"edit/a", b"second")
        store.put(b"edit/b")
        button(page, "Put").click()
        expect(page.get_by_role("alert")).to_contain_text("Nothing was changed.")
        expect(page.locator(".value pre")).to_have_text("second")
        expect(page.get_by_label("Value")).to_have_value("mine")
        button(page, "Cancel").click()
        expect(page.locator(".list li")).to_have_text(["a", "b"])
        expect(page.locator(".total")).to_have_text("2 keys")
        button(page, "Edit").click()
        page.get_by_label("Value").fill("third")
        button(page, "Put").click()
        expect(page.locator(".value pre")).to_have_text("third")
        expect(page.locator("#outcomes")).to_contain_text("Edit edit/a: Done.")


def test_a_link_to_the_current_address_shows_its_current_state(browser, store):
    store.put(b"again/a", b"first")
    with visiting(browser, store.url("keys/again%2f/again%2fa/")) as page:
        expect(page.locator(".value pre")).to_have_text("first")
        expect(page.locator(".list li")).to_have_text(["a"])
        store.put(b"again/a", b"second")
        store.put(b"again/b")
        page.locator(".list [aria-current]").click()
        expect(page.locator(".value pre")).to_have_text("second")
        expect(page.locator(".list li")).to_have_text(["a", "b"])
        store.put(b"again/c")
        page.get_by_role("link", name="b", exact=True).click()
        expect(page.locator(".list li")).to_have_text(["a", "b", "c"])
        page.goto(store.url("space/again%2f"))
        expect(page.get_by_text("3 keys")).to_be_visible()
        store.put(b"again/d")
        page.get_by_role("heading").get_by_role("link", name="again/").click()
        expect(page.get_by_text("4 keys")).to_be_visible()


def test_following_keeps_the_open_value_and_updates_the_list(browser, store):
    store.put(b"follow/a", b"first")
    with visiting(browser, store.url("keys/follow%2f/follow%2fa/")) as page:
        expect(page.locator(".value pre")).to_have_text("first")
        button(page, "Follow live").click()
        expect(page.get_by_role("status")).to_contain_text("newest first")
        store.put(b"follow/b")
        expect(page.locator(".list li")).to_have_text(["a", "b"])
        expect(page.locator(".total")).to_have_text("2 keys")
        expect(page.locator(".outdated")).to_be_hidden()
        store.put(b"follow/a", b"second")
        expect(page.locator(".outdated")).to_contain_text("The key was changed")
        expect(page.locator(".value pre")).to_have_text("first")
        button(page, "Show its current state").click()
        expect(page.locator(".value pre")).to_have_text("second")
        page.locator(".events").get_by_role("link", name="follow/b").click()
        expect(page.locator(".value h2")).to_have_text("follow/b")
        expect(page.locator(".events li")).to_have_count(2)
        button(page, "Stop following").click()
        expect(button(page, "Follow live")).to_be_enabled()
        expect(page.locator(".live")).to_be_hidden()


def kubernetes(managed):
    """Return an object whose only field is managedFields, which the console does not show."""
    return b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x06\x0a\x04\x8a\x01\x01" + managed


CHANGES = {
    "formatting": (b'{"a":1}', b'{"a": 1}', '+ {"a": 1}'),
    "trailing-space": (b"a", b"a ", "+ a\\x20"),
    "line-ending": (b"a\nb", b"a\r\nb", "+ a\\x0d"),
    "far-byte": (bytes(100_000), bytes(99_999) + b"\x07", "00 00 07"),
    "far-character": (b"x" * 50_000 + b"old" + b"y" * 50_000, b"x" * 50_000 + b"new" + b"y" * 50_000, "xnewy"),
    "far-emoji": (
        *(("🍵" * 99 + word + "🍵" * 99).encode() for word in ("-a-", "-b-")),
        f"…{'🍵' * 79}-b-{'🍵' * 79}…",
    ),
    "far-in-json": (json.dumps([*range(5000), 1]).encode(), json.dumps([*range(5000), 2]).encode(), "+   2"),
    "hidden-field": (kubernetes(b"a"), kubernetes(b"b"), "01 62"),
    "broken-object": (b"k8s\0\x12\x01\xff", b"k8s\0\x12\x01\xfe", "01 fe"),
    "emptied": (b"a", b"", "+"),
}


@pytest.mark.parametrize("key", CHANGES)
def test_the_history_compares_bytes(browser, store, key):
    before, now, shown = CHANGES[key]
    for value in (before, before, now):
        store.put(key.encode(), value)
    with visiting(browser, store.url(f"keys//{key}/"), viewport=PHONE) as page:
        button(page, "History").click()
        expect(page.get_by_text("Created at revision")).to_be_visible()
        expect(page.get_by_text("The same value was put again.")).to_have_count(1)
        expect(page.locator("ins")).to_contain_text(shown)
        assert len(page.locator(".difference").text_content()) < 500
        expect_no_overflow(page)


def test_a_missing_revision_has_a_sentence(browser, store):
    revisions = [store.put(b"compacted", b"%d" % number) for number in range(3)]
    store.client.kv.Compact(pb.CompactionRequest(revision=revisions[1]))
    with visiting(browser, store.url("keys//compacted/")) as page:
        button(page, "History").click()
        expect(page.get_by_text(f"The versions before revision {revisions[1]} were compacted")).to_be_visible()
        expect(page.locator("ins")).to_have_text("+ 2\n")
        expect(page.locator("#said")).to_be_empty()
        for revision, sentence in ((revisions[0], "That revision was compacted"), (10**9, "has not reached that")):
            page.get_by_label("As of revision").fill(str(revision))
            button(page, "Show").click()
            expect(page.locator("#said")).to_contain_text(sentence)


def test_a_search_reaches_the_last_key_of_its_prefix_and_no_other(browser, store):
    store.put_all([b"needle", b"hay0needle", b"hay/deep/er/needle", b"hay/z/<b>needle"])
    store.put_all(b"hay/%05d" % number for number in range(21_000))
    with visiting(browser, store.url("keys/hay%2f//")) as page:
        search = page.get_by_role("searchbox")
        for text, state, rows in (
            ("needle", "2 found in 21\u202f002 keys", ["deep/er/needle", "z/<b>needle"]),
            ("hay/deep", "1 found in 21\u202f002 keys", ["deep/er/needle"]),
            ("y/z", "1 found in 21\u202f002 keys", ["z/<b>needle"]),
            ("hay0", "0 found in 21\u202f002 keys", []),
        ):
            search.fill(text)
            search.press("Enter")
            expect(page.get_by_role("status")).to_have_text(state)
            expect(page.locator(".list li")).to_have_text(rows)
        search.fill("")
        search.press("Enter")
        expect(page.locator(".list li")).to_have_count(100)


def test_a_shown_name_can_be_searched(browser, store):
    store.put_all([b"odd/a ", b"odd/b\\x20", "odd/c\u200bé".encode(), b"odd/d\xff"])
    with visiting(browser, store.url("keys/odd%2f//")) as page:
        names = ["a\\x20", "b\\\\x20", "c\\u{200b}é", "d\\xff"]
        expect(page.locator(".list li")).to_have_text(names)
        for text, row in (*zip(names, names, strict=True), ("b\\x20", names[1]), ("\\u{110000}", None)):
            page.get_by_role("searchbox").fill(text)
            button(page, "Search").click()
            expect(page.locator(".list li")).to_have_text([row] if row else [])


def test_hits_follow_changes(browser, store):
    store.put_all([b"hits/a/tea", b"hits/a/milk"])
    with visiting(browser, store.url("keys/hits%2f//")) as page:
        follow(page)
        page.get_by_role("searchbox").fill("tea")
        button(page, "Search").click()
        expect(page.locator(".list li")).to_have_text(["a/tea"])
        store.put_all([b"hits/b/tea", b"hits/b/milk"])
        store.client.kv.DeleteRange(pb.DeleteRangeRequest(key=b"hits/a/tea"))
        expect(page.locator(".list li")).to_have_text(["b/tea"])
        expect(page.locator(".list p")).to_have_text("1 found in 3 keys")


def test_a_paused_search_stays_paused_while_it_follows_changes(browser, store):
    store.put_all(b"paused/%04d" % number for number in range(1, 4100))
    with visiting(browser, store.url("keys/paused%2f//")) as page:
        follow(page)
        page.get_by_role("searchbox").fill("paused")
        button(page, "Search").click()
        button(page, "Continue the search").click()
        expect(page.locator(".list p")).to_have_text("4\u202f000 found in 4\u202f000 keys so far")
        store.put(b"paused/0000")
        expect(page.locator(".list li").first).to_have_text("0000")
        expect(page.locator(".list p")).to_have_text("4\u202f000 found in 4\u202f000 keys so far")
        button(page, "Continue the search").click()
        expect(page.locator(".list p")).to_have_text("4\u202f100 found in 4\u202f100 keys")


@pytest.mark.parametrize("link", ["all keys", "Keys", None])
def test_a_search_at_the_top_ends_by_a_link_or_an_empty_field(browser, store, link):
    store.put(b"top/level")
    with visiting(browser, store.url("keys")) as page:
        page.get_by_role("searchbox").fill("top/l")
        button(page, "Search").click()
        expect(page.locator(".list li")).to_have_text(["top/level"])
        if link:
            page.get_by_role("link", name=link, exact=True).click()
        else:
            page.get_by_role("searchbox").press("Escape")
        expect(page.locator(".list").get_by_role("link", name="top/", exact=True)).to_be_visible()
        expect(page.get_by_role("searchbox")).to_have_value("")


def test_a_doubled_slash_is_a_folder_as_in_ls(browser, store):
    store.put_all([b"/shop//x", b"/shop/a"])
    with visiting(browser, store.url("keys"), viewport=PHONE) as page:
        expect(page.get_by_placeholder("case-sensitive")).to_be_visible()
        expect_no_overflow(page)
        page.get_by_role("link", name="/shop/", exact=True).click()
        expect(page.locator(".list li a")).to_have_text(["/", "a"])
        page.locator(".list .folder a").click()
        expect(page.locator(".list li")).to_have_text(["x"])


def test_a_prefix_is_deleted_only_as_it_was_counted(browser, store):
    store.put_all([b"old", b"old.", b"old0", b"old/", *(b"old/%d/k" % number for number in range(300))])
    with visiting(browser, store.url("keys/old%2f//")) as page:
        button(page, "Delete this prefix").click()
        dialog = page.get_by_role("dialog")
        expect(dialog).to_contain_text("This deletes 301 keys")
        store.put(b"old/new")  # at the very next revision
        button(dialog, "Delete").click()
        expect(dialog.get_by_role("alert")).to_contain_text("since they were counted. Nothing was changed.")
        expect(dialog).to_contain_text("This deletes 302 keys")
        assert store.count(b"old/", b"old0") == 302
        store.put(b"old0", b"a neighbour's change is no conflict")
        button(dialog, "Delete").click()
        expect(page.locator("#outcomes")).to_contain_text("Deleted 302 keys.")
        expect(page.get_by_text("There are no keys here.")).to_be_visible()
        assert store.count(b"old", b"old1") == 3
        button(page, "Delete this prefix").click()
        expect(dialog).to_contain_text("There are no keys with this prefix.")
        expect(button(dialog, "Delete")).to_be_disabled()


@pytest.mark.parametrize("address", ["keys", "keys/old%2f//1"])
def test_neither_all_keys_nor_an_old_revision_can_be_deleted(browser, store, address):
    with visiting(browser, store.url(address)) as page:
        expect(button(page, "Search")).to_be_visible()
        expect(button(page, "Delete this prefix")).to_have_count(0)


@pytest.mark.parametrize("start", ["leases", "keys/back%2f//"])
def test_going_back_closes_a_dialog(browser, store, start):
    """The second start differs only in the key, so the page stays open."""
    key = b"back/" + b"long" * 100
    store.put(key)
    with visiting(browser, store.url(start), viewport=PHONE) as page:
        page.goto(store.url(f"keys/back%2f/{key.decode().replace('/', '%2f')}/"))
        button(page, "Delete").click()
        expect(page.get_by_role("dialog")).to_be_visible()
        expect_no_overflow(page)
        page.go_back()
        expect(page.locator("dialog")).to_have_count(0)
