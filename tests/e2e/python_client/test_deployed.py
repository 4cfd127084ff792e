"""The client's contract behind load balancers, in signal handlers, and with green threads."""

import asyncio
import select
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import count

import pytest

from actcd.client import AsyncClient, Client, Closed, OutcomeUnknown, Unavailable
from tests.e2e import releases
from tests.e2e.cluster import SharedCluster
from tests.e2e.harness import Server, actcd, reserve_port, running, wait_for
from tests.e2e.python_client.balancers import Relay, balancer
from tests.e2e.python_client.programs import output_of
from tests.e2e.python_client.traffic import Traffic
from tests.e2e.python_client.waiting import wait_for_renewals
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
@pytest.mark.client
def test_more_watches_than_streams_leave_room_for_renewals(kind, member, client, make_client, tmp_path, often):
    with balancer(kind, tmp_path, [member.endpoint]) as endpoint, closing(make_client(endpoint)) as behind:
        with behind.lock("lock", ttl=60) as lock:
            watches = [behind.watch(f"many/{number}") for number in range(130)]
            wait_for_renewals(lock.lease)
        for number in (0, 129):
            client.put(f"many/{number}", number)
            assert next(iter(watches[number])).text == str(number)


@pytest.mark.client
def test_a_write_is_not_repeated_behind_haproxy(member, client, make_client, tmp_path):
    """HAProxy loses the member's answer, and claims that it has not forwarded the request."""
    with closing(Relay(member)) as relay, balancer("haproxy", tmp_path, [relay.endpoint]) as endpoint:
        behind = make_client(endpoint)
        behind.get("once")
        relay.cuts_answer_to = b"the value"
        with pytest.raises(OutcomeUnknown):
            behind.put("once", "the value")
        wait_for(lambda: client.get("once"), 40, "the write takes effect")
        assert client.get("once").version == 1


