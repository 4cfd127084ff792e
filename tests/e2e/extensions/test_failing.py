"""Guards, pages, followers and backups that keep failing are shown as that, and healthy ones that take long are not."""

import json
import threading
from urllib.request import Request, urlopen

import pykka
import pytest

from actcd.client import InvalidRequest, PermissionDenied, Unavailable
from actcd.extension import Refused, guard, page
from actcd.testing import ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, Puppet, ask, entry, logged
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


class Divider(Puppet):
    @page("/divide", method="POST")
    def divide(self, request):
        return 1 / request.json()

    @guard("divisor")
    def check(self, write):
        if 1 / int(write.value) < 0:
            raise Refused("negative")


class Dependent(Puppet):
    error = None

    @page("/ask", method="POST")
    @guard("divisor")
    def check(self, _request):
        raise self.error


class Late(Puppet):
    @guard("late")
    def check(self, _write):
        wait_for(lambda: not self.node.is_write_pending(), WAIT_S, "the write is given up")


class Backlog(Puppet):
    def setup(self):
        super().setup()
        self.permits, self.seen = threading.Semaphore(0), []

    def take(self, changes):
        self.seen.append(changes.revision)
        assert self.permits.acquire(timeout=WAIT_S)


def failing(node):
    lines = ask(node, "/metrics")[1].splitlines()
    return [line.split('"')[1] for line in lines if line.startswith("actcd_extension_failing") and line.endswith(" 1")]


def put(node, value, key="divisor"):
    with pytest.raises(InvalidRequest):
        node.client.put(key, value)


@pytest.mark.parametrize(
    ("handler", "send"), [("divide", lambda node, value: ask(node, "/divide", "POST", value)), ("check", put)]
)
def test_a_route_or_guard_that_raises_at_each_request_is_failing_until_it_answers(handler, send):
    with Node(extensions=[entry(Divider, guard={"timeout": "60s"})]) as node:
        for _ in range(4):
            send(node, "0")
        node.advance("61s")
        assert failing(node) == []
        send(node, "0")
        assert failing(node) == ["Divider"]
        assert f"handler={handler}" in logged(node, "extension-failing")[0]
        send(node, "-1")
        wait_for(lambda: failing(node) == [], WAIT_S, "the success, which follows the response, is noted")
        with pytest.raises(ExtensionError):
            node.check_extensions()


@pytest.mark.parametrize("is_guard", [False, True])
@pytest.mark.parametrize("error", [pykka.ActorDeadError, pykka.Timeout, Unavailable, PermissionDenied])
def test_a_worker_or_store_that_is_down_counts_and_a_callers_lack_of_permission_does_not(error, is_guard):
    with Node(extensions=[entry(Dependent, guard={"timeout": "60s"})]) as node:
        Dependent.at(node).error = error("down")
        for _ in range(5):
            node.advance("16s")
            put(node, "") if is_guard else ask(node, "/ask", "POST", "")
        assert failing(node) == (["Dependent"] if is_guard or error is not PermissionDenied else [])


def test_a_guard_that_always_misses_its_timeout_is_failing():
    with Node(extensions=[entry(Late, guard={"timeout": "50ms"})]) as node:

        def is_failing():
            put(node, "", "late")
            node.advance("61s")
            return failing(node)

        wait_for(is_failing, WAIT_S, "it counts as failing")


def test_a_follower_with_a_long_backlog_does_not_hang_until_one_call_takes_a_minute():
    with Node(extensions=[entry(Backlog)]) as node:
        actor = Backlog.at(node)
        actor.run(lambda: actor.node.follow("k", actor.take, cursor=None))
        wait_for(lambda: actor.seen, WAIT_S, "the reload is delivered")
        for number in range(3):
            node.client.put("k", number)
        for count in (2, 3):
            actor.permits.release()
            wait_for(lambda count=count: len(actor.seen) == count, WAIT_S, "the next change is delivered")
            node.advance("40s")
            assert failing(node) == []
        node.advance("30s")
        assert failing(node) == ["Backlog"]
        actor.permits.release(2)


def test_a_backup_that_cannot_be_written_is_failing_and_the_console_says_so(tmp_path):
    folder = tmp_path / "backups"
    backup = {"actor": "actcd.extensions.backup:BackupActor", "options": {"folder": str(folder), "every-s": 20}}
    with Node(extensions=[backup, {"actor": "actcd.extensions.console.actor:ConsoleActor"}]) as node:
        wait_for(lambda: list(folder.glob("*.db")), WAIT_S, "the first backup")
        folder.rename(tmp_path / "away")
        node.advance("100s")
        assert failing(node) == ["BackupActor"]
        node.advance("2s")
        request = Request(f"{node.url}/console/api/overview", b"{}", {"content-type": "application/json"})
        with urlopen(request, timeout=WAIT_S) as response:
            titles = [notice["title"] for notice in json.load(response)["notices"]]
        assert "The extension BackupActor keeps failing at its work" in titles
        folder.mkdir()
        node.advance("21s")
        wait_for(lambda: not failing(node), WAIT_S, "a backup succeeds")
