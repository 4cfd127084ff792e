"""The console in Chromium, on members that run as processes.

No test waits for a fixed time: Playwright checks the page until it shows the expected result.
"""

from __future__ import annotations

import json
import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any, Final

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.proto import rpc_pb2 as pb
from actcd.release import VERSION
from tests.console.browsing import CONSOLE, PHONE, expect, extension, log_in_by_hand, visiting, wait_for_responses
from tests.e2e.client import connect
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.seats import Seats

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.console

POD: Final = {"apiVersion": "v1", "kind": "Pod", "metadata": {"uid": 12345678901234567890}, "spec": {"image": "web:1"}}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """Start a member with some data, whose console permits changes."""
    with running(Server(actcd(), tmp_path_factory.mktemp("console"), extension(changes=True))) as started:
        with connect(started.endpoint) as client:
            for number in range(1, 4):
                POD["spec"] = {"image": f"web:{number}"}
                client.kv.Put(pb.PutRequest(key=b"/registry/pods/web", value=json.dumps(POD).encode()))
            for number in range(250):
                client.kv.Put(pb.PutRequest(key=b"/many/%03d" % number, value=b"v"))
            client.kv.Put(pb.PutRequest(key=b"\x00\xff", value=b"\x00\x01"))
            lease = client.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=3600)).ID
            client.kv.Put(pb.PutRequest(key=b"lock/" + b"long" * 30, lease=lease))
            client.kv.Put(pb.PutRequest(key=b"lock/one", lease=lease))
        yield started


@pytest.fixture
def open_page(browser: Any, server: Server) -> Iterator[Callable[[str], Any]]:
    """Return a function that opens a page of the console by name."""
    with ExitStack() as stack:
        yield lambda name: stack.enter_context(visiting(browser, f"http://{server.endpoint}/console#{name}"))


def watch(client: Any, ended: threading.Event) -> Any:
    """Return a watch that stays open until *ended*, or until it is dropped."""

    def requests() -> Iterator[pb.WatchRequest]:
        yield pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"orders/", range_end=b"orders0"))
        ended.wait()

    stream = client.watch.Watch(requests())
    next(stream)
    return stream


def test_the_overview_updates_itself(server: Server, open_page: Callable[[str], Any]) -> None:
    """Developers can follow what their programs do."""
    page = open_page("overview")
    expect(page.get_by_role("row").filter(has_text="leader")).to_contain_text("3.7")
    watchers = page.locator("figure", has_text="Watchers").locator("b")
    expect(watchers).to_have_text("0")
    ended = threading.Event()
    with connect(server.endpoint) as client:
        _stream = watch(client, ended)
        expect(watchers).to_have_text("1")
        ended.set()
    expect(watchers).to_have_text("0")


def test_the_logarithmic_axis_has_labels(open_page: Callable[[str], Any]) -> None:
    """Each power of ten has a line and its duration, so that 139 µs does not look like 5 ms."""
    labels = open_page("overview").locator("figure", has_text="Latency").locator(".plot span")
    expect(labels).to_have_text([re.compile(r"^10{0,2} (s|ms|µs)$")] * 4)


def test_the_actors_page_shows_messages_between_actors(server: Server, open_page: Callable[[str], Any]) -> None:
    """A write appears in the picture, and a click on an actor shows the messages that it receives."""
    page = open_page("actors")
    expect(page.get_by_role("button", name="Wal")).to_be_visible()
    with connect(server.endpoint) as client:
        client.kv.Put(pb.PutRequest(key=b"told", value=b"v"))
    page.get_by_role("button", name="Wal").click()
    expect(page.get_by_role("heading", name="WalActor")).to_be_visible()
    expect(page.get_by_text("actors/wal/actor.py")).to_be_visible()
    expect(page.get_by_role("cell", name="Append", exact=True)).to_be_visible()
    expect(page.locator(".arrows path").first).to_be_attached()
    expect(page.get_by_role("row", name="ConsoleActor")).to_contain_text("running")


def test_the_tree_shows_counts_and_a_part_of_many_keys(open_page: Callable[[str], Any]) -> None:
    """For a million keys, the page shows a number and a button instead of a list."""
    page = open_page("keys")
    expect(page.locator(".folder", has_text="/many/")).to_contain_text("250")
    expect(page.get_by_role("link", name="\\x00\\xff")).to_be_visible()
    page.get_by_role("link", name="/many/").click()
    expect(page.locator(".list li")).to_have_count(100)
    page.get_by_role("button", name="Show more").click()
    expect(page.locator(".list li")).to_have_count(200)
    page.get_by_role("searchbox").fill("24")
    page.get_by_role("button", name="Search").click()
    expect(page.get_by_text("13 found in 250 keys")).to_be_visible()


