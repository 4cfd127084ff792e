"""Names with several addresses, and a name server that is silent, slow, or changes its answers."""

import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack, closing, suppress
from functools import partial

import pytest

from actcd.client import Client, EtcdError, Unavailable
from actcd.client.endpoints import read_endpoint
from actcd.net import dialing
from actcd.net.dns_query import Unanswered
from actcd.net.dns_srv import Srv
from tests.e2e import releases
from tests.e2e.grpc_proxies import GrpcProxy, TcpGateway, proxy_of
from tests.e2e.harness import ACTCD, Server, actcd, reserve_port, running, running_together, wait_for
from tests.e2e.named_cluster import NAME, named_cluster
from tests.e2e.python_client.balancers import Relay
from tests.e2e.python_client.programs import output_of
from tests.e2e.python_client.waiting import wait_for_renewals
from tests.support import name_server
from tests.support.linux import needs_linux
from tests.support.name_server import NameServer, lookup_threads
from tests.support.pki import Authority

pytestmark = pytest.mark.e2e

WAIT_S = 60
FAULTS = ["hung", "cut off"]
CALM = {"election-timeout": 2000, "unsafe-no-fsync": True, "bcrypt-cost": 4}


@pytest.fixture(autouse=True)
def names(tmp_path):
    """It outlasts the clients, so that none asks the machine's name server."""
    with NameServer(tmp_path / "names").in_this_process() as server:
        yield server


def succeeds(call):
    with suppress(EtcdError):
        call()
        return True
    return False


def publish_with_a_follower_first(names, cluster):
    victim = cluster.followers()[0]
    names.publish(NAME, *map(cluster.address_of, sorted(cluster.members, key=lambda each: each is not victim)))
    return victim


def harm(cluster, victim, fault):
    if fault == "hung":
        victim.process.send_signal(signal.SIGSTOP)
    else:
        cluster.isolate(victim)


@pytest.mark.usefixtures("often")
def test_a_connected_client_outlasts_a_silent_name_server(member, make_client, names, monkeypatch):
    """Renewals, watches and calls after an idle time need new connections."""
    names.publish(NAME, member.endpoint)
    client = make_client(NAME, timeout=WAIT_S)
    client.put("named", 1)
    names.fall_silent()
    monkeypatch.setattr(f"actcd.client.{'blocking' if isinstance(client, Client) else 'aio'}.caller.IDLE_S_MAX", -1)
    with client.lock("named/lock", ttl=60) as lock, client.watch("named") as watch:
        wait_for_renewals(lock.lease)
        client.put("named", 2)
        assert next(iter(watch)).text == "2"


def test_a_lookup_has_a_timeout_and_leaves_time_for_the_next_endpoint(member, make_client, names):
    names.fall_silent()
    with pytest.raises(Unavailable, match=r"lookup etcd\.test: the name server does not answer"):
        make_client(NAME, timeout=0.2).get("a")
    assert make_client([NAME, member.endpoint], ordered=True, timeout=WAIT_S, connect_timeout=0.2).revision()


def test_a_client_follows_the_answers_of_a_slow_name_server(member, make_client, names):
    """The answers take longer than an attempt to connect."""
    with closing(Relay(member)) as former:
        names.publish(NAME, former.endpoint)
        names.answer(delay_s=0.3)
        client = make_client(NAME, timeout=WAIT_S, connect_timeout=0.1)
        assert client.revision()
        names.fall_silent()
    with pytest.raises(Unavailable, match=r"at an earlier address \(lookup etcd\.test: the name server does not"):
        make_client(NAME).revision(timeout=0)
    names.publish(NAME, member.endpoint)
    names.answer(delay_s=0.3)
    assert client.revision()


def test_a_new_client_waits_for_a_slow_name_server(member, make_client, names):
    """The addresses that an earlier client has found may be those of a replaced cluster."""
    with closing(Relay(member)) as former:
        names.publish(NAME, former.endpoint)
        assert make_client(NAME, timeout=WAIT_S).revision()
        names.publish(NAME, member.endpoint)
        names.answer(delay_s=0.7)
        client = make_client(NAME, timeout=WAIT_S, connect_timeout=WAIT_S)
        assert client.revision()
        assert client._caller._present.channel.endpoint.address[4][1] == member.client_port


