"""On the tutorial's cluster, each command and each view gives the result of an open cluster, or the due refusal."""

import os
import re
import shutil
import signal
from contextlib import contextmanager

import pytest

from actcd.cli.cert.authority import IMPORT_WORD
from tests.console.browsing import expect, visiting
from tests.console.command_rows import ROWS
from tests.console.tutorial_cluster import ADMINISTRATOR, MACHINE_ROOT, SHOP, TutorialCluster

pytestmark = [pytest.mark.console, pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")]

PERSONS = {"open": ADMINISTRATOR, "administrator": ADMINISTRATOR, "few_rights": SHOP, "machine_root": MACHINE_ROOT}
VIEWS = {
    "Overview": ("3 members, led by node", ""),
    "Load": ("requests", None),
    "Actors": ("ArchiveActor", None),
    "Keys": ("/shop/", "Your roles permit reads of: /shop/"),
    "Space": ("live", "You cannot read all keys here"),
    "Leases": ("/shop/session", ""),
    "Access": ("/shop/", ""),
}
"""A text of each view, and another for the user with few rights if that differs. None: only root has the view."""


@pytest.fixture(scope="module", params=PERSONS)
def case(request):
    with TutorialCluster(is_open=request.param == "open") as cluster:
        cluster.found()
        yield cluster, PERSONS[request.param]


@contextmanager
def console_of(browser, cluster, person, number):
    """Open a member's console with the file that `actcd cert` writes for browsers."""
    origin = f"{cluster.scheme}://{cluster.clients[number]}"
    own = {"origin": origin, "pfxPath": cluster.home / f"certs/users/{person.user}.p12", "passphrase": IMPORT_WORD}
    tls = {} if cluster.is_open else {"client_certificates": [own], "ignore_https_errors": True}
    with visiting(browser, f"{origin}/console/", **tls) as page:
        yield page


def test_every_view(browser, case):
    cluster, person = case
    cluster.administer("actcd put /shop/session 1 --lease $(actcd lease grant 3600 | cut -d' ' -f2)")
    with console_of(browser, cluster, person, 1) as page:
        views = {title: texts for title, texts in VIEWS.items() if person != SHOP or texts[1] is not None}
        expect(page.locator("header nav a")).to_have_text(list(views))
        expect(page.locator("#visitor")).to_have_text("" if cluster.is_open else person.user)  # without "Log out"
        for title, (result, refusal) in views.items():
            page.locator("header nav a", has_text=title).click()
            expect(page.locator("header [aria-current]")).to_have_text(title)
            expect(page.locator("body")).to_contain_text(refusal if person == SHOP and refusal else result)
        page.locator("header nav a", has_text="Keys").click()
        page.get_by_role("link", name="/shop/").click()
        page.get_by_role("link", name="tea").click()
        expect(page.locator(".value pre")).to_have_text("3")
        page.get_by_role("button", name="archive").click()
        expect(page.locator(".value")).to_contain_text("Put at revision 2")


def test_each_overview_knows_all_members(browser, case):
    for number in (1, 2, 3):
        with console_of(browser, *case, number) as page:
            rows = page.locator("tr", has=page.locator(".role"))
            expect(rows).to_have_text([re.compile(r"(leader|follower)\d+3\.7\..*B.* .?s(yes)$")] * 3)
            expect(page.locator(".role.leader")).to_have_count(1)
            expect(page.locator(".notice", has_not_text="slow disk")).to_have_count(0)


def test_a_frozen_member_shows_in_its_own_console_and_in_the_others(browser, case):
    cluster, _ = case
    with console_of(browser, *case, 1) as other, console_of(browser, *case, 3) as own:
        expect(own.locator("h1")).to_contain_text("led by")
        notices = other.get_by_text("node3 does not respond"), own.get_by_text("This member has stopped responding")
        cluster.members[3].send_signal(signal.SIGSTOP)
        try:
            for notice in notices:
                expect(notice).to_be_visible()
        finally:
            cluster.members[3].send_signal(signal.SIGCONT)
        for notice in notices:
            expect(notice).to_be_hidden()
    cluster.administer("actcd cluster wait && grep member-paused node3.log")


def test_every_command(case):
    cluster, person = case
    faults = []
    for row in ROWS:
        (cluster.stop if row.offline else cluster.start)(3)
        if row.before:
            cluster.variables["IT"] = cluster.administer(row.before)
        is_refused = person == SHOP and bool(row.refusal)
        pattern = row.refusal if is_refused else row.result
        if row.with_tls and not cluster.is_open:
            pattern = row.with_tls
        code, output = cluster.run(person, f"actcd {row.line}", pattern if row.lasts else "")
        has_right_code = row.lasts if code is None else bool(code) == (is_refused or row.fails)
        if not has_right_code or not re.search(pattern, output, re.MULTILINE) or "Traceback" in output:
            faults.append(f"$ actcd {row.line}\n{output[-700:]}[exit {code}, expected {pattern!r}]")
        if person == MACHINE_ROOT and row.line == "archive run second":  # a writer keeps its own archive
            assert {path.stat().st_uid for path in (cluster.home / "second").rglob("*")} == {0}
            shutil.rmtree(cluster.home / "second")
        assert cluster.foreign_files() == [], row.line
    assert not faults, "\n".join(faults)

    cluster.stop(1, 2, 3)
    cluster.start(1, 2, 3)
    cluster.administer("actcd put last 1 && until actcd archive get backup last | grep -qx 1; do sleep 0.2; done")