def test_a_value_its_history_and_an_earlier_revision(open_page: Callable[[str], Any]) -> None:
    """The page can show only the changes between versions. Large numbers stay exact."""
    page = open_page("keys/%2fregistry%2f/%2fregistry%2fpods%2fweb/")
    expect(page.get_by_text("Kubernetes object")).to_be_visible()
    expect(page.locator("pre").first).to_contain_text('"uid": 12345678901234567890')
    page.get_by_role("button", name="History").click()
    expect(page.locator("ins")).to_have_text(['+     "image": "web:3"\n', '+     "image": "web:2"\n'])
    expect(page.get_by_text("Created at revision 2")).to_be_visible()
    page.get_by_label("As of revision").fill("3")
    page.get_by_role("button", name="Show", exact=True).click()
    expect(page.locator("pre").first).to_contain_text("web:2")


def test_the_archive_shows_a_deleted_key_after_a_compaction(browser: Any, tmp_path: Path) -> None:
    """Ten changes at a time, the newest first."""
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(tmp_path / "archive")}}
    with running(Server(actcd(), tmp_path / "member", {"extensions": [{"actor": CONSOLE}, archive]})) as member:
        with connect(member.endpoint) as client:
            for number in range(12):
                client.kv.Put(pb.PutRequest(key=b"gone", value=b"value %d" % number))
            client.kv.DeleteRange(pb.DeleteRangeRequest(key=b"gone"))
            wait_for(lambda: Catalog.of(Folder(tmp_path / "archive").list()).latest() == 14, 20, "it is archived")
            client.kv.Compact(pb.CompactionRequest(revision=14))
        with visiting(browser, f"http://{member.endpoint}/console#overview") as page:
            expect(page.get_by_text(str(tmp_path / "archive"))).to_be_visible()
            page.goto(f"http://{member.endpoint}/console/#keys//gone/")
            page.get_by_role("button", name="History in the archive").click()
            expect(page.get_by_text("Deleted at revision 14")).to_be_visible()
            page.get_by_role("button", name="Show older changes").click()
            expect(page.locator(".archived pre")).to_have_text([f"value {number}" for number in reversed(range(12))])


def test_changes_are_followed_live(server: Server, open_page: Callable[[str], Any]) -> None:
    """No event is missed between two requests, because each begins where the previous one has ended."""
    page = open_page("keys/live%2f//")
    page.get_by_role("button", name="Follow live").click()
    events = page.locator(".events li")
    with connect(server.endpoint) as client:
        # After the first event the page follows, and must not miss a later one.
        while not events.count():
            client.kv.Put(pb.PutRequest(key=b"live/first", value=b"v"))
            page.wait_for_timeout(50)
        for number in range(20):
            client.kv.Put(pb.PutRequest(key=b"live/%d" % number, value=b"seen"))
        client.kv.DeleteRange(pb.DeleteRangeRequest(key=b"live/7"))
    expect(events.filter(has_text="seen")).to_have_count(20)
    expect(events.first).to_contain_text("DELETE live/7")
    expect(page.get_by_role("status")).to_contain_text("newest first")
    page.get_by_role("button", name="Pause").click()
    with connect(server.endpoint) as client:
        client.kv.Put(pb.PutRequest(key=b"live/late", value=b"v"))
        client.kv.Put(pb.PutRequest(key=b"live/later", value=b"v"))
    expect(events.first).to_contain_text("DELETE live/7")
    page.get_by_role("button", name="Continue").click()
    expect(events.first).to_contain_text("PUT live/later")


