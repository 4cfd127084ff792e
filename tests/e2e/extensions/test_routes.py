"""Declared routes, and the clients of an extension, while authentication is on."""

import json
import socket

import pytest
from google.protobuf.wrappers_pb2 import BytesValue, StringValue
from prometheus_client import Counter, Gauge, Histogram

from actcd.client import Client, EtcdError, PermissionDenied, Unauthenticated
from actcd.extension import ObservedCalls, PageRequest, page
from actcd.testing import ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, Puppet, ask, entry, logged
from tests.e2e.extensions.shop import Shop
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


class Old(Puppet):
    pages = ("/old", "/old/open")
    methods = ("/old.Old/Call",)
    streams = ("/old.Old/Stream",)
    public_routes = ("/old/open", "/closed")
    observes_calls = True

    def setup(self):
        super().setup()
        self.client, self.calls = b"an attribute of its own", []

    def handle(self, message):
        if isinstance(message, PageRequest):
            self.node.answer_http(message, 200, self.client)
        elif isinstance(message, ObservedCalls):
            self.calls += message.calls


class Closed(Old):
    pages = ("/closed",)
    methods = streams = ()


class Decorated(Puppet):
    public_routes = ("/decorated",)

    @page("/decorated")
    def decorated(self, _request):
        return "decorated"


@pytest.fixture(scope="module")
def node():
    extensions = [entry(Shop), entry(Old), entry(Decorated), entry(Closed, require_login=True)]
    with Node(extensions=extensions, auth=True, data={"secret": "s", "own/a": "a"}) as node:
        admin = node.client.admin
        admin.add_user("us%41ér", "password")
        admin.add_role("own")
        admin.grant_permission("own", "read", prefix="own/")
        admin.grant_role("us%41ér", "own")
        login = json.dumps({"name": "us%41ér", "password": "password"})
        node.token = json.loads(ask(node, "/v3/auth/authenticate", "POST", login)[1])["token"]
        yield node


def test_a_page_needs_a_login_and_acts_as_its_caller(node):
    assert ask(node, "/read?key=own/a")[0] == 401
    assert json.loads(ask(node, "/read?key=own/a", token=node.token)[1]) == {"user": "us%41ér", "text": "a"}
    statuses = [ask(node, f"/read{query}", token=node.token)[0] for query in ("?key=secret", "?key=own/b", "")]
    assert statuses == [403, 404, 400]
    calls = Old.at(node).calls
    wait_for(lambda: any(b"own/b" in call.request for call in calls), WAIT_S, "the read is audited")
    assert {(call.user, call.peer[:10]) for call in calls if b"own/b" in call.request} == {("us%41ér", "127.0.0.1:")}


def test_a_public_page_opens_neither_keys_nor_other_verbs(node):
    assert ask(node, "/open/a/b") == (200, "/open/a/b")
    assert [ask(node, "/open/?key")[0], ask(node, "/open/", "PUT", "1")[0], ask(node, "/open/", "POST")[0]] == [
        401,
        401,
        405,
    ]


def test_an_exception_fails_only_its_request_and_the_test(node):
    shop = Shop.at(node)
    assert [ask(node, "/open/", "PUT", body, node.token)[0] for body in ("0", "{", "2")] == [500, 400, 201]
    assert Shop.at(node) is shop
    with pytest.raises(ExtensionError, match="ZeroDivisionError"):
        node.check_extensions()


def test_methods_and_streams_need_a_login(node):
    asked = StringValue(value="own/a")
    with Client(node.endpoint) as anonymous, Client(node.endpoint, token=node.token) as user:
        with pytest.raises(Unauthenticated):
            anonymous.call("/shop.Shop/Read", asked, response=StringValue)
        with pytest.raises(Unauthenticated):
            list(anonymous.stream("/shop.Shop/Echo", asked, response=StringValue))
        assert user.call("/shop.Shop/Read", asked, response=StringValue).value == "a"
        assert list(user.stream("/shop.Shop/Echo", asked, response=StringValue)) == [asked]
        with pytest.raises(PermissionDenied):
            user.call("/shop.Shop/Read", StringValue(value="secret"), response=StringValue)


def test_an_undecodable_or_refused_message_fails_only_its_call(node):
    shop = Shop.at(node)
    with Client(node.endpoint, token=node.token) as user:
        with pytest.raises(EtcdError, match="Error parsing message"):
            user.call("/shop.Shop/Read", BytesValue(value=b"\xff"), response=StringValue)
        with pytest.raises(EtcdError, match="nothing to echo"):
            list(user.stream("/shop.Shop/Echo", StringValue(), response=StringValue))
    assert Shop.at(node) is shop


def test_listed_routes_need_a_login(node):
    assert (ask(node, "/old")[0], ask(node, "/old", token=node.token)) == (401, (200, "an attribute of its own"))
    with Client(node.endpoint) as anonymous:
        with pytest.raises(Unauthenticated):
            anonymous.call("/old.Old/Call", StringValue(), response=StringValue)
        with pytest.raises(Unauthenticated):
            list(anonymous.stream("/old.Old/Stream", StringValue(), response=StringValue))


def test_public_routes_are_open_unless_the_operator_closes_them(node):
    assert [ask(node, path)[0] for path in ("/old/open", "/decorated", "/closed")] == [200, 200, 401]
    assert ask(node, "/closed", token=node.token)[0] == 200


def test_the_client_has_watches_and_locks(node):
    client = Shop.at(node).client
    with client.watch("large") as watch, client.lock("lock"):
        client.put("large", b"x" * 1_000_000)
        assert len(watch.next(WAIT_S).value) == 1_000_000


def test_a_request_leaves_the_mailbox_with_its_client(node):
    shop = Shop.at(node)
    with shop.blocked():
        with socket.create_connection(("127.0.0.1", node.port)) as client:
            client.sendall(b"GET /open/ HTTP/1.1\r\nhost: localhost\r\n\r\n")
            wait_for(lambda: not shop.actor_inbox.empty(), WAIT_S, "the request waits")
        wait_for(shop.actor_inbox.empty, WAIT_S, "the request is withdrawn")


def test_metrics_are_shown_while_the_extension_is_blocked(node):
    shop = Shop.at(node)
    Counter("orders", "Orders.", ["item"], registry=shop.node.registry).labels('"tea"').inc(2)
    Histogram("prices", "Prices.", buckets=[5], registry=shop.node.registry).observe(3)
    Gauge("etcd_server_has_leader", "The member's name.", registry=shop.node.registry)
    lines = {'orders_total{extension="Shop",item="\\"tea\\""} 2', 'prices_bucket{extension="Shop",le="5.0"} 1'}
    with shop.blocked():
        wait_for(lambda: lines <= set(ask(node, "/metrics")[1].splitlines()), WAIT_S, "the metrics are shown")
    with pytest.raises(ExtensionError, match="the member uses it"):
        node.check_extensions()


def test_a_log_line_has_its_own_event(node):
    Shop.at(node).node.logger.bind(item="tea").info("sold out", event="shop-sold-out")
    assert logged(node, "shop-sold-out")[0].endswith("sold out event=shop-sold-out extension=Shop item=tea")


def test_the_client_of_a_request_logs_no_connection(node, caplog):
    with caplog.at_level("INFO", "actcd.client"):
        assert ask(node, "/read?key=own/a", token=node.token)[0] == 200
    assert "connected to this member" not in caplog.text
