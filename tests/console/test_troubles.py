"""The console when something is amiss: no leader, a follower's console, and an archive that cannot start."""

from contextlib import contextmanager

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import CONSOLE, button, expect, extension, visiting
from tests.console.stores import store_in
from tests.e2e.client import connect
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import Server, actcd, running

pytestmark = pytest.mark.console

UNKNOWN = "It is not known whether the change was made"


def confirm_a_put(page, key):
    button(page, "Put a key").click()
    page.get_by_label("Key", exact=True).fill(key)
    button(page, "Put").click()


def test_a_put_without_a_leader_waits_visibly_and_promises_nothing(browser, tmp_path):
    with cluster_of(2, tmp_path, extension(changes=True)) as cluster:
        leader, (follower,) = cluster.leader(), cluster.followers()
        with visiting(browser, f"http://{follower.endpoint}/console/#keys") as page:
            leader.kill()
            confirm_a_put(page, "k")
            dialog = page.get_by_role("dialog")
            expect(dialog.get_by_role("alert")).to_contain_text(UNKNOWN)
            expect(dialog.get_by_role("button")).to_have_text(["Close", "Put"])
            assert "etcdserver" not in dialog.text_content()


@contextmanager
def with_a_closed_dialog(browser, store):
    """Yield the page, and the held request of a put whose dialog was closed."""
    with visiting(browser, store.url("keys")) as page:
        held = []
        page.route("**/KV/Txn", lambda route: held.append(route))  # noqa: PLW0108 - Playwright inspects its parameters
        confirm_a_put(page, "late")
        dialog = page.get_by_role("dialog")
        expect(dialog.get_by_role("status")).to_contain_text("closing this dialog does not take it back")
        expect(dialog.get_by_role("button")).to_have_text(["Close", "Put"])
        expect(button(dialog, "Put")).to_be_disabled()
        button(dialog, "Close").click()
        expect(page.locator("#outcomes")).to_contain_text("The change may still be made.")
        (request,) = held
        yield page, request


def test_the_outcome_of_a_change_is_stated_after_its_dialog_was_closed(browser, tmp_path):
    with store_in(tmp_path) as store:
        with with_a_closed_dialog(browser, store) as (page, request):
            request.continue_()
            expect(page.locator("#outcomes")).to_have_text("Put a key: late was created.Dismiss")
            expect(page.locator(".list li")).to_have_text(["late"])
        for end, outcome in (("continue_", "Nothing was changed."), ("abort", UNKNOWN)):
            with with_a_closed_dialog(browser, store) as (page, request):
                page.get_by_role("link", name="Leases").click()
                getattr(request, end)()
                expect(page.locator("#outcomes")).to_contain_text(outcome)


def test_a_follower_links_to_the_console_that_can_move_the_leader(browser, tmp_path):
    patient = {"heartbeat-interval": 300, "election-timeout": 4000}
    with cluster_of(2, tmp_path, {**extension(changes=True), **patient}) as cluster:
        leader, (follower,) = cluster.leader(), cluster.followers()
        with visiting(browser, f"http://{follower.endpoint}/console") as page:
            command = f"actcd move-leader {cluster.member_id(follower):x} --endpoints=http://{leader.endpoint}"
            expect(page.locator(".way code")).to_have_text(command)
            page.get_by_role("link", name=f"the console of {leader.name}").click()
            button(page, "Make leader").click()
            button(page, f"Make {follower.name} leader").click()
            expect(page.get_by_role("link", name=f"the console of {follower.name}")).to_be_visible()


def with_archive(folder, to, options=(), **environment):
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(to), **dict(options)}}
    return Server(actcd(), folder, {"extensions": [{"actor": CONSOLE}, archive]}, environment=environment)


def expect_an_unwritten_archive(page, error):
    notice = page.get_by_role("article").filter(has_text="archive")
    expect(notice.get_by_role("heading")).to_have_text("The archive cannot be written")
    expect(notice).to_contain_text(error)
    expect(page.locator(".archives td:not(:first-child)")).to_have_text(["not written", "unknown"])


def test_an_archive_without_its_extra_is_a_problem_with_a_remedy(browser, tmp_path):
    (tmp_path / "obstore.py").write_text("raise ImportError")
    member = with_archive(tmp_path / "member", "s3://backups/etcd", {"start-anew": True}, PYTHONPATH=str(tmp_path))
    with running(member), visiting(browser, f"http://{member.endpoint}/console") as page:
        expect_an_unwritten_archive(page, "pip install 'actcd[archive]'")


def test_an_archive_that_is_out_of_reach_after_a_restart_has_no_lag(browser, tmp_path):
    """The writer's metric counts from its start, however old the archive is."""
    disk = tmp_path / "disk"
    member = with_archive(tmp_path / "member", disk / "archive")
    with running(member), visiting(browser, f"http://{member.endpoint}/console") as page:
        with connect(member.endpoint) as client:
            client.kv.Put(pb.PutRequest(key=b"k"))
        expect(page.locator(".archives")).to_contain_text("up to date")
        member.stop()
        disk.rename(tmp_path / "away")
        disk.touch()
        member.start()
        expect_an_unwritten_archive(page, "Not a directory")
        disk.unlink()
        (tmp_path / "away").rename(disk)
        expect(page.locator(".archives")).to_contain_text("up to date")
        expect(page.get_by_role("article").filter(has_text="archive")).to_have_count(0)