@pytest.mark.parametrize("compacts", [False, True])
def test_live_changes_continue_after_failed_requests(browser, tmp_path, compacts):
    """The changes in between are shown, or else the gap."""
    with (
        running(Server(actcd(), tmp_path, extension())) as member,
        connect(member.endpoint) as client,
        visiting(browser, f"http://{member.endpoint}/console#keys") as page,
    ):
        failing = {"2"}
        page.route(
            "**/tail", lambda it: it.abort() if it.request.post_data_json["revision"] in failing else it.continue_()
        )
        page.get_by_role("button", name="Follow live").click()
        expect(page.get_by_text("Interrupted, trying again")).to_be_visible()
        for key in (b"a", b"b", b"c"):
            client.kv.Put(pb.PutRequest(key=key))
        if compacts:
            client.kv.Compact(pb.CompactionRequest(revision=4))
        failing.clear()
        earlier = ["revisions 2 to 3 were compacted"] if compacts else ["PUT b", "PUT a"]
        expect(page.locator(".events li")).to_contain_text(["PUT c", *earlier])
        expect(page.get_by_text("Interrupted")).to_have_count(0)


def test_the_tree_map_can_be_entered_and_shows_keys_as_text(server: Server, open_page: Callable[[str], Any]) -> None:
    name = "<img src=x onerror=alert(1)>/"
    with connect(server.endpoint) as client:
        client.kv.Put(pb.PutRequest(key=f"/large/{name}key".encode(), value=bytes(100_000)))
    page = open_page("space")
    page.locator("a.tile", has_text="/large/").click(position={"x": 10, "y": 10})
    expect(page.get_by_role("heading", level=1)).to_have_text("Space /large/")
    expect(page.locator("a.tile")).to_contain_text(name)
    assert page.locator("main img").count() == 0
    page.get_by_role("link", name=f"/large/{name}key").click()
    expect(page.get_by_role("heading", level=2)).to_contain_text("key")


def test_the_load_page_shows_written_keys_and_watchers(server: Server, open_page: Callable[[str], Any]) -> None:
    page, ended = open_page("load"), threading.Event()
    with connect(server.endpoint) as client:
        _stream = watch(client, ended)

        def is_shown() -> bool:
            client.kv.Put(pb.PutRequest(key=b"/hot/<b>"))
            return bool(page.get_by_role("cell", name="/hot/<b>").count())

        wait_for(is_shown, 60, "the written key")
        expect(page.get_by_role("cell", name="orders/").filter(has_text="127.0.0.1")).to_be_visible()
        ended.set()


def test_leases_and_access(open_page: Callable[[str], Any]) -> None:
    """Each key of a lease is a link to its page."""
    page = open_page("leases")
    expect(page.get_by_role("row").filter(has_text="lock/one")).to_contain_text("1 h 0 min")
    page.get_by_role("link", name="lock/one").click()
    expect(page.get_by_role("heading", name="lock/one")).to_be_visible()
    page.get_by_role("link", name="Access").click()
    expect(page.get_by_text("Authentication is off")).to_be_visible()


def test_changes_need_a_confirmation(server: Server, open_page: Callable[[str], Any]) -> None:
    """An accidental click must not change anything."""
    page = open_page("keys")
    page.get_by_role("button", name="Put a key").click()
    page.get_by_label("Key", exact=True).fill("made/hére")
    page.get_by_label("Value").fill("by hand")
    page.get_by_role("button", name="Put", exact=True).click()
    page.get_by_role("link", name="made/").click()
    page.get_by_role("link", name="hére").click()
    expect(page.locator("pre")).to_have_text("by hand")
    with connect(server.endpoint) as client:
        page.get_by_role("button", name="Edit").click()
        client.kv.Put(pb.PutRequest(key="made/hére".encode(), value=b"by somebody else"))
        page.get_by_label("Value").fill("too late")
        page.get_by_role("button", name="Put", exact=True).click()
        expect(page.get_by_role("alert")).to_contain_text("has changed since")
        page.get_by_role("button", name="Cancel").click()
        expect(page.locator("pre")).to_have_text("by somebody else")
        key = pb.RangeRequest(key="made/hére".encode(), count_only=True)
        for answer, left in (("Cancel", 1), ("Delete", 0)):
            page.get_by_role("button", name="Delete", exact=True).click()
            page.get_by_role("dialog").get_by_role("button", name=answer).click()
            expect(page.get_by_role("dialog")).to_have_count(0)
            assert client.kv.Range(key).count == left


def test_a_value_that_cannot_be_edited_has_the_reason(server, open_page):
    for name, value, reason in (("windows", b"a\r\nb", "its line endings"), ("packed", b"\x00\xff", "it is not text")):
        with connect(server.endpoint) as client:
            client.kv.Put(pb.PutRequest(key=name.encode(), value=value))
        page = open_page("keys")
        page.get_by_role("link", name=name).click()
        expect(page.get_by_text("cannot be edited here")).to_contain_text(reason)
        expect(page.get_by_role("button", name="Edit")).to_have_count(0)


