"""Revisions, ids and commands are written as the commands write them, and work when they are pasted."""

import re

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import CONSOLE, PHONE, button, expect, expect_no_overflow, follow, visiting
from tests.console.stores import store_in
from tests.e2e.forked import run_command

pytestmark = pytest.mark.console

SPACED_DIGITS = re.compile(r"\d\u202f\d")


def test_shown_revisions_can_be_pasted(browser, tmp_path):
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(tmp_path / "archive")}}
    extensions = [{"actor": CONSOLE, "options": {"changes": True}}, archive]
    with store_in(tmp_path / "member", {"extensions": extensions}) as store:
        for _ in range(1000):
            store.put(b"other")
        revision = store.put(b"k", b"first")
        store.put(b"k", b"second")
        with visiting(browser, store.url("overview"), viewport=PHONE) as page:
            expect(page.locator("h1")).to_contain_text(f"revision {revision + 1} ")
            expect(page.locator(".archives")).to_contain_text("up to date")
            expect(page.locator("td[data-heading=Index]")).to_have_text(re.compile(r"^\d{4}$"))
            page.goto(store.url("keys//k/"))
            follow(page)
            store.put(b"k", b"third")
            button(page, "History").click()
            button(page, "History in the archive").click()
            for part in (".outdated", ".events", ".archived"):
                expect(page.locator(part)).to_contain_text(re.compile(r"revision \d{4}"))
            expect(page.get_by_text(f"Created at revision {revision}").last).to_be_visible()
            expect(page.locator("main")).not_to_contain_text(SPACED_DIGITS)
            field = page.get_by_label("As of revision")
            field.fill("3079627204113")  # as after a restore
            assert field.evaluate("(it) => it.scrollWidth <= it.clientWidth")
            expect_no_overflow(page)
            field.fill(f" {revision} ")
            button(page, "Show").click()
            expect(page.locator(".value pre")).to_have_text("first")
            page.goto(store.url("overview"))
            button(page, "Compact history").click()
            page.get_by_label("Revision").fill(f" {revision} ")
            button(page, "Compact").click()
            expect(page.locator("#outcomes")).to_contain_text("Done.")
            assert store.client.kv.Range(pb.RangeRequest(key=b"k", revision=revision)).count == 1


def test_the_ids_of_lease_list_are_shown_and_found(browser, tmp_path):
    with store_in(tmp_path) as store:
        for lease in (-5, 0x10, 2**63 - 1):
            store.put(b"of/%d" % lease, lease=store.grant(lease=lease))
        ids = sorted(run_command(["lease", "list", "--endpoints", store.server.endpoint], {}).stdout.split()[-3:])
        with visiting(browser, store.url("leases"), viewport=PHONE) as page:
            expect(page.locator("td code")).to_have_count(3)
            assert sorted(page.locator("td code").all_text_contents()) == ids
            expect_no_overflow(page)
            for text, shown in (*((f" {each} ", each) for each in ids), ("10", ids[1])):
                page.goto(store.url("leases"))
                page.get_by_label("Lease id").fill(text)
                button(page, "Search").click()
                expect(page.locator("h1")).to_contain_text(shown)
                assert page.url.endswith(shown)
                page.get_by_role("link", name=f"of/{int(shown, 16)}").click()
                expect(page.locator(".value").get_by_role("link")).to_have_text(f"lease {shown}")