def test_a_lease_leaves_a_silent_connection_to_its_only_address(member, make_client, often, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.renewer.ATTEMPT_SHARE", 0.005)
    with closing(Relay(member)) as relay:
        lease = make_client(relay.endpoint, keepalive_time=1000).lease(ttl=60)
        wait_for_renewals(lease)
        relay.silence()
        wait_for_renewals(lease)
        lease.abandon()


def test_renewals_count_as_successful_calls(member, client, often):
    def counts():
        lines = member.page("/metrics")[1].decode().splitlines()
        ours = [line for line in lines if line.startswith("grpc_server_handled_total") and '"LeaseKeepAlive"' in line]
        return sum(float(line.split()[-1]) for line in ours if 'grpc_code="OK"' in line)

    before = counts()
    with client.lease(ttl=60):
        wait_for(lambda: counts() >= before + 2, 40, "renewals end with OK")


def test_a_quiet_watch_survives_a_compaction(member, client, make_client, often):
    """The watch is not read until it has lost its connection."""
    if client.status()[0].version == "3.5.1":
        pytest.skip("this etcd may report progress before earlier events, so the client ignores it")
    with closing(Relay(member)) as relay, make_client(relay.endpoint).watch("quiet") as watch:
        revision = [client.put("busy", number) for number in range(3)][-1]
        client.compact(revision)
        watcher = watch._subscription.watcher
        wait_for(lambda: watcher.progress_revision_min > revision, 40, "the progress arrives")
        relay.cut()
        client.put("quiet", "news")
        assert next(iter(watch)).text == "news"


def wait_until_closed(channel):
    """Wait until the other side's end of the connection has arrived, without reading."""
    poll = select.poll()
    poll.register(channel._socket, select.POLLRDHUP)
    assert poll.poll(40_000)


def test_a_closed_idle_connection_is_noticed_behind_other_input(member):
    """The end of the connection follows a PING in the socket."""
    with closing(Relay(member)) as relay, Client(relay.endpoint) as client:
        client.get("idle")
        channel = client._caller.line.channel
        wait_for(lambda: channel.apply(channel._read_pending) or not channel.http2.calls, 40, "the call has ended")
        near = next(each for each in relay._partners if each.getpeername() == channel._socket.getsockname())
        relay.silence()
        near.sendall(b"\0\0\x08\x06" + bytes(13))
        near.shutdown(1)
        wait_until_closed(channel)
        assert client.put("idle", 1)


def test_a_closed_connection_is_noticed_after_the_loop_stood_still(member, monkeypatch):
    monkeypatch.setattr("actcd.client.drivers.aio_channel.IDLE_S", -1)
    with closing(Relay(member)) as relay, asyncio.Runner() as runner:
        client = AsyncClient(relay.endpoint)
        runner.run(client.get("idle"))
        relay.cut()
        wait_until_closed(client._caller._present.channel)
        assert runner.run(client.put("idle", 1))
        runner.run(client.close())


def test_a_long_idle_connection_is_replaced(member, make_client):
    """A firewall has dropped it without a word."""
    with closing(Relay(member)) as relay:
        client = make_client(relay.endpoint)
        client.get("idle")
        relay.silence()
        client._caller._called_s -= 3600
        assert client.put("idle", 1)


@contextmanager
def interrupting(at, handler):
    """Call *handler* at the *at*th place in the client where Python checks for signals; yields whether it was."""
    places, called = count(), []

    def check(frame, event, _argument):
        if event in {"call", "c_return"} and frame.f_globals["__name__"].startswith("actcd.client"):  # noqa: SIM102
            if next(places) == at:
                called.append(handler())

    try:
        sys.setprofile(check)
        yield called
    finally:
        sys.setprofile(None)


def test_a_signal_handler_may_call_the_client_at_any_point(member):
    with Client(member.endpoint, timeout=60) as client:
        client.put("signal", "value")
        for at in count():
            with interrupting(at, lambda: client.put("handled", 1)) as called:
                assert client.get("signal").text == "value", at
            if not called:
                break
    assert at > 30


@pytest.mark.parametrize("member", ["actcd"], indirect=True)
@pytest.mark.parametrize("step", sampled([1, 5], 5))
def test_a_signal_handler_may_close_the_client_at_any_point(member, step, monkeypatch):
    """Its lease is revoked, although a cache and the interrupted call use the connections."""
    monkeypatch.setattr("actcd.client.blocking.renewer.REVOKE_TIMEOUT_S", 60)
    with Client(member.endpoint) as other:
        for at in count(step=step):
            client = Client(member.endpoint, timeout=60)
            lease, watch = client.lease(600), client.watch("closing")
            client.cache("closing")
            with interrupting(at, client.close) as called, suppress(Closed):
                client.get("closing")
                watch.next(timeout=0)
            client.close()
            assert other.lease_info(lease.id) is None
            if not called:
                break
    wait_for(lambda: not [each for each in threading.enumerate() if each.name.startswith("etcd")], 40, "threads end")


# -- make test-client --------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module", params=["actcd", "etcd"])
def shared(request, tmp_path_factory):
    program = actcd() if request.param == "actcd" else releases.etcd()
    settings = {"unsafe-no-fsync": True, "bcrypt-cost": 4}
    with closing(SharedCluster(tmp_path_factory.mktemp("clusters"), [program] * 3, settings)) as cluster:
        yield cluster


@pytest.mark.client
@pytest.mark.parametrize("kind", ["nginx", "haproxy", "haproxy-tcp"])
def test_events_and_writes_survive_killed_members_behind_one_address(kind, shared, make_client, tmp_path):
    cluster = shared.whole()
    with balancer(kind, tmp_path, [member.endpoint for member in cluster.members]) as endpoint:
        traffic = Traffic(make_client, endpoint)
        with traffic.writer.lock("lock", ttl=60, raise_on_lost=True):
            for member in cluster.members:
                traffic.wait_for_more()
                member.kill()
                traffic.wait_for_more()
                cluster.restart(member)
            traffic.check()


@pytest.mark.client
def test_the_client_leaves_a_leaderless_member_behind_one_address(shared, make_client, often):
    cluster = shared.whole()
    follower, healthy = cluster.followers()
    with closing(Relay(follower)) as relay, closing(make_client(relay.endpoint, timeout=40)) as client:
        cache, lease = client.cache("color"), client.lease(ttl=30)
        wait_for_renewals(lease)
        cluster.isolate(follower)
        relay.target = healthy
        with Client(healthy.endpoint, timeout=40) as other:
            revision = other.put("color", "blue")
        wait_for(lambda: cache.revision >= revision, 40, "the cache follows")
        assert client.get("color").mod_revision == revision
        wait_for_renewals(lease)


@pytest.mark.client
def test_a_login_leaves_a_leaderless_member(shared, make_client):
    cluster = shared.whole()
    follower, healthy = cluster.followers()
    cluster.isolate(follower)
    wait_for(lambda: not make_client(follower.endpoint).status()[0].has_leader, 40, "the member has no leader")
    with pytest.raises(Unavailable, match="no leader"):
        make_client(follower.endpoint, user="ann:secret", timeout=3).get("a")
    assert make_client([follower.endpoint, healthy.endpoint], user="ann:secret", ordered=True, timeout=40).revision()


@pytest.mark.client
def test_the_leadership_is_moved(shared, make_client):
    cluster = shared.whole()
    admin = make_client([member.endpoint for member in cluster.members], timeout=40).admin
    leader, follower = cluster.member_id(cluster.leader()), cluster.followers()[0]
    assert admin.move_leader(cluster.member_id(follower)) == leader
    assert cluster.leader() is follower


@pytest.mark.client
@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
def test_a_proxy_does_not_end_a_quiet_watch(kind, member, client, make_client, tmp_path, often):
    with balancer(kind, tmp_path, [member.endpoint], idle_s=5) as endpoint, make_client(endpoint).watch("a") as watch:
        subscription = watch._subscription
        assert watch.next(timeout=6) is None
        assert watch._subscription is subscription


@pytest.mark.client
def test_a_watch_resumes_behind_etcds_grpc_proxy(make_client, tmp_path):
    """The proxy assigns its own ids, and confirms a watch with a revision that does not exist yet."""
    program = releases.etcd()
    with running(Server(program, tmp_path)) as server, closing(reserve_port()) as reservation:
        port = reservation.getsockname()[1]
        reservation.close()
        command = [*program.command, "grpc-proxy", "start", f"--endpoints={server.endpoint}"]
        command += [f"--listen-addr=127.0.0.1:{port}", f"--data-dir={tmp_path}/proxy"]

        @contextmanager
        def proxy():
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
                try:
                    yield
                finally:
                    process.send_signal(signal.SIGKILL)

        client = make_client(f"127.0.0.1:{port}", timeout=40)
        with ExitStack() as watches:
            with proxy():
                start = client.put("color", "blue") + 1
                first, second = (watches.enter_context(client.watch("color", start_revision=at)) for at in (0, start))
                assert client.renew_lease(client.grant_lease(60)) == 60
            with proxy():
                assert second.next(timeout=2) is None
                make_client(server.endpoint).put("color", "red")
                assert [next(iter(watch)).text for watch in (first, second)] == ["red", "red"]


GREEN = """
import json, random, sys
if sys.argv[2] == "gevent":
    import gevent as green, gevent.monkey
    gevent.monkey.patch_all()
    wait = green.Greenlet.get
else:
    import eventlet as green
    green.monkey_patch()
    wait = green.greenthread.GreenThread.wait
from actcd import Client

client, chance = Client(**json.loads(sys.argv[1]), timeout=60), random.Random(1)
lock = client.lock("green/lock")
client.put("green/n", 0)

def work():
    for _ in range(200):
        with green.Timeout(chance.uniform(0.0002, 0.004), False):
            client.get("green/n")
    for _ in range(5):
        with lock:
            client.put("green/n", int(client.get("green/n").text) + 1)

for each in [green.spawn(work) for _ in range(5)]:
    wait(each)
print(client.get("green/n").text)
client.close()
"""


@pytest.mark.client
@pytest.mark.parametrize("library", ["gevent", "eventlet"])
def test_green_threads_share_a_client_and_time_out(library, plain_options):
    assert output_of(GREEN, plain_options, library) == "25\n"


@pytest.mark.client
@pytest.mark.parametrize("library", ["gevent", "eventlet"])
def test_green_threads_use_tls_and_a_login(library, secure_options):
    assert output_of(GREEN, secure_options, library) == "25\n"


PATCHED = """
import json, sys
{}
from actcd import Client
from actcd.client import Unavailable

options = json.loads(sys.argv[1])
for changed in (dict(), dict(ca=None), dict(server_name="other.test")):
    with Client(**options | changed, timeout=60) as client:
        try:
            print(client.count(prefix="absent/"))
        except Unavailable as error:
            print("certificate is refused" in str(error))
"""


@pytest.mark.client
@pytest.mark.parametrize("before", ["pass", "import actcd.client.tls"])
@pytest.mark.parametrize(
    "patch", ["import truststore as it; it.inject_into_ssl()", "import gevent.monkey as it; it.patch_all()"]
)
def test_servers_are_verified_after_ssl_is_patched(before, patch, secure_options):
    assert output_of(PATCHED.format(f"{before}; {patch}"), secure_options).split() == ["0", "True", "True"]


@pytest.mark.client
def test_an_embedded_member_serves_tls_under_truststore():
    program = """
import truststore
truststore.inject_into_ssl()
from actcd.testing import Node
with Node(tls=True, auth=True) as node:
    print(node.client.put("a", "b"))
"""
    assert output_of(program) == "2\n"