def test_an_alarm_has_advice_and_can_be_disarmed(server: Server, open_page: Callable[[str], Any]) -> None:
    """In an emergency, the first page shows the next step."""
    page = open_page("overview")
    with connect(server.endpoint) as client:
        member = client.maintenance.Status(pb.StatusRequest()).header.member_id
        client.maintenance.Alarm(pb.AlarmRequest(action="ACTIVATE", memberID=member, alarm="NOSPACE"))
    notice = page.get_by_role("article").filter(has_text="has no space left")
    expect(notice).to_contain_text("Delete unneeded keys and compact history")
    notice.get_by_role("button", name="Disarm").click()
    page.get_by_role("dialog").get_by_role("button", name="Disarm").click()
    expect(notice).to_have_count(0)


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_a_phone_shows_every_page_without_scrolling_sideways(browser: Any, server: Server, scheme: str) -> None:
    """An operator on call may have only a phone."""
    with visiting(browser, f"http://{server.endpoint}/console", viewport=PHONE, color_scheme=scheme) as page:
        expect(page.get_by_role("link", name="Access")).to_be_visible()
        for name in page.get_by_role("banner").get_by_role("link").all_text_contents()[1:]:
            page.get_by_role("banner").get_by_role("link", name=name).click()
            expect(page.get_by_role("heading", level=1)).to_be_visible()
            if name == "Leases":
                expect(page.get_by_text("lock/one")).to_be_visible()
            assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"], name


def test_the_keyboard_suffices(open_page: Callable[[str], Any]) -> None:
    """Every page can be reached without a mouse, and the focus is visible."""
    page = open_page("overview")
    expect(page.get_by_role("heading", level=1)).to_contain_text("One member")
    expect(page.get_by_role("heading", level=1)).to_contain_text(f"runs actcd {VERSION}")
    for _ in range(10):
        page.keyboard.press("Tab")
        if page.evaluate("document.activeElement.textContent") == "Keys":
            break
    assert page.evaluate("getComputedStyle(document.activeElement).outlineStyle") == "solid"
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text("Keys")


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """Start a member with authentication, and a user who may read one prefix."""
    with running(Server(actcd(), tmp_path_factory.mktemp("guarded"), extension())) as started:
        with connect(started.endpoint) as client:
            for key in (b"ann/tea", b"bob/secret"):
                client.kv.Put(pb.PutRequest(key=key, value=b"of " + key))
            for name, role in (("root", "root"), ("ann", "reads-ann")):
                client.auth.UserAdd(pb.AuthUserAddRequest(name=name, password=f"{name}-pass"))
                client.auth.RoleAdd(pb.AuthRoleAddRequest(name=role))
                client.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user=name, role=role))
            may_read = {"permType": "READ", "key": b"ann/", "range_end": b"ann0"}
            client.auth.RoleGrantPermission(pb.AuthRoleGrantPermissionRequest(name="reads-ann", perm=may_read))
            client.auth.AuthEnable(pb.AuthEnableRequest())
        yield started


def test_users_see_what_their_roles_permit(browser: Any, guarded: Server) -> None:
    """The console has all permissions, but its visitors have only their own."""
    with visiting(browser, f"http://{guarded.endpoint}/console#keys") as page:
        log_in_by_hand(page, "ann", "wrong")
        expect(page.get_by_role("status")).to_contain_text("authentication failed")
        log_in_by_hand(page, "ann", "ann-pass")
        expect(page.get_by_text("Your roles permit reads of:")).to_be_visible()
        page.get_by_role("link", name="ann/").click()
        page.get_by_role("link", name="tea").click()
        expect(page.locator("pre")).to_have_text("of ann/tea")
        page.goto(f"http://{guarded.endpoint}/console#keys/bob%2f/bob%2fsecret/")
        expect(page.get_by_text("Your roles do not permit you to read this key.")).to_be_visible()
        assert "of bob" not in page.content()
        page.get_by_role("link", name="Space").click()
        page.get_by_label("Prefix").fill("ann/")
        page.get_by_role("button", name="Count").click()
        expect(page.get_by_role("link", name="ann/tea")).to_be_visible()
        assert "bob" not in page.content()
        (cookie,) = page.context.cookies()
        assert (cookie["httpOnly"], cookie["sameSite"], cookie["path"]) == (True, "Strict", "/console")
        page.get_by_role("button", name="Log out").click()
        expect(page.get_by_label("Password")).to_be_visible()
        assert page.context.cookies() == []


