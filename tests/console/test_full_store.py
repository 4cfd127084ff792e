"""A store that has reached its quota: Space explains its size, and the console's own changes make it writable again."""

import re

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import button, expect, visiting
from tests.console.stores import store_in

pytestmark = pytest.mark.console

UNITS = {"B": 1, "kB": 1000, "MB": 1_000_000}


@pytest.fixture
def store(tmp_path):
    with store_in(tmp_path, {"quota-backend-bytes": 1_000_000}) as started:
        started.put(b"kept/k", bytes(50_000))
        with pytest.raises(grpc.RpcError, match="space exceeded"):
            started.put_all(b"/jobs/of/the/last/week/%025d" % number for number in range(20_000))
        yield started


def confirm(page, opener, verb):
    button(page, opener).click()
    button(page.get_by_role("dialog"), verb).click()
    expect(page.locator("dialog")).to_have_count(0)


def sizes(element):
    return [float(number) * UNITS[unit] for number, unit in re.findall(r"([\d.]+) ([kM]?B)", element.text_content())]


def test_the_alarm_leads_to_the_keys_and_writes_work_again(browser, store):
    with visiting(browser, store.url("overview")) as page:
        notice = page.get_by_role("article").filter(has_text="has no space left")
        notice.get_by_role("link", name="Space").click()
        page.get_by_role("row", name="/jobs/").locator("[data-heading=Keys] a").click()
        expect(page.locator(".trail")).to_have_text(re.compile("/jobs/$"))
        confirm(page, "Delete this prefix", "Delete")
        page.get_by_role("link", name="Overview").click()
        for outcome in ("Done.", "was compacted already."):
            with page.expect_request("**/KV/Compact") as sent:
                confirm(page, "Compact history", "Compact")
            assert sent.value.post_data_json["physical"]  # a larger store would still be full otherwise
            expect(page.locator("#outcomes")).to_contain_text(outcome)
            assert store.client.maintenance.Status(pb.StatusRequest()).dbSize < 60_000
        confirm(page, "Disarm", "Disarm")
        expect(notice).to_have_count(0)
        store.put(b"new", bytes(400_000))
        assert not store.client.maintenance.Alarm(pb.AlarmRequest(action="GET")).alarms
        page.get_by_role("link", name="Space").click()
        expect(page.locator(".quota")).to_contain_text("(45 %)")


def test_a_compaction_includes_what_the_overview_has_not_shown_yet(browser, store):
    with visiting(browser, store.url("overview")) as page:
        expect(page.locator("h1")).to_contain_text("revision")
        page.route("**/api/overview", lambda route: route.abort())
        deleted = store.client.kv.DeleteRange(pb.DeleteRangeRequest(key=b"/jobs/", range_end=b"/jobs0"))
        button(page, "Compact history").click()
        expect(page.get_by_label("Revision")).to_have_value(str(deleted.header.revision))


@pytest.mark.parametrize("prefix", ["", "kept%2f"])
def test_the_sizes_of_space_add_up(browser, store, prefix):
    with visiting(browser, store.url(f"space/{prefix}")) as page:
        rest, summary = page.locator(".rest"), page.locator("p", has_text="of history, which")
        expect(rest).to_contain_text("about 25 bytes for each version")
        assert ("outside this prefix" in rest.text_content()) == bool(prefix)
        assert sum(sizes(summary) + sizes(rest)) == pytest.approx(sizes(page.locator(".quota"))[0], rel=0.01)
        if not prefix:
            assert sizes(rest)[0] == pytest.approx(25 * store.count(b"\0", b"\0"), rel=0.05)
        summary.get_by_role("link").click()
        expect(page.locator(".list a")).to_have_text(["k"] if prefix else ["/jobs/", "kept/"])