def test_a_connection_to_a_last_address_ends_when_the_name_server_is_back(member, make_client, names, monkeypatch):
    monkeypatch.setattr("actcd.net.lookups.CONFIRM_S", 0.05)
    with closing(Relay(member)) as former:
        names.publish(NAME, former.endpoint)
        assert make_client(NAME, timeout=WAIT_S).revision()
        names.fail()
        client = make_client(NAME, timeout=WAIT_S)
        assert client.revision()
        names.publish(NAME, member.endpoint)
        names.answer()

        def has_moved():
            client.revision()
            return client._caller._present.channel.endpoint.address[4][1] == member.client_port

        wait_for(has_moved, WAIT_S, "the client uses the new address")


def test_several_addresses_leave_a_short_timeout_to_a_distant_host(member, make_client, names):
    """A connection takes more than half of the timeout."""
    with ExitStack() as stack:
        relays = [stack.enter_context(closing(Relay(member))) for _ in range(3)]
        for relay in relays:
            relay.greeting_delay_s = 0.55
        names.publish(NAME, *(relay.endpoint for relay in relays))
        wait_for(partial(succeeds, make_client(NAME, timeout=1).revision), WAIT_S / 2, "a read succeeds")


def test_a_name_that_no_longer_exists_is_not_reached(member, make_client, names):
    names.publish(NAME, member.endpoint)
    connected = make_client(NAME, timeout=WAIT_S)
    assert connected.revision()
    names.publish(NAME)
    with dialing.look_up(NAME, 2379) as lookup:
        lookup.wait(WAIT_S)
    names.fall_silent()
    with pytest.raises(Unavailable, match=r"2379: lookup etcd\.test: "):
        make_client(NAME, timeout=0.2).revision()
    assert connected.revision()


def test_a_call_passes_a_hung_address_and_later_connections_avoid_it(member, make_client, names):
    with socket.create_server(("127.0.0.1", 0)) as hung:
        names.publish(NAME, "{}:{}".format(*hung.getsockname()), member.endpoint)
        client = make_client(NAME, timeout=WAIT_S, connect_timeout=0.5)
        assert client.revision()
        [first, *_] = client._caller.candidates.addresses_in_order(
            read_endpoint(NAME), socket.getaddrinfo(NAME, 2379, type=socket.SOCK_STREAM)
        )
        assert first[4][1] == member.client_port


def test_srv_lookups_count_towards_the_timeout(member, make_client, monkeypatch):
    answers = threading.Event()

    def lookup(service, _domain):
        answers.wait()
        return [Srv("127.0.0.1", member.client_port)] if service == "etcd-client" else []

    monkeypatch.setattr("actcd.net.dns_srv.lookup_srv", lookup)
    client = make_client(discovery_srv="example.test", timeout=WAIT_S)
    try:
        with pytest.raises(Unavailable, match=r"lookup example\.test: the name server does not answer"):
            client.revision(timeout=0.1)
    finally:
        answers.set()
    assert client.revision()


@pytest.mark.parametrize("has_moved", [True, False])
def test_a_connection_by_last_srv_records_ends_if_an_answer_lacks_them(member, make_client, monkeypatch, has_moved):
    ports, answered = [], threading.Event()

    def lookup(service, _domain):
        if not ports:
            raise Unanswered("SERVFAIL")
        answered.set()
        return [Srv("127.0.0.1", ports[0])] if service == "etcd-client" else []

    monkeypatch.setattr("actcd.net.dns_srv.lookup_srv", lookup)
    monkeypatch.setattr("actcd.net.lookups.CONFIRM_S", 0.05)
    with closing(Relay(member)) as former:
        former_port = read_endpoint(former.endpoint).port
        ports.append(former_port)
        assert make_client(discovery_srv="example.test", timeout=WAIT_S).revision()
        ports.clear()
        client = make_client(discovery_srv="example.test", timeout=WAIT_S)
        assert client.revision()
        channel = client._caller._present.channel
        answered.clear()
        ports.append(member.client_port if has_moved else former_port)
        wait_for(lambda: answered.is_set() and not lookup_threads(), WAIT_S, "the late answer")
        assert client.revision()
        present = client._caller._present.channel
        assert (present.endpoint.port, present is channel) == (ports[0], not has_moved)


