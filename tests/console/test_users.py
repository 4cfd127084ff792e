"""Users with few permissions see, and are offered, only what is theirs. The member enforces it."""

import json
from base64 import b64encode
from contextlib import contextmanager
from urllib.request import Request, urlopen

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import CONSOLE, ask, button, expect, log_in_by_hand, visiting
from tests.console.stores import store_in
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.console

OWN, SHARED, FOREIGN, EMPTY = 0xA1, 0xA2, 0xA3, 0xA4
"""Leases: with a key below /app/, with that and another user's key, with only the latter, and without keys."""

ROLES = {
    "root": [],
    "reader": [("READ", b"/app/", b"/app0")],
    "writer": [("READWRITE", b"/app/", b"/app0"), ("WRITE", b"/other/", b"/other0")],
    "scattered": [("READ", b"/app/a", b""), ("READ", b"/app/own", b"/app/p"), ("READ", b"z", b"\0")],
    "loser": [("READ", b"/app/", b"/app0")],
}
"""Each is also the name and the password of a user."""


def knows_its_archive(store):
    request = Request(store.url("").replace("#", "api/archives"), b"{}", {"content-type": "application/json"})
    with urlopen(request) as response:
        return json.load(response)["count"] == 1


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    """Start a member at which every request is slow, and which has an archive."""
    folder = tmp_path_factory.mktemp("users")
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(folder / "secret-place")}}
    extensions = [{"actor": CONSOLE, "options": {"changes": True}}, archive]
    with store_in(folder / "member", {"extensions": extensions, "warning-unary-request-duration": "1ns"}) as started:
        for lease in (OWN, SHARED, FOREIGN, EMPTY):
            started.grant(3600 + lease, lease)
        started.put_all(b"/app/many/%04d" % number for number in range(2000))  # before /app/own, so it takes two reads
        keys = {b"/app/a": 0, b"/app/own": OWN, b"/app/shared": SHARED, b"/other/secret": SHARED, b"secret": FOREIGN}
        for key, lease in {**keys, b"zebra": 0}.items():
            started.put(key, b"v", lease)
        wait_for(lambda: knows_its_archive(started), 60, "the archive's writer runs")
        auth = started.client.auth
        for name, permissions in ROLES.items():
            auth.UserAdd(pb.AuthUserAddRequest(name=name, password=name))
            auth.RoleAdd(pb.AuthRoleAddRequest(name=name))
            auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user=name, role=name))
            for kind, key, end in permissions:
                permission = {"permType": kind, "key": key, "range_end": end}
                auth.RoleGrantPermission(pb.AuthRoleGrantPermissionRequest(name=name, perm=permission))
        auth.AuthEnable(pb.AuthEnableRequest())
        yield started


@contextmanager
def logged_in(browser, store, user, address):
    with visiting(browser, store.url(address)) as page:
        log_in_by_hand(page, user, user)
        expect(page.locator("#visitor")).to_contain_text(user)
        yield page


def test_a_reader_is_offered_no_change_and_gets_no_error(browser, store):
    with logged_in(browser, store, "reader", "overview") as page:
        expect(page.locator("header nav a")).to_have_text(["Overview", "Keys", "Space", "Leases", "Access"])
        for address, text, buttons in (
            ("overview", "leader", []),
            ("keys", "/app/2\u202f003", ["Search", "Show", "Follow live"]),
            ("keys/%2fapp%2f/%2fapp%2fa/", "Version 1", ["Search", "Show", "Follow live", "History in the archive"]),
            ("keys/%2fother%2f//", "Your roles permit no reads here.", ["Search", "Show"]),
            ("space", "Choose a prefix that you can read: /app/", ["Count"]),
            ("leases", "/app/own", ["Search"]),
            ("access", "read /app/…", []),
            ("load", "Only root can open this page.", []),
            ("actors", "Only root can open this page.", []),
        ):
            page.goto(store.url(address))
            expect(page.locator("main")).to_contain_text(text)
            expect(page.locator("main").get_by_role("button")).to_have_text(buttons)
            expect(page.locator("#said")).to_be_empty()
            assert "secret" not in page.content()


def test_only_root_gets_other_clients_archives_and_extensions(browser, store):
    with logged_in(browser, store, "root", "overview") as page:
        expect(page.locator("td[data-heading=Client]").first).to_contain_text("127.0.0.1:")
        expect(page.locator(".archives")).to_contain_text("secret-place")
    with logged_in(browser, store, "writer", "overview") as page:
        _, overview = ask(page, "overview")
        assert (overview["slow"], overview["archives"]) == ([], [])
        for name in ("actors", "load", "Maintenance/Defragment"):
            assert ask(page, name) == (403, "Your roles do not permit this.")


