"""The end of a session: it gets no more data, each tab shows the login, and the next user inherits nothing."""

import signal
from base64 import b64encode

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import (
    button,
    expect,
    follow,
    log_in_by_hand,
    new_tab,
    set_hidden,
    visiting,
    wait_for_responses,
)
from tests.console.stores import store_in

pytestmark = pytest.mark.console

SECRET = "keys/hush%2f/hush%2fkey/"


@pytest.fixture
def store(tmp_path):
    with store_in(tmp_path) as started:
        started.put(b"hush/key", b"secret")
        started.enable_auth("root", "ann", "bob")
        yield started


@pytest.fixture
def page(browser, store):
    """Yield a tab in which ann has opened the secret."""
    with visiting(browser, store.url(SECRET)) as opened:
        log_in_by_hand(opened, "ann", "ann")
        expect(opened.locator(".value pre")).to_have_text("secret")
        yield opened


def change_password(store, user):
    request = pb.AuthUserChangePasswordRequest(name=user, password="new")
    store.client.auth.UserChangePassword(request, metadata=store.as_root())


def log_out_in_another_tab(store, page):
    other = new_tab(page.context, store.url("overview"))
    button(other, "Log out").click()
    expect(other.get_by_label("Password")).to_be_visible()


def expect_only_the_login(page):
    expect(page.get_by_label("Password")).to_be_visible()
    assert [word for word in ("secret", "hush", ">ann") if word in page.content() + page.url] == []


ENDS = pytest.mark.parametrize(
    "end", [log_out_in_another_tab, lambda store, _: change_password(store, "ann")], ids=["logout", "password"]
)


@ENDS
def test_a_request_that_waits_for_changes_gets_none_after_the_end(store, page, end):
    """The page would cancel its own request, so the test sends one."""
    revision = store.client.kv.Put(pb.PutRequest(key=b"k"), metadata=store.as_root()).header.revision
    question = {"key": b64encode(b"hush/key").decode(), "revision": str(revision + 1)}
    page.evaluate("async (it) => { window.tail = (await import('./api.js')).ask('tail', it) }", question)
    store.wait_for_watchers(1)
    end(store, page)
    store.client.kv.Put(pb.PutRequest(key=b"hush/key", value=b"later"), metadata=store.as_root())
    assert page.evaluate("tail")["events"] == []


@ENDS
def test_each_tab_shows_the_login(store, page, end):
    following, hidden = (new_tab(page.context, store.url(SECRET)) for _ in range(2))
    follow(following)
    expect(hidden.locator(".value pre")).to_have_text("secret")
    set_hidden(hidden, is_hidden=True)
    end(store, page)
    for tab in (page, following, hidden):
        expect_only_the_login(tab)


def test_a_new_password_of_another_user_disturbs_nothing(store, page):
    follow(page)
    button(page, "Edit").click()
    page.get_by_label("Value").fill("typed")
    change_password(store, "bob")
    wait_for_responses(page, "session")
    store.client.kv.Put(pb.PutRequest(key=b"hush/new", value=b"later"), metadata=store.as_root())
    expect(page.locator(".events li")).to_contain_text(["later"])
    expect(page.get_by_label("Value")).to_have_value("typed")


@pytest.mark.parametrize("reloads", [False, True])
def test_an_address_returns_only_for_its_user(store, page, reloads):
    page.get_by_role("link", name="Leases").click()
    page.goto(store.url(SECRET))
    for user, heading in (("ann", "Keys"), ("bob", "One member")):
        button(page, "Log out").click()
        expect_only_the_login(page)
        if reloads:
            page.reload()
        log_in_by_hand(page, user, user)
        expect(page.locator("h1")).to_contain_text(heading)
    page.evaluate("new Promise((done) => { addEventListener('hashchange', () => done()); history.go(-2); })")
    expect(page.locator("h1")).to_contain_text("One member")
    assert "hush" not in page.url


def test_a_tab_that_has_missed_the_logout_keeps_nothing_for_the_next_user(store, page):
    button(page, "Edit").click()
    page.request.post(store.url("").replace("#", "api/login"), data={"name": "bob", "password": "bob"})
    expect(page.locator("#visitor")).to_contain_text("bob")
    expect(page.locator("h1")).to_contain_text("One member")
    assert [word for word in ("secret", "hush") if word in page.content() + page.url] == []


def test_a_dialog_gives_way_to_the_login_and_returns_with_its_text(store, page):
    button(page, "Edit").click()
    page.get_by_label("Value").fill("typed")
    held = []
    page.route("**/KV/Txn", lambda route: held.append(route), times=1)  # noqa: PLW0108 - Playwright inspects it
    button(page, "Put").click()
    change_password(store, "ann")
    expect_only_the_login(page)
    with page.expect_response("**/KV/Txn"):
        held[0].continue_()
    log_in_by_hand(page, "ann", "new")
    expect(page.get_by_role("alert")).to_have_text("The session had ended. Nothing was changed.")
    expect(page.locator("dialog:modal textarea")).to_have_value("typed")
    button(page, "Put").click()
    expect(page.locator(".value pre")).to_have_text("typed")


def test_a_dialog_counts_again_after_the_login(store, page):
    button(page, "Delete this prefix").click()
    expect(page.get_by_role("dialog")).to_contain_text("This deletes 1 key,")
    change_password(store, "ann")
    expect_only_the_login(page)
    store.client.kv.Put(pb.PutRequest(key=b"hush/new"), metadata=store.as_root())
    log_in_by_hand(page, "ann", "new")
    expect(page.get_by_role("dialog")).to_contain_text("This deletes 2 keys,")


@pytest.mark.parametrize("address", ["keys//k/", "space"])
def test_the_notice_of_a_silent_member_ends_when_it_is_back(browser, tmp_path, address):
    with store_in(tmp_path) as store, visiting(browser, store.url("access")) as page:
        store.put(b"k", b"v")
        expect(page.get_by_text("Authentication is off")).to_be_visible()
        store.server.stop()
        page.goto(store.url(address))
        notice = page.get_by_text("This member has stopped responding")
        expect(notice).to_be_visible()
        expect(page.locator("#said")).to_have_text("The member does not respond.")
        store.server.start()
        expect(notice).to_be_hidden()
        expect(page.locator("main")).to_contain_text("1 key")
        expect(page.locator("#said")).to_be_empty()


def test_an_idle_tab_notices_a_frozen_member_and_its_return(browser, tmp_path):
    with store_in(tmp_path) as store, visiting(browser, store.url("keys")) as page:
        expect(page.locator(".total")).to_have_text("0 keys")
        notice = page.get_by_text("This member has stopped responding")
        store.server.process.send_signal(signal.SIGSTOP)
        try:
            expect(notice).to_be_visible()
        finally:
            store.server.process.send_signal(signal.SIGCONT)
        expect(notice).to_be_hidden()