def test_close_does_not_wait_for_a_lookup(make_client, names):
    names.fall_silent()
    client = make_client(NAME, timeout=None, connect_timeout=None)
    client.register("a", wait=False)
    wait_for(lookup_threads, WAIT_S, "the lookup hangs")
    client.close()


FORKING = """
import asyncio, os, sys
from actcd import AsyncClient, Client
from actcd.client import Unavailable
from actcd.net import lookups

lookups.THREADS_MAX = 1

async def main():
    async with AsyncClient("etcd.test", timeout=0.1) as client:
        try:
            await client.revision()
        except Unavailable:
            print("silent", flush=True)

asyncio.run(main())
if os.fork():
    os.wait()
else:
    sys.modules["socket"].getaddrinfo = lambda *_, **__: [(2, 1, 6, "", ("127.0.0.1", int(sys.argv[1])))]
    with Client("etcd.test", timeout=60) as client:
        print(client.revision() > 0)
"""


def test_a_hanging_lookup_delays_neither_a_forked_child_nor_the_exit(member, names):
    names.fall_silent()
    command = [sys.executable, "-W", "ignore", "-c", FORKING, str(member.client_port)]
    output = subprocess.check_output(command, env=os.environ | names.environment, text=True, timeout=200)
    assert output == "silent\nTrue\n"


GREEN = """
import runpy, sys
{patch}
from pathlib import Path
from actcd import Client

module = runpy.run_path(sys.argv[1])
names = module["NameServer"](Path(sys.argv[2]))
module["install"](names._path)
names.publish("etcd.test", sys.argv[3])
for change in (names.answer, names.fall_silent):
    change()
    with Client("etcd.test", timeout=60) as client, client.lock("green/named") as lock:
        print(lock.locked())
"""


@pytest.mark.client
@pytest.mark.parametrize(
    "patch", ["import gevent.monkey as it; it.patch_all()", "import eventlet as it; it.monkey_patch()"]
)
def test_green_threads_outlast_a_silent_name_server(patch, member, tmp_path):
    assert output_of(GREEN.format(patch=patch), name_server.__file__, str(tmp_path), member.endpoint) == "True\nTrue\n"


@needs_linux
@pytest.mark.client
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("program", [actcd, pytest.param(releases.etcd, marks=pytest.mark.reference)])
def test_a_client_leaves_the_first_address_of_a_name(program, fault, make_client, names, tmp_path):
    """With TLS and a user, and while the name server is silent."""
    authority = Authority(tmp_path)
    issued = authority.issue("member", dns=(NAME,))
    settings = {**CALM, "client-transport-security": {"cert-file": str(issued.pem), "key-file": str(issued.key)}}
    with named_cluster(tmp_path, names, settings, [program()] * 3, "https") as cluster:
        victim = publish_with_a_follower_first(names, cluster)
        client = make_client(cluster.endpoint, ca=authority.pem, user="root:secret", timeout=WAIT_S)
        client.admin.add_user("root", "secret")
        client.admin.enable_auth()
        with closing(client), client.lease(30) as lease, client.watch("a") as watch:
            names.fall_silent()
            harm(cluster, victim, fault)
            assert client.get("a") is None
            wait_for(lambda: succeeds(partial(client.put, "a", 1)), WAIT_S, "a write succeeds")
            assert next(iter(watch)).text == "1"
            wait_for_renewals(lease)


