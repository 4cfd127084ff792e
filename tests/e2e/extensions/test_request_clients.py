"""The clients of requests share a connection, and nothing else."""

import json
import socket
from contextlib import closing
from http.client import HTTPConnection

import pytest

from actcd.client import Client, Closed, EtcdError
from actcd.extension import ObservedCalls, page
from actcd.proto.rpc_pb2 import RangeRequest, WatchRequest
from actcd.testing import Node
from tests.e2e.extensions.helpers import WAIT_S, Puppet, ask, entry
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


class Runner(Puppet):
    """Its page runs the test's `work` with the request's client."""

    observes_calls = True

    def setup(self):
        super().setup()
        self.calls, self.dials_count, dial = [], 0, self.node.links._dial

        def counted_dial(peer):
            self.dials_count += 1
            return dial(peer)

        self.node.links._dial = counted_dial

    @page("/run", public=True)
    def serve(self, request):
        self.result = self.work(request.client)

    def handle(self, message):
        if isinstance(message, ObservedCalls):
            self.calls += message.calls
        super().handle(message)


@pytest.fixture(scope="module")
def node():
    with Node(extensions=[entry(Runner)], auth=True) as node:
        admin, node.tokens = node.client.admin, {"": None}
        for name in ("ann", "bob"):
            admin.add_user(name, "password")
            admin.add_role(name)
            admin.grant_permission(name, "readwrite", prefix=f"{name}/")
            admin.grant_role(name, name)
        for name in ("ann", "bob"):
            login = json.dumps({"name": name, "password": "password"})
            node.tokens[name] = json.loads(ask(node, "/v3/auth/authenticate", "POST", login)[1])["token"]
        yield node


def run(node, user, work):
    """Return the status and the caller's address, when the request's client has been closed."""
    runner = Runner.at(node)
    runner.work = work
    with closing(HTTPConnection(node.endpoint, timeout=WAIT_S)) as connection:
        connection.request("GET", "/run", headers={"authorization": node.tokens[user]} if user else {})
        address = "{}:{}".format(*connection.sock.getsockname())
        status = connection.getresponse().status
    runner.run(lambda: None)
    return status, address


def test_callers_share_one_connection_but_neither_permissions_nor_addresses(node):
    runner, users = Runner.at(node), ["ann", "bob", "", "ann"]
    run(node, "ann", lambda client: client.get("ann/first"))
    dials_count = runner.dials_count
    statuses, addresses = zip(
        *(run(node, each, lambda client: client.get("ann/shared")) for each in users), strict=True
    )
    assert statuses == (204, 403, 401, 204)
    assert runner.dials_count == dials_count

    def audited():
        return [(call.user, call.peer) for call in runner.calls if b"ann/shared" in call.request]

    wait_for(lambda: len(audited()) == len(users), WAIT_S, "the reads are audited")
    assert audited() == list(zip(users, addresses, strict=True))


def test_streams_and_unknown_methods_have_the_address_of_the_caller(node):
    def work(client):
        client.watch("ann/watched")
        with pytest.raises(EtcdError):
            client.call("/no.Such/Method", RangeRequest(), response=RangeRequest)

    status, address = run(node, "ann", work)
    calls = Runner.at(node).calls
    expected = {"/etcdserverpb.Watch/Watch", "/no.Such/Method"}
    wait_for(lambda: expected <= {call.method for call in calls if call.peer == address}, WAIT_S, "both are audited")
    assert status == 204


def test_other_clients_cannot_choose_their_address(node):
    with Client(node.endpoint, token=node.tokens["ann"], headers={"actcd-caller-peer": "elsewhere"}) as client:
        client.get("ann/forged")
    calls = Runner.at(node).calls
    wait_for(lambda: any(b"ann/forged" in call.request for call in calls), WAIT_S, "the read is audited")
    assert {call.peer[:10] for call in calls if b"ann/forged" in call.request} == {"127.0.0.1:"}


def test_locks_leases_watches_and_the_client_end_with_the_response(node):
    def work(client):
        lock = client.lock("ann/lock")
        lock.acquire()
        lease = client.lease(600)
        client.put("ann/leased", "", lease=lease)
        return client, lock, lease, client.watch("ann/watched")

    assert run(node, "ann", work)[0] == 204
    client, lock, lease, watch = Runner.at(node).result
    assert (lock.lost, lease.lost, list(watch)) == (True, True, [])
    assert node.client.count(prefix="ann/l") == 0
    with pytest.raises(Closed):
        client.get("ann/later")
    client.close()
    assert run(node, "bob", lambda client: client.get("bob/later"))[0] == 204


def test_an_open_stream_ends_with_its_connection(node):
    def work(client):
        stream = client.stream("Watch", WatchRequest(create_request={"key": b"ann/streamed"}))
        assert next(stream).created
        return stream

    assert run(node, "ann", work)[0] == 204
    node.client.put("ann/streamed", "")
    with pytest.raises(EtcdError):
        next(Runner.at(node).result)


def test_a_connection_that_has_ended_while_it_was_idle_is_replaced(node):
    run(node, "ann", lambda client: client.get("ann/first"))
    Runner.at(node).node.links._spares[0]._socket.shutdown(socket.SHUT_RDWR)
    assert run(node, "ann", lambda client: client.put("ann/next", ""))[0] == 204


def test_further_connections_add_no_refused_call_to_the_audit_log(node):
    def work(client):
        client.get("ann/first")
        client.watch("ann/second")

    run(node, "ann", lambda client: client.get("ann/first"))
    status, address = run(node, "ann", work)
    calls = Runner.at(node).calls
    wait_for(lambda: any(b"ann/second" in call.request for call in calls), WAIT_S, "the watch is audited")
    assert status == 204
    assert {(call.user, call.status.code) for call in calls if call.peer == address} == {("ann", 0)}