def test_a_user_sees_only_leases_with_their_keys(browser, store):
    with logged_in(browser, store, "reader", "leases") as page:
        keys = page.locator("td[data-heading=Keys]")
        expect(keys).to_have_text(["/app/own", "/app/sharedand keys that you cannot read"])
        assert ask(page, "leases")[1]["count"] == 2
        assert ask(page, "lease", id=str(SHARED))[1]["keys"] == [b64encode(b"/app/shared").decode()]
        for lease in (FOREIGN, EMPTY, 12345):
            assert ask(page, "lease", id=str(lease)) == (404, "None of your keys has this lease.")
        for method in ("LeaseLeases", "LeaseTimeToLive", "LeaseRevoke"):
            assert ask(page, f"Lease/{method}")[0] == 404


def test_a_user_revokes_only_leases_whose_keys_they_can_all_read_and_write(browser, store):
    with logged_in(browser, store, "root", "leases") as page:
        expect(button(page, "Revoke")).to_have_count(4)
        digests = {each: ask(page, "lease", id=str(each))[1]["digest"] for each in (OWN, SHARED, FOREIGN, EMPTY)}
    for user, lease, status in (("reader", OWN, 403), ("writer", SHARED, 403), ("writer", EMPTY, 404)):
        with logged_in(browser, store, user, "leases") as page:
            assert ask(page, "revoke", id=str(lease), digest=digests[lease])[0] == status
    root = store.as_root()
    store.client.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=60, ID=0xB1), metadata=root)
    store.client.kv.Put(pb.PutRequest(key=b"/app/session", lease=0xB1), metadata=root)
    with logged_in(browser, store, "writer", "leases") as page:
        expect(page.locator("tr", has=button(page, "Revoke")).locator("code")).to_have_text(
            [f"{each:016x}" for each in (OWN, 0xB1)]
        )
        button(page, "Revoke").last.click()
        button(page.get_by_role("dialog"), "Revoke").click()
        expect(page.locator("td code")).to_have_text([f"{each:016x}" for each in (OWN, SHARED)])


def test_a_writer_changes_keys_only_within_their_prefix(browser, store):
    with logged_in(browser, store, "writer", "keys/%2f//") as page:
        expect(page.locator(".list a")).to_have_text(["app/"])
        expect(button(page, "Delete this prefix")).to_have_count(0)
        button(page, "Put a key").click()
        page.get_by_label("Key", exact=True).fill("/elsewhere")
        button(page, "Put").click()
        expect(page.get_by_role("alert")).to_have_text("Your roles do not permit this. Nothing was changed.")
        page.get_by_label("Key", exact=True).fill("/app/new/k")
        button(page, "Put").click()
        page.get_by_role("link", name="app/").click()
        page.get_by_role("link", name="new/").click()
        button(page, "Delete this prefix").click()
        button(page.get_by_role("dialog"), "Delete").click()
        expect(page.locator("#outcomes")).to_contain_text("Deleted 1 key.")


def test_levels_and_searches_cover_all_ranges_of_a_user(browser, store):
    with logged_in(browser, store, "scattered", "keys") as page:
        expect(page.get_by_text("Your roles permit reads of: /app/a, /app/own to /app/p, from z on")).to_be_visible()
        expect(page.locator(".list li")).to_have_text(["/app/2", "zebra"])
        page.get_by_role("searchbox").fill("a")
        button(page, "Search").click()
        expect(page.locator(".list li")).to_have_text(["/app/a", "/app/own", "zebra"])


def test_following_ends_with_the_permission(browser, store):
    root = store.as_root()
    with logged_in(browser, store, "loser", "keys") as page:
        button(page, "Follow live").click()
        expect(page.get_by_role("status")).to_contain_text("changes of /app/…")
        store.client.kv.Put(pb.PutRequest(key=b"/app/many/0000"), metadata=root)
        expect(page.locator(".events li")).to_have_count(1)
        store.client.auth.UserRevokeRole(pb.AuthUserRevokeRoleRequest(name="loser", role="loser"), metadata=root)
        store.client.kv.Put(pb.PutRequest(key=b"/app/many/0001"), metadata=root)
        expect(page.get_by_role("status")).to_have_text(
            "Changes are no longer followed. Your roles do not permit this."
        )
        expect(page.locator(".events li")).to_have_count(1)
        page.get_by_role("link", name="all keys").click()
        expect(page.get_by_text("Your roles permit no reads here.")).to_be_visible()
