"""The proxies with unhealthy members and slow clients."""

import signal
import time

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.auth_client import CHEAP, AuthClient
from tests.e2e.client import CHANNEL_OPTIONS, connect, stubs
from tests.e2e.cluster import cluster_of
from tests.e2e.grpc_proxies import actcd_proxy, proxy_of, proxying
from tests.e2e.harness import actcd, reserve_port, run_etcdctl, wait_for
from tests.e2e.proxies.calls import created, page, put, watching
from tests.nemesis.run import run
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("command", ["grpc-proxy", "gateway"])
def test_guarantees_hold_and_clients_make_progress_under_the_nemesis(tmp_path, command):
    """`make nemesis THROUGH=...` runs it for longer."""
    proxy = proxy_of(actcd(), command)
    verdict = run(tmp_path, programs=[actcd()] * 3, seed=1, seconds=0.0, say=print, proxy=proxy, has_auth=True)
    assert verdict.answered > 30, "a run without traffic shows nothing"


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["learner", "hung", "cut off"])
def test_calls_avoid_an_unhealthy_member(tmp_path, fault):
    with cluster_of(1 if fault == "learner" else 3, tmp_path, {"election-timeout": 2000}) as cluster:
        victim = cluster.join(learner=True) if fault == "learner" else cluster.followers()[0]
        victim.wait_until_ready()
        with proxying(actcd_proxy(), tmp_path / "proxy", cluster.members) as proxy, connect(proxy.endpoint) as client:
            wait_for(lambda: proxy.metric("actcd_proxy_endpoints_connected") == len(cluster.members), 30, "it connects")
            if fault == "hung":
                victim.process.send_signal(signal.SIGSTOP)
            elif fault == "cut off":
                cluster.isolate(victim)

            def serves():
                puts = (client.kv.Put.future(rpc_pb2.PutRequest(key=b"k"), timeout=3) for _ in range(20))
                return not any(each.exception() for each in puts)

            wait_for(serves, 60, "twenty writes in a row succeed")


@pytest.mark.extended
@needs_linux
def test_a_stalled_client_costs_little_memory_and_then_gets_all_events(tmp_path, make_server):
    server, options = make_server(actcd(), {}), (*CHANNEL_OPTIONS, ("grpc.http2.bdp_probe", 0))
    with (
        proxying(actcd_proxy(), tmp_path / "proxy", [server]) as proxy,
        grpc.insecure_channel(proxy.endpoint, options) as channel,
        connect(server.endpoint) as writer,
    ):
        call = stubs(channel).watch.Watch(iter([created(b"k")]), timeout=120)
        assert next(call).created
        before_bytes = proxy.memory_bytes()
        written = [put(writer, b"k", bytes(100_000)) for _ in range(1000)]
        assert proxy.memory_bytes() - before_bytes < 30 << 20
        received = []
        while len(received) < len(written):
            received += [each.kv.mod_revision for each in next(call).events]
        assert received == written


@pytest.mark.parametrize("flags", [(), ("--experimental-leasing-prefix=owners/",)])
def test_reads_from_memory_end_after_authentication_is_turned_on_at_a_member(tmp_path, make_server, flags):
    server = make_server(actcd(), CHEAP)
    hits = "actcd_proxy_leased_reads_total" if flags else "etcd_grpc_proxy_cache_hits_total"
    with proxying(actcd_proxy(), tmp_path / "proxy", [server], *flags) as proxy, connect(proxy.endpoint) as client:

        def error():
            read = client.kv.Range.future(rpc_pb2.RangeRequest(key=b"k", serializable=not flags), timeout=20)
            return read.exception() and read.details()

        wait_for(lambda: not error() and proxy.metric(hits), 20, "the proxy answers by itself")
        for words in ("user add root:p", "auth enable"):
            assert run_etcdctl(server, *words.split()).returncode == 0
        wait_for(lambda: error() == "etcdserver: user name is empty", 15, "the read needs a user")


