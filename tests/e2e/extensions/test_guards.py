"""Guards see each write below their prefixes, by every route, and follow the policy of their entry."""

import json
from base64 import b64encode
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection
from threading import Semaphore

import pytest

from actcd.actors.extensions.dispatcher import CHECKS_SLICE_S
from actcd.client import Client, Delete, InvalidRequest, PermissionDenied, Put, Txn
from actcd.extension import ANONYMOUS, Caller, CallResult, Refused, guard, page
from actcd.proto.rpc_pb2 import PutRequest, PutResponse
from actcd.testing import ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, Puppet, ask, entry, logged
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


class Strict(Puppet):
    @dataclass
    class Options:
        prefix: str

    @guard(lambda options: options.prefix)
    def check(self, write):
        self.last = write
        if write.value == b"bad" or write.covers("g/kept"):
            raise Refused("not that")
        return write.value != b"mistake"


class Hasty(Strict): ...


class Lenient(Strict): ...


class Reporting(Strict): ...


class Slow(Puppet):
    @guard("s/")
    def check(self, write):
        self.keys.append(write.key)
        self.node.stopping.wait(2 * CHECKS_SLICE_S)
        assert self.permits.acquire(timeout=WAIT_S)


class Frozen(Puppet):
    @staticmethod
    @guard("/")
    def static(_write):
        raise Refused("frozen")

    @classmethod
    @guard("inner/")
    def inner(cls, _write):
        raise Refused("frozen")

    @guard("outer/")
    @classmethod
    def outer(cls, _write):
        raise Refused("frozen")


@pytest.fixture(scope="module")
def node():
    extensions = [
        entry(Reporting, options={"prefix": "g"}, guard={"report-only": True, "timeout": "60s"}),
        entry(Strict, options={"prefix": "g/"}, guard={"timeout": "60s"}),
        entry(Hasty, options={"prefix": "h/"}, guard={"timeout": "50ms"}),
        entry(Lenient, options={"prefix": "l/"}, guard={"timeout": "50ms", "on-failure": "allow"}),
        entry(Frozen, guard={"timeout": "60s"}),
        entry(Slow, guard={"timeout": "60s"}),
    ]
    with Node(extensions=extensions) as node:
        yield node


@pytest.mark.parametrize(
    "write",
    [
        lambda client: client.put("g/a", "bad"),
        lambda client: client.put("g/" + "long" * 5000, "bad", previous=True),
        lambda client: client.delete("g/kept"),
        lambda client: client.delete("a", end="g/l"),
        lambda client: client.delete("\0", end="\0"),
        lambda client: client.txn(then=[Put("other", "x"), Put("g/a", "bad")]),
        lambda client: client.txn(then=[Put("g/a", "good")], otherwise=[Txn(otherwise=[Delete(prefix="g")])]),
    ],
)
def test_a_refused_request_changes_nothing(node, write):
    revision = node.revision
    with Client(node.endpoint, headers={"actcd-extension": "1"}) as outsider:
        for client in (outsider, Hasty.at(node).client):
            with pytest.raises(InvalidRequest, match=r"Strict refuses g/.*: not that"):
                write(client)
    assert node.revision == revision


def test_the_gateway_and_elections_are_guarded(node):
    name, value, lease = b64encode(b"g/e").decode(), b64encode(b"bad").decode(), node.client.grant_lease(600)
    for path, fields in {"kv/put": {"key": name}, "election/campaign": {"name": name, "lease": lease}}.items():
        assert "Strict refuses" in ask(node, f"/v3/{path}", "POST", json.dumps({**fields, "value": value}))[1]
    assert node.dump("g/e") == {}


def test_a_guard_sees_its_part_of_a_range(node):
    node.client.put("g/z", "good")
    assert node.client.delete("g/y", end="g1") == 1
    assert Strict.at(node).last[:4] == ("g/y", b"", True, "g0")


def test_an_extension_is_not_checked_by_its_own_guard(node):
    strict = Strict.at(node)
    assert strict.run(lambda: strict.client.put("g/own", "bad"))


class Front(Puppet):
    @guard("")
    def check(self, write):
        assert self.node.is_write_pending()
        assert write.value != b"mistake"
        if write.value == b"bad" or write.covers("kept"):
            raise Refused(f"nöt from {write.peer[:9]}")

    @page("/write", method="POST")
    def write(self, request):
        self.action(request.client)

    def handle(self, message):
        if isinstance(message, CallResult):
            self.result.set_result(message.status)
        super().handle(message)


def through_the_page(node, action):
    Front.at(node).action = action
    return ask(node, "/write", "POST")


@pytest.fixture(scope="module")
def front():
    with Node(extensions=[entry(Front, guard={"timeout": "60s"})]) as node:
        node.client.put("earlier", "check")
        yield node


@pytest.mark.parametrize(
    "write",
    [
        lambda client: client.put("a", "bad"),
        lambda client: client.put("/actcd/cursors/a", "bad"),
        lambda client: client.delete(prefix="k"),
        lambda client: client.update("a", lambda _old: "bad"),
        lambda client: client.txn(then=[Put("b", "good")], otherwise=[Put("a", "bad")]),
        lambda client: client.call("Put", PutRequest(key=b"a", value=b"bad")),
    ],
)
def test_the_client_of_a_request_is_checked_by_the_extensions_own_guard(front, write):
    revision = front.revision
    status, body = through_the_page(front, write)
    assert (status, json.loads(body)["message"].endswith("nöt from 127.0.0.1")) == (400, True), body
    assert front.revision == revision


