"""The client's contract under faults: each event once and in order, and each write accounted for."""

import signal
import threading
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from actcd.client import (
    Client,
    Compacted,
    LeaseLost,
    OutcomeUnknown,
    PermissionDenied,
    Put,
    Reload,
    Unauthenticated,
    Unavailable,
)
from actcd.client.http2 import LIMITS
from actcd.proto import auth_pb2, rpc_pb2
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster, SharedCluster
from tests.e2e.harness import Server, actcd, real_etcd, running, wait_for
from tests.e2e.python_client.traffic import Traffic
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e
both = pytest.mark.parametrize("program", sampled([actcd(), real_etcd()], actcd()), ids=lambda program: program.name)


@pytest.fixture(scope="module", params=sampled(["actcd", "etcd"], "actcd"))
def shared(request, tmp_path_factory) -> Iterator[SharedCluster]:
    program = actcd() if request.param == "actcd" else real_etcd()
    cluster = SharedCluster(tmp_path_factory.mktemp("clusters"), [program] * 3, {"unsafe-no-fsync": True})
    yield cluster
    cluster.close()


@pytest.fixture
def cluster(shared) -> Cluster:
    return shared.whole()


@pytest.mark.long
@pytest.mark.extended
def test_events_and_writes_survive_killed_members(cluster, make_client):
    traffic = Traffic(make_client, [member.endpoint for member in cluster.members])
    for member in cluster.members:
        traffic.wait_for_more()
        member.kill()
        traffic.wait_for_more()
        cluster.restart(member)
    traffic.check()


@pytest.mark.long
@pytest.mark.extended
def test_events_and_writes_survive_a_paused_leader(cluster, make_client, monkeypatch):
    """Connections to a paused member stay open, so the client detects the pause by PINGs."""
    monkeypatch.setattr("actcd.client.settings.LIMITS", LIMITS._replace(ping_timeout_s=1.0))
    leader = cluster.leader()
    others = [member.endpoint for member in cluster.members if member is not leader]
    traffic = Traffic(make_client, [leader.endpoint, *others])
    traffic.wait_for_more()
    leader.process.send_signal(signal.SIGSTOP)
    try:
        traffic.wait_for_more()
    finally:
        leader.process.send_signal(signal.SIGCONT)
    traffic.wait_for_more()
    traffic.check()


@pytest.mark.long
@pytest.mark.parametrize("make_client", sampled(["blocking", "asyncio"], "blocking"), indirect=True)
def test_events_and_writes_survive_a_partition(cluster, make_client):
    """A member without a leader still accepts connections, so clients have to choose another one."""
    member = cluster.followers()[0]
    others = [other.endpoint for other in cluster.members if other is not member]
    traffic = Traffic(make_client, [member.endpoint, *others])
    traffic.wait_for_more()
    cluster.isolate(member)
    traffic.wait_for_more()
    cluster.heal()
    traffic.wait_for_more()
    traffic.check()


@pytest.mark.long
@pytest.mark.extended
def test_a_lock_has_one_holder_while_members_are_killed(cluster, make_client):
    """Later holders have higher revisions, and no other client writes while one holds the lock."""
    endpoints = [member.endpoint for member in cluster.members]
    holders: list[tuple[int, int]] = []
    is_over = threading.Event()

    def work(number):
        client = make_client(endpoints)
        while not is_over.is_set():
            try:
                with client.lock("lock", ttl=5) as lock:
                    before = client.get("holder")
                    if client.txn(when=[lock.held], then=[]) and not lock.lost:
                        holders.append((lock.revision, number))
                    after = client.get("holder")
                    assert before == after or lock.lost
                    client.txn(when=[lock.held], then=[Put("holder", number)])
            except LeaseLost, OutcomeUnknown, Unavailable:
                continue

    threads = [threading.Thread(target=work, args=(number,)) for number in range(2)]
    for each in threads:
        each.start()
    for member in cluster.members:
        for killed in (True, False):
            goal = len(holders) + 6
            wait_for(lambda goal=goal: len(holders) >= goal, 40, "the lock changes hands")
            if killed:
                member.kill()
            else:
                cluster.restart(member)
    is_over.set()
    for each in threads:
        each.join()
    revisions = [revision for revision, _ in holders]
    assert revisions == sorted(set(revisions)), "each holder has a higher number than those before"