class Attacker(BaseHTTPRequestHandler):
    """Another website, with an empty page at every path."""

    def do_GET(self) -> None:
        """Send the page."""
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()
        self.wfile.write(b"<title>evil</title>")

    def log_message(self, *_: object) -> None:
        """Log nothing."""


@pytest.fixture
def elsewhere() -> Iterator[str]:
    """Start another website on this machine; yield its URL. For cookies, it is the same site."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Attacker) as site:
        thread = threading.Thread(target=partial(site.serve_forever, 0.05))
        thread.start()
        yield f"http://127.0.0.1:{site.server_port}"
        site.shutdown()
        thread.join()


PUT: Final = """(url, options) => fetch(url + "/console/api/KV/Txn",
    {method: "POST", body: JSON.stringify({success: [{request_put: {key: btoa("evil")}}]}), ...options})"""
ATTACKS: Final = {
    "a question as the page asks it": f"""async url => {{
        const answer = await ({PUT})(url, {{headers: {{"content-type": "application/json"}}}});
        return answer.status === 403}}""",
    "one that needs no leave of the browser": f"""async url => {{
        try {{ await ({PUT})(url, {{mode: "no-cors"}}) }} catch {{ return true }}}}""",
    "a frame to lure clicks into": """url => new Promise(resolve => {
        const frame = document.createElement("iframe"); frame.src = url + "/console/";
        frame.onload = () => resolve(true); document.body.append(frame)})""",
}


@pytest.mark.parametrize("attack", ATTACKS)
def test_pages_of_other_sites_have_no_access(browser: Any, tmp_path: Path, elsewhere: str, attack: str) -> None:
    """The console refuses other websites even if cors allows them, because it acts with its visitor's login."""
    settings = {**extension(changes=True), "cors": "*"}
    with running(Server(actcd(), tmp_path, settings)) as server, browser.new_context() as context:
        page = context.new_page()
        page.goto(elsewhere)
        assert page.evaluate(ATTACKS[attack], f"http://{server.endpoint}")
        assert all("Skip to the content" not in frame.content() for frame in page.frames)
        with connect(server.endpoint) as client:
            assert client.kv.Range(pb.RangeRequest(key=b"evil", count_only=True)).count == 0


def test_a_rebound_name_gets_no_page(browser: Any, server: Server) -> None:
    """For the browser, it would be a page of the console."""
    with visiting(browser, f"http://evil.example:{server.client_port}/console") as page:
        expect(page.get_by_text("evil.example is not a name of this member")).to_be_visible()


CALLS: Final = """async url => {
    const body = JSON.stringify({key: btoa("by a page")}), socket = new WebSocket(`ws${url.slice(4)}/v3/watch`);
    const watches = await new Promise(done => { socket.onopen = () => done(true); socket.onerror = () => done(false) });
    await fetch(url + "/v3/kv/put", {method: "POST", mode: "no-cors", body});
    const reads = await fetch(url + "/v3/kv/range", {method: "POST", body}).then(answer => answer.ok, () => false);
    return [watches, reads]}"""


@pytest.mark.parametrize(("cors", "is_served"), [(None, False), ("http://a", False), ("*", True), ("{}", True)])
def test_another_site_reaches_the_store_only_if_cors_names_it(browser, tmp_path, elsewhere, cors, is_served):
    settings = {"cors": cors.format(elsewhere)} if cors else {}
    with running(Server(actcd(), tmp_path, settings)) as member, visiting(browser, elsewhere) as page:
        assert page.evaluate(CALLS, f"http://{member.endpoint}") == [is_served, is_served]
        with connect(member.endpoint) as client:
            assert client.kv.Range(pb.RangeRequest(key=b"by a page")).count == is_served


def test_a_page_under_a_rebound_name_cannot_reach_the_store(browser, server):
    url = f"http://evil.example:{server.client_port}"
    with visiting(browser, f"{url}/version") as page:
        assert page.evaluate(CALLS, url) == [False, False]
    with connect(server.endpoint) as client:
        assert client.kv.Range(pb.RangeRequest(key=b"by a page")).count == 0