@needs_linux
@pytest.mark.client
@pytest.mark.parametrize("fault", FAULTS)
def test_commands_and_proxies_leave_the_first_address_of_a_name(fault, names, tmp_path):
    """The proxies also outlast a silent name server, and a restart of all members in that time."""
    with named_cluster(tmp_path, names, CALM) as cluster, ExitStack() as stack:
        victim = publish_with_a_follower_first(names, cluster)
        proxies = [
            kind(proxy_of(actcd(), name), tmp_path / name, environment=names.environment, behind=[cluster.endpoint])
            for kind, name in ((GrpcProxy, "grpc-proxy"), (TcpGateway, "gateway"))
        ]
        for proxy in proxies:
            stack.enter_context(running(proxy))
        wait_for(lambda: proxies[0].metric("actcd_proxy_endpoints_connected") == 4, WAIT_S, "all are connected")

        def wait_until_the_proxies_serve():
            for proxy in proxies:
                with Client(proxy.endpoint, timeout=5) as client:
                    wait_for(lambda: all(succeeds(client.revision) for _ in range(10)), WAIT_S, "ten reads in a row")

        harm(cluster, victim, fault)
        command = [*ACTCD, "get", "a", f"--endpoints={cluster.endpoint}", "--dial-timeout=10s"]
        run = partial(subprocess.run, command, env=os.environ | names.environment, check=False)
        if fault == "hung":  # as with a list, and as etcdctl does, a command waits at a member without a leader
            wait_for(lambda: not run().returncode, WAIT_S, "the command reads")
        wait_until_the_proxies_serve()
        names.fall_silent()
        for each in cluster.members:
            each.kill()
        cluster.mend()
        wait_until_the_proxies_serve()


@needs_linux
@pytest.mark.client
@pytest.mark.parametrize("program", [actcd, pytest.param(releases.etcd, marks=pytest.mark.reference)])
def test_the_grpc_proxy_uses_one_cluster_when_a_name_moves_to_another(program, names, tmp_path):
    with closing(reserve_port()) as reservation, ExitStack() as stack:
        port = reservation.getsockname()[1]
        addresses = {"blue": ("127.0.0.11", "127.0.0.12"), "green": ("127.0.0.21", "127.0.0.22")}
        blue, green = (Server(program(), tmp_path / name, name=name) for name in addresses)
        for server in (blue, green):
            urls = [f"http://{server.endpoint}", *(f"http://{each}:{port}" for each in addresses[server.name])]
            server.settings = {**CALM, "listen-client-urls": ",".join(urls)}
            stack.enter_context(running(server))
            with Client(server.endpoint, timeout=WAIT_S) as client:
                client.put("color", server.name)
                client.admin.add_user("root", "secret")
                client.admin.enable_auth()
        names.publish(NAME, *addresses["blue"])
        proxy = GrpcProxy(
            proxy_of(actcd(), "grpc-proxy"),
            tmp_path / "proxy",
            environment=names.environment,
            behind=[f"{NAME}:{port}"],
        )
        stack.enter_context(running(proxy))
        connected_count = partial(proxy.metric, "actcd_proxy_endpoints_connected")
        wait_for(lambda: connected_count() == 3, WAIT_S, "all are connected")
        names.publish(NAME, *addresses["green"])
        wait_for(lambda: "at 127.0.0.22" in proxy.log_tail(), WAIT_S, "the proxy has tried the new addresses")
        assert connected_count() == 3
        assert "another cluster" in proxy.log_tail()
        blue.kill()
        wait_for(lambda: proxy.log_tail().count("at 127.0.0.22") > 1 and connected_count() == 3, WAIT_S, "it has moved")
        with Client(proxy.endpoint, user="root:secret", timeout=WAIT_S) as client:
            assert client.get("color").text == "green"


@needs_linux
@pytest.mark.client
def test_a_member_reaches_its_peer_without_the_name_server_and_then_at_a_new_address(names, tmp_path):
    pair = [Server(actcd(), tmp_path / name, name=name, environment=names.environment) for name in "ab"]
    urls = {each.name: f"http://{each.name}.test:{each.peer_port}" for each in pair}

    def place(server, address):
        names.publish(f"{server.name}.test", address)
        server.settings = {
            "listen-peer-urls": f"http://{address}:{server.peer_port}",
            "initial-advertise-peer-urls": urls[server.name],
            "initial-cluster": ",".join(map("=".join, urls.items())),
        }

    for each in pair:
        place(each, "127.0.0.11")
    with running_together(*pair), Client(pair[0].endpoint, timeout=5) as client:
        names.fall_silent()
        pair[1].kill()
        with socket.create_server(("127.0.0.11", pair[1].peer_port)) as former:
            former.settimeout(WAIT_S)
            for _ in range(5):
                former.accept()[0].close()
        place(pair[1], "127.0.0.12")
        names.answer()
        pair[1].start()
        wait_for(lambda: succeeds(partial(client.put, "a", 1)), WAIT_S, "a write succeeds")