@both
def test_compaction_during_a_disconnection_is_reported(program, make_client, tmp_path):
    """The watch raises Compacted, or yields a Reload with all keys."""
    with running(Server(program, tmp_path)) as server, Client(server.endpoint) as other:
        client = make_client(server.endpoint)
        with ExitStack() as stack:
            strict = stack.enter_context(client.watch(prefix="a"))
            lenient = stack.enter_context(client.watch(prefix="a", on_compaction="reload"))
            other.put("a1", "1")
            assert [next(iter(watch)).key for watch in (strict, lenient)] == ["a1", "a1"]
            # What the server sends now stays unread while it goes on.
            server.kill()
            server.start()
            other.delete("a1")
            other.compact(other.put("a2", "2"))
            with pytest.raises(Compacted, match=r"watch a\*: changes from revision \d+ on are compacted up to"):
                list(strict)
            reload = next(iter(lenient))
            assert isinstance(reload, Reload)
            assert [item.key for item in reload.items] == ["a2"]
            other.put("a3", "3")
            assert next(iter(lenient)).key == "a3"


@both
def test_the_client_logs_in_again(program, make_client, tmp_path, monkeypatch):
    """Tokens expire with a restart, and authentication is enabled: calls, watches and leases log in again."""
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 300)
    with running(Server(program, tmp_path, {"bcrypt-cost": 4})) as server, ExitStack() as stack:
        before = make_client(server.endpoint, user="ann:secret")
        before.put("a", "before there were users")
        with connect(server.endpoint) as stubs:
            auth = stubs.auth
            for name, role in (("root", "root"), ("ann", "reader")):
                auth.UserAdd(rpc_pb2.AuthUserAddRequest(name=name, password="secret"))
                auth.RoleAdd(rpc_pb2.AuthRoleAddRequest(name=role))
                auth.UserGrantRole(rpc_pb2.AuthUserGrantRoleRequest(user=name, role=role))
            permission = auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, key=b"a", range_end=b"b")
            auth.RoleGrantPermission(rpc_pb2.AuthRoleGrantPermissionRequest(name="reader", perm=permission))
            auth.AuthEnable(rpc_pb2.AuthEnableRequest())
        watch = stack.enter_context(before.watch(prefix="a"))
        before.put("a", "1")
        assert next(iter(watch)).text == "1"
        with pytest.raises(PermissionDenied, match=f"get b at {server.endpoint}: permission denied"):
            before.get("b")
        assert before.revision() == before.get("a").mod_revision, "needs no permission"
        with pytest.raises(PermissionDenied, match="watch b"):
            before.watch("b").__enter__()
        with pytest.raises(Unauthenticated, match=f"log in as ann at {server.endpoint}: authentication failed"):
            make_client(server.endpoint, user="ann", password="wrong").get("a")
        with pytest.raises(Unauthenticated, match=r"get a at .*: user name is empty"):
            make_client(server.endpoint).get("a")
        lease = stack.enter_context(before.lease(ttl=60))
        before.put("a-leased", "", lease=lease)
        assert next(iter(watch)).key == "a-leased"
        server.kill()
        server.start()
        ends_s = lease.clock.ends_s
        wait_for(lambda: lease.clock.ends_s > ends_s, 20, "the lease is renewed with a new token")
        before.put("a", "2")
        assert next(iter(watch)).text == "2"
        with pytest.raises(ValueError, match="a user has a password"):
            Client(server.endpoint, user="ann")
        root = make_client(server.endpoint, user="root:secret")
        assert root.count(prefix="") == 2


@both
def test_a_watch_detects_an_older_store(program, make_client, tmp_path):
    """After the restore of an older backup, a watch would wait for its next revision without an error."""
    with running(Server(program, tmp_path / "new")) as server:
        client = make_client(server.endpoint)
        for number in range(5):
            client.put("a", number)
        with client.watch("a") as watch:
            client.put("a", "last")
            assert next(iter(watch)).text == "last"
            server.kill()
            server.settings = {**server.settings, "data-dir": str(tmp_path / "older")}
            server.start()
            with pytest.raises(Compacted, match="an older one has taken its place"):
                next(iter(watch))
