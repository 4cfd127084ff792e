"""Tables say when they are cut, sizes have the units of the commands, and Space shows the quota."""

import re

import pytest

from actcd.core.sizes import human_size
from tests.console.browsing import PHONE, button, expect, expect_no_overflow, visiting, wait_for_responses
from tests.console.stores import store_in
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.console


def test_space_shows_the_quota_and_all_rows(browser, tmp_path):
    with store_in(tmp_path, {"quota-backend-bytes": 50_000_000}) as store:
        store.put_all(b"p%02d/k" % number for number in range(20))
        store.put(b"large/" + b"long" * 60 + b"/k", bytes(1_200_000))
        with visiting(browser, store.url("space"), viewport=PHONE) as page:
            expect(page.locator(".quota")).to_have_text(re.compile(r"uses 1\.2\d? MB of its quota of 50 MB \(2 %\)"))
            prefixes = page.locator("td[data-heading=Prefix]")
            expect(prefixes).to_have_count(20)
            page.get_by_text("20 of 21 rows").first.get_by_role("button", name="Show all").click()
            expect(prefixes).to_have_count(21)
            page.get_by_role("cell").get_by_role("link", name="large/", exact=True).click()
            expect(page.get_by_text(f"1 key {human_size(1_200_000)} live")).to_be_visible()
            prefixes.get_by_role("link").click()
            expect(page.get_by_role("heading", level=1)).to_contain_text("longlong")
            expect_no_overflow(page)


def test_space_without_a_quota_and_with_more_prefixes_than_the_member_counts(browser, tmp_path):
    with store_in(tmp_path, {"quota-backend-bytes": -1}) as store:
        store.put_all(b"p%04d/k" % number for number in range(1100))
        with visiting(browser, store.url("space")) as page:
            expect(page.locator(".quota")).to_contain_text("no quota")
            expect(page.get_by_text("largest prefixes of two levels are counted separately")).to_be_visible()


def test_a_table_that_updates_itself_stays_open(browser, tmp_path):
    with store_in(tmp_path, {"warning-unary-request-duration": "1ns"}) as store:
        for _ in range(30):
            store.put(b"k")
        with visiting(browser, store.url("overview")) as page:
            rows = page.locator("td[data-heading=Took]")
            expect(rows).to_have_count(20)
            button(page, "Show all").click()
            wait_for_responses(page, "overview")
            expect(rows.nth(29)).to_be_visible()
            assert "iB" not in page.locator("main").text_content()


def test_a_key_that_the_member_cuts_within_a_character_is_text(browser, tmp_path):
    key, shown = "鍵".encode() * 400, "鍵" * 341 + "…"
    with store_in(tmp_path) as store:
        store.put(key, b"value")
        with visiting(browser, store.url("space")) as page:
            page.get_by_role("link", name=shown).click()
            page.locator(".list a").click()
            expect(page.locator(".value pre")).to_have_text("value")
            page.goto(store.url("load"))
            wait_for(lambda: store.put(key) and page.get_by_role("cell", name=shown).count(), 60, "the written key")
