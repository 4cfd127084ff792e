"""Revisions, ids and commands are written as the commands write them, and work when they are pasted."""

import os
import re
import subprocess
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from actcd.cli.cert.authority import IMPORT_WORD
from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import (
    CONSOLE,
    PHONE,
    button,
    expect,
    expect_no_overflow,
    extension,
    follow,
    log_in_by_hand,
    visiting,
)
from tests.console.stores import Store, store_in
from tests.e2e.client import connect
from tests.e2e.forked import run_command
from tests.e2e.harness import Server, actcd, initial_cluster, reserve_port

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


def two_members(stack, folder, scheme, security):
    """Start them, with a listener of *scheme* beside that of the tests.  Return them by its URL."""
    members = [stack.enter_context(closing(Server(actcd(), folder / name, name=name))) for name in "ab"]
    urls = [f"{scheme}://127.0.0.1:{stack.enter_context(reserve_port()).getsockname()[1]}" for _ in members]
    for member, url in zip(members, urls, strict=True):
        member.settings = {
            **extension(changes=True),
            "heartbeat-interval": 300,
            "election-timeout": 4000,
            "initial-cluster": initial_cluster(members),
            "listen-client-urls": f"http://{member.endpoint},{url}",
            "advertise-client-urls": url,
            "client-transport-security": security,
        }
        member.launch()
    for member in members:
        member.wait_until_ready(90)
    return dict(zip(urls, members, strict=True))


@pytest.mark.parametrize(
    ("scheme", "user", "by_certificate"),
    [("http", "-o'ne  $(x)", False), ("https", "root", False), ("https", "root", True)],
)
def test_the_shown_command_works_with_authentication(browser, tmp_path, scheme, user, by_certificate):
    (listed := tmp_path / "listed.yaml").write_text("members: [a=https://127.0.0.1:1]")  # only for its host
    made = run_command(["cert", f"--config-file={listed}", f"--dir={tmp_path / 'certs'}", "--user=root"], {})
    assert made.returncode == 0, made
    own = tmp_path / "certs/users"
    files = {"cert-file": "127.0.0.1/member.pem", "key-file": "127.0.0.1/member.key"}
    files |= {"trusted-ca-file": "ca.pem"} if by_certificate else {}
    security = {name: str(tmp_path / "certs" / file) for name, file in files.items()}
    with ExitStack() as stack:
        members = two_members(stack, tmp_path, scheme, security | {"client-cert-auth": by_certificate})
        clients = {url: stack.enter_context(connect(member.endpoint)) for url, member in members.items()}
        statuses = {url: client.maintenance.Status(pb.StatusRequest()) for url, client in clients.items()}
        (url,) = (url for url, status in statuses.items() if status.leader != status.header.member_id)
        Store(members[url], clients[url]).enable_auth(*{"root", user})
        certificates = [{"origin": url, "pfxPath": own / "root.p12", "passphrase": IMPORT_WORD}] * by_certificate
        with visiting(browser, f"{url}/console/", ignore_https_errors=True, client_certificates=certificates) as page:
            if not by_certificate:
                log_in_by_hand(page, user, user)
            variables = {"PATH": f"{Path(sys.executable).parent}:{os.defpath}", "ETCDCTL_DIAL_TIMEOUT": "30s"}
            variables |= {} if by_certificate else {"ETCDCTL_PASSWORD": user}  # instead of the terminal's prompt
            line = ["bash", "-c", page.locator(".way code").inner_text()]
            done = subprocess.run(line, cwd=tmp_path, env=variables, capture_output=True, timeout=60, check=False)
            assert done.returncode == 0, done
            expect(button(page, "Make leader")).to_be_visible()


def test_a_key_is_put_under_the_name_that_is_shown(browser, tmp_path):
    with store_in(tmp_path) as store, visiting(browser, store.url("keys/n%0al%2f//")) as page:
        button(page, "Put a key").click()
        field = page.get_by_label("Key", exact=True)
        field.fill(field.input_value() + "x\\x20")
        button(page, "Put").click()
        expect(page.locator(".list li")).to_have_text(["x\\x20"])