def test_the_client_of_a_request_stores_what_the_guard_accepts(front):
    def write(client):
        with client.lock("lock"):
            client.put("a", "good")

    assert (through_the_page(front, write)[0], front.client.get("a").text) == (204, "good")


def test_a_call_for_a_caller_is_checked_by_the_extensions_own_guard(front):
    actor, request = Front.at(front), PutRequest(key=b"a", value=b"bad")
    actor.result = Future()
    actor.run(lambda: actor.node.call("/etcdserverpb.KV/Put", request, PutResponse, caller=Caller("far", ANONYMOUS)))
    assert actor.result.result(WAIT_S).message == "Front refuses a: nöt from far"


def test_a_client_cannot_bring_its_own_verdict(front):
    with Client(front.endpoint, headers={"actcd-verdict-0": "0:"}) as outsider, pytest.raises(InvalidRequest):
        outsider.put("a", "bad")


@pytest.mark.parametrize(
    ("policy", "statuses"),
    [({}, [400, 400]), ({"on-failure": "allow"}, [400, 204]), ({"report-only": True}, [204, 204])],
)
def test_the_entrys_policy_applies_to_the_client_of_a_request(policy, statuses):
    with Node(extensions=[entry(Front, guard=policy)], name="policy") as node:
        writes = (lambda client: client.put("a", "bad"), lambda client: client.put("a", "mistake"))
        assert [through_the_page(node, write)[0] for write in writes] == statuses
        with pytest.raises(ExtensionError, match="AssertionError"):
            node.check_extensions()


def test_a_blocked_guard_follows_its_policy_and_delays_no_other_key(node):
    with Hasty.at(node).blocked(), Lenient.at(node).blocked(), Strict.at(node).blocked():
        with pytest.raises(InvalidRequest, match="Hasty could not check the write: no answer within"):
            node.client.put("h/a", "good")
        assert node.client.put("l/a", "bad") < node.client.put("other", "g/")
        assert Hasty.at(node).actor_inbox.empty()
    assert node.dump("h/") == {}


def test_another_client_passes_a_long_check_which_ends_with_its_call(node):
    slow = Slow.at(node)
    slow.keys, slow.permits = [], Semaphore(0)
    with ThreadPoolExecutor() as threads, Client(node.endpoint, timeout=WAIT_S) as other:
        with closing(HTTPConnection(node.endpoint)) as batch:
            puts = [{"request_put": {"key": b64encode(b"s/%d" % number).decode()}} for number in range(100)]
            batch.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
            wait_for(lambda: slow.keys, WAIT_S, "the first value is checked")
            put = threads.submit(other.put, "s/other", "")
            wait_for(lambda: not slow.actor_inbox.empty(), WAIT_S, "the other write waits")
            slow.permits.release(2)
            assert put.result(WAIT_S)
            wait_for(lambda: len(slow.keys) == 3, WAIT_S, "the transaction goes on")
        wait_for(lambda: not slow.node.is_write_pending(), WAIT_S, "the call has ended")
        slow.permits.release(100)
        assert slow.actor_inbox.wait_until_idle(WAIT_S)
    assert (slow.keys, node.dump("s/")) == (["s/0", "s/other", "s/1"], {"s/other": ""})


def test_a_guard_that_returns_false_has_failed(node):
    with pytest.raises(InvalidRequest, match="Strict could not check the write"):
        node.client.put("g/a", "mistake")
    with pytest.raises(ExtensionError, match="refuses by raising Refused"):
        node.check_extensions()


def test_a_write_waits_for_a_guard_that_restarts(node):
    crashed = Strict.at(node)
    crashed.actor_ref.tell(lambda: 1 / 0)
    assert crashed.ended.wait(60)
    with pytest.raises(ExtensionError):
        node.check_extensions()
    with pytest.raises(InvalidRequest, match="not that"):
        node.client.put("g/a", "bad")


def test_report_only_logs_and_counts(node):
    assert node.client.put("gx", "bad")
    assert logged(node, "extension-guard-reported")
    assert 'actcd_extension_guarded_writes_total{extension="Reporting",result="reported"}' in ask(node, "/metrics")[1]


@pytest.mark.parametrize("key", ["/a", "inner/a", "outer/a"])
def test_static_and_class_methods_are_guards_too(node, key):
    with pytest.raises(InvalidRequest, match="frozen"):
        node.client.put(key, "")


def test_only_extensions_put_cursors_past_a_guard(node):
    other = Lenient.at(node)
    follower = other.run(lambda: other.node.follow("followed/", lambda _changes: None))
    wait_for(lambda: node.client.get(follower.cursor_key), WAIT_S, "the cursor is stored")
    with pytest.raises(InvalidRequest, match="frozen"):
        node.client.put(follower.cursor_key, "1")


def test_permissions_are_checked_first():
    class_entry = entry(Strict, options={"prefix": "g/"}, guard={"timeout": "60s"})
    with Node(name="secured", extensions=[class_entry], auth=True, data={"g/a": "good"}) as node:
        node.client.admin.add_user("guest", "password")
        with Client(node.endpoint, user="guest:password") as guest, pytest.raises(PermissionDenied):
            guest.put("g/a", "bad")
        assert Strict.at(node).last.user == "root"
