"""The page Leases in Chromium: all leases and keys can be reached, and a revocation names what it deletes."""

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import (
    PHONE,
    ask,
    button,
    expect,
    expect_no_overflow,
    extension,
    visiting,
    wait_for_responses,
)
from tests.console.stores import store_in

pytestmark = pytest.mark.console


@pytest.mark.parametrize("viewport", [PHONE, {"width": 1000, "height": 700}], ids=["phone", "desktop"])
def test_all_leases_and_their_keys_can_be_reached(browser, tmp_path, viewport):
    keys = [b"%03d-<b>" % number + b"long" * 50 for number in range(130)]
    with store_in(tmp_path) as store:
        ids = sorted([store.grant(9000 - 10 * number) for number in range(149)] + [store.grant(9000, -5)])
        store.put_all(keys, lease=-5)
        with visiting(browser, store.url("leases"), viewport=viewport) as page:
            expect(page.locator("td code")).to_have_text([f"{each:016x}" for each in ids[:100]])
            expect(page.get_by_text("1 to 100 of 150 leases")).to_be_visible()
            button(page, "Next").click()
            expect(page.locator("td code")).to_have_text([f"{each:016x}" for each in ids[100:]])
            expect(button(page, "Next")).to_be_disabled()
            expect_no_overflow(page)
            button(page, "Previous").click()
            page.get_by_role("link", name="and 127 more").click()
            button(page, "Show more (30 left)").click()
            expect(page.locator(".attached li")).to_have_text([key.decode() for key in keys])
            button(page, "Revoke").click()
            button(page.get_by_role("dialog"), "Show more (30 left)").click()
            expect(page.locator("dialog li")).to_have_text([key.decode() for key in keys])
            expect_no_overflow(page)
            button(page.get_by_role("dialog"), "Revoke").click()
            expect(page.get_by_text("The lease has expired, or was revoked.")).to_be_visible()
            assert store.count(b"\0", b"\0") == 0
            store.client.lease.LeaseRevoke(pb.LeaseRevokeRequest(ID=ids[1]))
            assert ask(page, "leases", start="200")[1]["start"] == 100


def test_rows_and_the_selection_stay_while_leases_are_renewed_and_end(browser, tmp_path):
    with store_in(tmp_path) as store:
        ids = [store.grant(lease=lease) for lease in (2, 3, 4)]
        with visiting(browser, store.url("leases")) as page:
            (cells := page.locator("td code")).nth(1).select_text()
            list(store.client.lease.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=3)])))
            wait_for_responses(page, "leases")
            expect(cells).to_have_text([f"{each:016x}" for each in ids])
            store.client.lease.LeaseRevoke(pb.LeaseRevokeRequest(ID=2))
            expect(cells).to_have_count(2)
            store.grant(lease=1)
            expect(cells).to_have_text([f"{each:016x}" for each in (1, 3, 4)])
            assert page.evaluate("getSelection().toString()") == f"{3:016x}"
            button(page, "Revoke").first.click()
            expect(page.locator("dialog h2")).to_contain_text(f"{1:016x}")


def test_back_from_a_lease_returns_to_its_page(browser, tmp_path):
    with store_in(tmp_path) as store:
        for lease in range(1, 302):
            store.grant(lease=lease)
        with visiting(browser, store.url("leases")) as page:
            for part in ("101 to 200", "201 to 300"):
                button(page, "Next").click()
                expect(page.get_by_text(part)).to_be_visible()
            page.locator("td code").first.click()
            expect(page.get_by_text("It has 0 keys")).to_be_visible()
            for part in ("201 to 300", "101 to 200", "1 to 100"):
                page.go_back()
                expect(page.get_by_text(part)).to_be_visible()


def test_a_revocation_deletes_only_the_keys_that_it_has_named(browser, tmp_path):
    with store_in(tmp_path) as store:
        lease = store.grant()
        store.put(b"listed", lease=lease)
        with visiting(browser, store.url("leases")) as page:
            expect(page.get_by_text("1 lease, by id")).to_be_visible()
            page.route("**/api/leases", lambda route: route.abort())  # the list stays old
            store.put(b"newer", lease=lease)
            button(page, "Revoke").click()
            dialog = page.get_by_role("dialog")
            expect(dialog.get_by_role("heading")).to_have_text(f"Revoke the lease {lease:016x}?")
            expect(dialog.locator("li")).to_have_text(["listed", "newer"])
            store.put(b"newer")  # the number of its keys stays the same
            store.put(b"newest", lease=lease)
            button(dialog, "Revoke").click()
            expect(dialog.get_by_role("alert")).to_contain_text("other keys than those that were shown")
            expect(dialog.locator("li")).to_have_text(["listed", "newest"])
            assert store.count(b"\0", b"\0") == 3
            button(dialog, "Revoke").click()
            expect(dialog).to_have_count(0)
            assert store.count(b"\0", b"\0") == 1


def test_a_read_only_console_revokes_nothing(browser, tmp_path):
    with (
        store_in(tmp_path, extension()) as store,
        visiting(browser, store.url(f"leases/{store.grant(lease=7)}")) as page,
    ):
        expect(page.get_by_text("It has 0 keys")).to_be_visible()
        expect(button(page, "Revoke")).to_have_count(0)
        status, text = ask(page, "revoke", id="7", digest=ask(page, "lease", id="7")[1]["digest"])
        assert (status, "read-only" in text) == (403, True)
