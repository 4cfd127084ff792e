"""Extensions start and end with terms, crashes and the configuration file."""

import json
import signal

import pytest
from google.protobuf.wrappers_pb2 import StringValue

from actcd.actors.extensions.member_client import MemberClient
from actcd.client import Client, Closed, InvalidRequest, NotSupported, Unavailable
from actcd.client.methods import PUT
from actcd.extension import ExtensionActor, page, rpc
from actcd.testing import Cluster, ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, Puppet, ask, entry
from tests.e2e.harness import CONFIG_FILE_NAME, Server, actcd, on_threads, run_etcdctl, running, wait_for

pytestmark = pytest.mark.e2e


class Leading(Puppet):
    leader_only = True

    @page("/term")
    def term(self, _request):
        return self.node.term


class Greeter(ExtensionActor):
    @rpc("/test.Greeter/Greet")
    def greet(self, _request):
        return StringValue(value=f"{self.actor_urn} {self.client.count(prefix='none')}")


def test_a_life_ends_with_its_term_however_busy_it_is():
    with Cluster(extensions=[entry(Leading), entry(Puppet)], settings={"election-timeout": 2000}) as cluster:
        old, new = cluster.leader, cluster.followers[0]
        leading, plain, handled = Leading.at(old), Puppet.at(old), []
        term = leading.node.term
        assert leading.client.put("key", "in time")
        assert ask(new, "/term") == (503, "the extension Leading runs only on the leader\n")
        with leading.blocked(), plain.blocked():
            leading.actor_ref.tell(lambda: handled.append("late"))
            old.client.admin.move_leader(new.member_id)
            wait_for(lambda: not plain.node.is_leader and not leading.node.is_leader, WAIT_S, "both know")
            with pytest.raises(Closed, match="term has ended"):
                leading.client.put("key", "late")
        assert leading.ended.wait(WAIT_S)
        assert (handled, leading.node.term, leading.node.stopping.is_set()) == ([], term, True)
        assert int(ask(cluster.leader, "/term")[1]) > term
        for node in (old, new):  # a write that was on its way when the term ended
            links = Puppet.at(node).node.links
            with MemberClient(lambda links=links: links._dial(""), "", {"actcd-led-term": str(term)}) as late:
                outcome = late._caller.connect(float("inf"), "").ask(PUT, b"\x0a\x03key", float("inf"))
            assert "proposal dropped" in outcome.message
        assert new.dump() == {"key": "in time"}


def test_a_crash_runs_teardown_closes_the_client_and_fails_the_test():
    def crash():
        with Node(extensions=[entry(Puppet)]) as node:
            puppet = Puppet.at(node)
            puppet.client.put("alive", "", lease=puppet.client.lease(600))
            puppet.actor_ref.tell(lambda: 1 / 0)
            wait_for(lambda: puppet.ended.is_set() and not node.dump(), WAIT_S, "the lease is revoked")

    with pytest.raises(ExtensionError, match="ZeroDivisionError") as raised:
        crash()
    assert raised.value.__context__ is None


def test_skipped_time_runs_every_timer():
    with Node(extensions=[entry(Puppet)]) as node:
        puppet, times = Puppet.at(node), []
        puppet.run(lambda: puppet.node.every(30, lambda: times.append(puppet.client.put("tick", ""))))
        node.advance("1h")
        assert len(times) == 120
        with pytest.raises(ValueError, match="number of seconds, not '5s'"):
            puppet.node.every("5s", print)


@pytest.mark.parametrize("program", [actcd, pytest.param(on_threads, marks=pytest.mark.extended)])
def test_entries_follow_the_file(tmp_path, program):
    """The member starts without extensions, and the client keeps its connection."""

    def schema(kind):
        options = {"prefix": "/c/", "schema": {"properties": {"port": {"type": kind}}}}
        return {"actor": "actcd.extensions.schemas:SchemaActor", "options": options, "guard": {"timeout": "60s"}}

    def configure(*entries, until='"changed":["extensions"]'):
        before = server.log_path.read_text().count(until)
        (tmp_path / CONFIG_FILE_NAME).write_text(json.dumps({**server.config(), "extensions": entries}))
        server.process.send_signal(signal.SIGHUP)
        wait_for(lambda: server.log_path.read_text().count(until) > before, WAIT_S, until)

    def accepts(value):
        """The log's line precedes the change by a few messages."""
        try:
            return bool(client.put("/c/web", value))
        except InvalidRequest, Unavailable:
            return False

    def greet():
        return client.call("/test.Greeter/Greet", StringValue(), response=StringValue, repeatable=True).value

    with (
        running(Server(program(), tmp_path, {"log-level": "info"})) as server,
        Client(server.endpoint, timeout=WAIT_S) as client,
    ):
        with pytest.raises(NotSupported):
            greet()
        configure(schema("integer"), entry(Greeter))
        wait_for(lambda: not accepts("anything"), WAIT_S, "the listener has the routes and the guard")
        first = greet()
        refused = run_etcdctl(server, "--command-timeout=20s", "put", "/c/web", '{"port": "http"}')
        assert 'SchemaActor refuses /c/web: $.port: "http" is not of type "integer"' in refused.stderr
        configure(entry(Greeter), schema("string"))
        wait_for(lambda: accepts('{"port": "http"}'), WAIT_S, "the new schema applies")
        configure(schema("no type"), until="the schema is invalid")
        with pytest.raises(InvalidRequest):
            client.put("/c/web", '{"port": 80}')
        assert greet() == first
        configure()
        wait_for(lambda: accepts("anything"), WAIT_S, "the guard is gone")
        with pytest.raises(NotSupported):
            greet()
        assert server.stop() in {0, -signal.SIGTERM}
        assert server.log_path.read_text().count("stopped an extension") == 3


def test_an_extension_of_the_first_release_works():
    with Node(extensions=[{"actor": "tests.e2e.extensions.hits:HitsActor", "options": {"prefix": "user/"}}]) as node:
        node.advance(0)  # it reads its count, and then watches
        node.client.put("user/a", 1)
        wait_for(lambda: node.dump("hits"), WAIT_S, "the count is stored")
        node.restart()
        node.client.put("user/b", 2)
        wait_for(lambda: ask(node, "/hits") == (200, "2\n"), WAIT_S, "the count goes on")