def test_a_health_check_at_the_metrics_address_leaves_watches_alone(tmp_path, server):
    with reserve_port() as reserved:
        address = f"http://127.0.0.1:{reserved.getsockname()[1]}"
        with (
            proxying(actcd_proxy(), tmp_path / "proxy", [server], f"--metrics-addr={address}") as proxy,
            connect(proxy.endpoint) as client,
            watching(client, created(b"probed"), created(b"probed")) as watch,
        ):
            wait_for(lambda: len(watch.answers) == 2, 20, "the watchers are created")
            wait_for(lambda: page(reserved.getsockname()[1], "/proxy/health")[0] == 200, 20, "the proxy is healthy")
            put(client, b"probed", b"v")
            wait_for(lambda: watch.values == [b"v", b"v"], 20, "the events arrive")
            assert proxy.metric("etcd_grpc_proxy_watchers_coalescing_total") == 1


@pytest.mark.extended
def test_calls_outlast_a_pause_of_the_only_member(tmp_path, make_server):
    server = make_server(actcd(), {})
    with proxying(actcd_proxy(), tmp_path / "proxy", [server]) as proxy, connect(proxy.endpoint) as client:
        put(client, b"k", b"v")
        server.process.send_signal(signal.SIGSTOP)
        try:
            wait_for(lambda: not server.page("/version", timeout_s=1)[0], 20, "the signal has stopped the member")
            write = client.kv.Put.future(rpc_pb2.PutRequest(key=b"k"), timeout=60)
            with pytest.raises(grpc.FutureTimeoutError):
                write.result(timeout=10)
        finally:
            server.process.send_signal(signal.SIGCONT)
        assert write.exception() is None


def test_a_stopping_proxy_ends_its_watches_instead_of_waiting_for_them(tmp_path, server):
    with (
        proxying(actcd_proxy(), tmp_path / "proxy", [server]) as proxy,
        connect(proxy.endpoint) as client,
        watching(client, created(b"stopping")) as watch,
    ):
        wait_for(lambda: watch.answers, 20, "the watcher is created")
        proxy.process.send_signal(signal.SIGTERM)
        wait_for(lambda: watch.error is not None, 20, "the watch ends")
        assert (watch.error.code(), watch.error.details()) == (grpc.StatusCode.UNAVAILABLE, "the proxy is stopping")


@pytest.mark.extended
def test_a_watch_with_a_token_stays_during_a_pause_and_leaves_a_member_that_is_cut_off(tmp_path):
    """A move would end the watch if its token had expired."""
    with (
        cluster_of(3, tmp_path, {"election-timeout": 2000, "bcrypt-cost": 4}) as cluster,
        proxying(actcd_proxy(), tmp_path / "proxy", followers := cluster.followers()) as proxy,
        connect(proxy.endpoint) as client,
        connect(cluster.leaders()[0].endpoint) as writer,
    ):
        by_id, auth = {each.id: each for each in followers}, AuthClient(proxy, writer)
        auth.set_up()
        with watching(client, created(b"k/1"), metadata=auth.metadata("user")) as watch:

            def sender_of(value):
                put(writer, b"k/1", value, auth.metadata("user"))
                wait_for(lambda: value in watch.values, 40, "the event arrives")
                return by_id[watch.answers[-1].header.member_id]

            wait_for(lambda: watch.answers, 20, "the watcher is created")
            victim = sender_of(b"first")
            victim.process.send_signal(signal.SIGSTOP)
            try:
                wait_for(lambda: "avoiding an unhealthy" in proxy.log_path.read_text(), 20, "the proxy notices")
                time.sleep(1)  # time for a move
            finally:
                victim.process.send_signal(signal.SIGCONT)
            assert sender_of(b"paused") is victim
            cluster.isolate(victim)
            assert sender_of(b"cut off") is not victim