def test_the_console_works_under_a_name_of_its_options(browser, tmp_path):
    with (
        running(Server(actcd(), tmp_path, extension(hosts=["ours.example"]))) as member,
        visiting(browser, f"http://ours.example:{member.client_port}/console") as page,
    ):
        expect(page.locator(".role.leader")).to_have_count(1)


CROSSED_ACTORS: Final = """() => {
  const points = [...document.querySelectorAll(".arrows .flow")].flatMap((path) => Array.from({ length: 100 },
    (_, step) => path.getPointAtLength(path.getTotalLength() * step / 99).matrixTransform(path.getScreenCTM())));
  return [...document.querySelectorAll(".actor")].filter((actor) => {
    const box = actor.getBoundingClientRect();
    return points.some(({ x, y }) => x > box.left && x < box.right && y > box.top && y < box.bottom);
  }).map((actor) => actor.textContent);
}"""
"""Returns the actors whose box an arrow crosses."""


def test_a_cluster_as_in_the_readme(browser: Any, tmp_path: Path) -> None:
    """Every member responds for itself. The picture is the one in README.md."""
    stopped = threading.Event()
    # Only the console may change the leader, however busy the machine is.
    patient = {"heartbeat-interval": 300, "election-timeout": 4000}
    with cluster_of(3, tmp_path, {**extension(changes=True), **patient}) as cluster, ExitStack() as stack:

        def work(endpoint: str, pause_s: float) -> None:
            with connect(endpoint) as client:
                _stream = watch(client, stopped)
                number = 0
                while not stopped.wait(pause_s * (1 + (number // 40) % 3)):
                    number += 1
                    client.kv.Put(pb.PutRequest(key=b"orders/%d" % (number % 50), value=b"tea"))
                    for _ in range(3):
                        client.kv.Range(pb.RangeRequest(key=b"orders/%d" % (number % 50)))

        leader = cluster.leader()
        threads = [threading.Thread(target=work, args=(leader.endpoint, 0.01 * each)) for each in (1, 2, 3, 4)]
        for thread in threads:
            thread.start()
            stack.callback(thread.join)
        stack.callback(stopped.set)
        shape = {"width": 1200, "height": 800}
        with visiting(browser, f"http://{leader.endpoint}/console", viewport=shape) as page:
            for role, count in (("leader", 1), ("follower", 2)):
                expect(page.locator(f".role.{role}")).to_have_count(count)
            # There is none to the member itself.
            expect(page.locator("td[data-heading='Round trip']", has_text="s")).to_have_count(2)
            page.get_by_role("link", name="Actors").click()
            expect(page.locator(".arrows .flow").nth(5)).to_be_attached()
            assert page.evaluate(CROSSED_ACTORS) == []
            page.get_by_role("link", name="Overview").click()
            pictures = os.environ.get("SCREENSHOTS")
            if pictures:
                page.wait_for_timeout(58_000)  # a minute of history, only for the picture
                page.screenshot(path=f"{pictures}/console.png")
                page.get_by_role("link", name="Actors").click()
                page.wait_for_timeout(8_000)
                page.screenshot(path=f"{pictures}/console-actors.png")
                page.get_by_role("link", name="Overview").click()
            stopped.set()  # writes may fail during the change of leader
            page.get_by_role("button", name="Make leader").first.click()
            page.get_by_role("dialog").get_by_role("button", name="leader").click()
            # Only the new leader's console offers it.
            expect(page.get_by_role("button", name="Make leader")).to_have_count(0)
            expect(page.locator(".role.leader")).to_have_count(1)
            next(each for each in cluster.running if each not in (leader, cluster.leader())).kill()
            dead = page.get_by_role("row").filter(has=page.locator(".role.unknown"))
            expect(dead.locator("td[data-heading='Round trip']")).to_have_text("\N{EN DASH}")
            expect(dead.locator("td[data-heading='Disk sync, p99']")).to_have_text("\N{EN DASH}")


def test_the_boxes_of_actors_are_explained(open_page: Callable[[str], Any]) -> None:
    page = open_page("actors")
    expect(page.get_by_role("button", name=re.compile(r"^Serve 2 "))).to_be_visible()
    expect(page.get_by_text("queued in its mailbox")).to_contain_text("Serve 2")


def test_without_a_majority_the_pages_say_so_and_then_recover(browser: Any, tmp_path: Path) -> None:
    # Playwright's loop runs on this thread, and asking the seats needs one of its own.
    with closing(Seats(tmp_path, extension())) as seats, ThreadPoolExecutor() as other_thread:
        other_thread.submit(seats.found).result()
        with visiting(browser, f"http://{seats['a'].endpoint}/console") as page:
            section = page.locator("section", has=page.get_by_role("heading", name="Members"))
            expect(section).to_contain_text("1 voter may fail. The cluster is complete.")
            for name in "abc":
                expect(page.get_by_role("cell", name=name, exact=True)).to_have_count(1)
            expect(section.locator("td[data-heading='Keeps up']")).to_have_text(["yes"] * 3)
            for name in "bc":
                seats[name].kill()
            expect(section).to_contain_text("There is no healthy majority.")
            expect(section.locator("td[data-heading='Keeps up']")).to_have_text(["no", "no, silent", "no, silent"])
            expect(section.locator("code", has_text="actcd cluster recover")).to_be_visible()
            expect(page.locator(".notice:not(.warning) h2")).to_have_text(["There is no quorum: b, c do not respond"])
            notice = page.locator("main").get_by_role("alert")
            for title, heading in (("Leases", "Leases"), ("Access", "Users and roles")):
                page.get_by_role("link", name=title).click()
                expect(page.get_by_role("heading", name=heading)).to_be_visible()
                expect(notice).to_contain_text("There is no leader")
            seats["b"].start()
            expect(notice).to_have_count(0)
            expect(page.get_by_role("heading", name="Roles", exact=True)).to_have_count(1)


def test_the_overview_shows_all_members_at_the_same_moment(browser: Any, tmp_path: Path) -> None:
    """With states from the previous request, the others would always lack the last put."""
    overview = "async () => (await import('./api.js')).ask('overview')"
    with cluster_of(3, tmp_path, extension()) as cluster:
        endpoint = cluster.leader().endpoint
        with visiting(browser, f"http://{endpoint}/console#keys") as page, connect(endpoint) as client:

            def all_have_a_new_put() -> bool:
                client.kv.Put(pb.PutRequest(key=b"k"))
                cluster.wait_until_equal()
                index = client.maintenance.Status(pb.StatusRequest()).raftIndex
                return [each["status"].get("raftIndex") for each in page.evaluate(overview)["members"]] == [
                    str(index)
                ] * 3

            wait_for(all_have_a_new_put, 60.0, "the overview shows the same index for all")


def test_a_search_goes_on_after_many_hits_and_survives_a_click(browser, tmp_path):
    with running(Server(actcd(), tmp_path, extension())) as server, connect(server.endpoint) as client:
        for first in range(0, 2100, 100):
            puts = (pb.PutRequest(key=b"key%04d" % number) for number in range(first, first + 100))
            client.kv.Txn(pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts]))
        with visiting(browser, f"http://{server.endpoint}/console#keys") as page:
            expect(page.get_by_role("button", name="Show more")).to_be_visible()
            page.get_by_role("searchbox").fill("ey")
            page.keyboard.press("Enter")
            page.get_by_text("Continue the search").click()
            (link := page.locator(".list a", has_text="key2050")).click()
            expect(page.locator(".value h2", has_text="key2050")).to_be_in_viewport()
            expect(link).to_be_in_viewport()
            expect(link).to_have_attribute("aria-current", "true")
            expect(page.locator("[type=search]")).to_have_value("ey")


def test_the_focus_survives_a_refresh_and_skipping_keeps_the_page(open_page):
    page = open_page("leases")
    (link := page.get_by_role("link", name="lock/one")).focus()
    wait_for_responses(page, "leases")
    expect(link).to_be_focused()
    page.get_by_text("Skip to the content").press("Enter")
    expect(page.locator("main")).to_be_focused()
    assert page.url.endswith("#leases")


@pytest.mark.parametrize(("name", "part"), [("overview", "td .role"), ("actors", ".detail code"), ("load", "td")])
def test_a_selection_survives_a_refresh(server, open_page, name, part):
    page, ended = open_page(name), threading.Event()
    with connect(server.endpoint) as client:
        _stream = watch(client, ended)
        page.locator(part, has_text="orders/" if name == "load" else None).first.select_text()
        selected = page.evaluate("getSelection().toString()")
        while name == "load" and not page.get_by_text("Written key").count():  # a new table before the selection
            client.kv.Put(pb.PutRequest(key=b"told"))
        wait_for_responses(page, name)
        ended.set()
        assert page.evaluate("getSelection().toString()") == selected != ""
