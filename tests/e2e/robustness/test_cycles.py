"""Nothing that repeats leaves a reference cycle, or a call of a departed client.

Only a full collection frees old cycles, and a member avoids those (daemon/process/memory.py). A failure names the
objects on the cycles. They must appear in each of three rounds, because imports leave cycles once.
"""

import socket
from contextlib import ExitStack, suppress
from functools import partial

import pytest

from tests.age import traffic
from tests.age.probed import add_probe
from tests.age.traffic import ENDS, ROUTES, Call, Target
from tests.e2e.grpc_proxies import GrpcProxy, actcd_proxy
from tests.e2e.harness import ACTCD, ROOT, Program, Server, actcd, reserve_port, running, wait_for
from tests.e2e.life.site import PASSWORD, Site
from tests.fuzz.odd.surface import PAGES
from tests.support.pki import Authority
from tests.support.samples import sampled

pytestmark = [pytest.mark.e2e, pytest.mark.long, pytest.mark.timeout(900)]

OTHERS = [Call(traffic.page, path) for path in (*PAGES, "/busy")]
OTHERS += [Call(traffic.grpc, f"/age.Busy/{name}") for name in ("Refuse", "Greet", "Unknown")]


@pytest.fixture
def stack():
    with ExitStack() as made:
        yield made


def assert_no_garbage(probes, action):
    for probe in probes:
        probe("garbage")
    rounds = []
    for _ in range(3):
        action()
        rounds.append({name for probe in probes for name in probe("garbage")})
        if not set.intersection(*rounds):
            return
    pytest.fail(f"cycles of {sorted(rounds[-1])}")


def total(page, family):
    return sum(float(line.split()[-1]) for line in page.splitlines() if line.split("{")[0].split()[0] == family)


def wait_until_idle(target, path="/metrics"):
    seen = {}

    def is_idle():
        value = partial(total, target.fetch(path).decode())
        seen["calls"] = value("grpc_server_started_total") - value("grpc_server_handled_total")
        seen["watch streams"] = value("etcd_debugging_mvcc_watch_stream_total")
        seen["other scrapes"] = max(value("promhttp_metric_handler_requests_in_flight") - 1, 0)
        return not any(seen.values())

    wait_for(is_idle, 60, seen)


@pytest.mark.parametrize("mode", sampled(["native http", "native https", "grpcio http", "grpcio https"], "native http"))
def test_every_route_ended_in_every_way(mode, stack, tmp_path):
    (engine, scheme), authority = mode.split(), Authority(tmp_path / "pki")
    server, issued = Server(actcd(), tmp_path, environment={"PYTHONPATH": str(ROOT)}), authority.issue("member")
    grpc_port, http_port = (stack.enter_context(reserve_port()).getsockname()[1] for _ in range(2))
    (tmp_path / "password").write_text(PASSWORD)
    server.settings = {
        "engine": engine,
        "listen-client-urls": f"{scheme}://127.0.0.1:{grpc_port}",
        "listen-client-http-urls": f"{scheme}://127.0.0.1:{http_port},http://{server.endpoint}",
        "client-transport-security": {"cert-file": str(issued.pem), "key-file": str(issued.key)},
        "enable-grpc-gateway": True,
        "enable-grpc-reflection": True,
        "initial-root-password-file": str(tmp_path / "password"),
        "bcrypt-cost": 4,
        "metrics": "extensive",
        "unsafe-no-fsync": True,
        "limits": [{"prefix": "k", "keys": 50}, {"user": "root", "bytes-per-second": "10GB"}],
        "extensions": [
            {"actor": "actcd.extensions.audit:AuditActor", "options": {"path": str(tmp_path / "audit")}},
            {"actor": "tests.age.extension:Busy"},
        ],
    }
    probe = add_probe(stack, server)
    stack.enter_context(running(server))
    http = Target(http_port, traffic.trusting(authority.pem) if scheme == "https" else None).as_root(PASSWORD)
    wait_for(lambda: b"count" in http.fetch("/busy"), 60, "the extension runs")
    traffic.prepare(http)

    def drive(ends=ENDS):
        for call in ROUTES + OTHERS:
            for end in ends:
                call.make(http._replace(grpc_port=grpc_port), end)
        wait_until_idle(http)

    drive(["answer"])
    assert_no_garbage([probe], drive)
    wait_for(lambda: http.post("kv/range", key="aGVsZC8=", range_end="aGVsZDA=")["count"] == "1", 60, "no bid stays")


@pytest.mark.parametrize("flag", sampled(["--namespace=n/", "--experimental-leasing-prefix=own/"], "--namespace=n/"))
def test_the_proxy(flag, stack, tmp_path):
    server = stack.enter_context(running(Server(actcd(), tmp_path, {"enable-grpc-gateway": True})))
    traffic.prepare(Target.of(server))
    proxy = GrpcProxy(actcd_proxy(), tmp_path / "proxy", behind=[server.endpoint], flags=[flag])
    probe = add_probe(stack, proxy)
    target = Target(stack.enter_context(running(proxy)).client_port)

    def drive():
        for call in ROUTES + OTHERS:
            for end in ENDS if call.protocol in {traffic.grpc, traffic.page} else ():
                call._replace(is_answered=call.is_answered and "Observe" not in call.path).make(target, end)
        wait_until_idle(target, proxy.metrics_path)

    assert_no_garbage([probe], drive)


@pytest.mark.extended
def test_json_clients_of_the_proxy(stack, tmp_path):
    server = stack.enter_context(running(Server(actcd(), tmp_path)))
    traffic.prepare(Target.of(server))
    proxy = Server(actcd(), tmp_path / "proxy", {"proxy": "on", "initial-cluster": server.config()["initial-cluster"]})
    probe = add_probe(stack, proxy)
    target = Target(stack.enter_context(running(proxy)).client_port)

    def drive():
        for call in ROUTES:
            for end in () if call.protocol is traffic.grpc else ENDS:
                call.make(target, end)
        wait_until_idle(target, GrpcProxy.metrics_path)

    assert_no_garbage([probe], drive)


@pytest.mark.extended
@pytest.mark.parametrize("command", ["grpc-proxy", "gateway"])
def test_proxies_with_a_dead_and_a_broken_endpoint(command, stack, tmp_path):
    server, dead = stack.enter_context(running(Server(actcd(), tmp_path))), stack.enter_context(reserve_port())
    broken = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    broken.settimeout(0.1)
    behind = [server.endpoint, *(f"127.0.0.1:{each.getsockname()[1]}" for each in (dead, broken))]
    proxy = GrpcProxy(Program("actcd", (*ACTCD, command, "start")), tmp_path / "proxy", behind=behind)
    probe, target = add_probe(stack, proxy), Target(proxy.client_port)
    stack.callback(proxy.close)
    proxy.launch()
    wait_for(lambda: proxy.page("/version", timeout_s=0.5)[0], 60, "the proxy serves")

    def hangs_up():
        for end in ("answer", "close", "reset"):
            Call(traffic.page, "/version", is_answered=False).make(target, end)
        with suppress(TimeoutError), broken.accept()[0]:
            return True

    assert_no_garbage([probe], lambda: [wait_for(hangs_up, 60, "the proxy dials") for _ in range(3)])


def test_handshakes_elections_and_dead_peers(stack, tmp_path):
    site = stack.enter_context(Site(tmp_path, restores_on_start=False))
    seats = site.seats("cluster", "abc")
    for name in "ab":
        seats[name].settings["enable-grpc-gateway"] = True
    probes = [add_probe(stack, seats[name]) for name in "ab"]
    ids, tls = seats.found(), traffic.trusting(site.authority.pem)
    targets = {name: Target.of(seats[name], tls).as_root(PASSWORD) for name in "ab"}

    def leads(name):
        for target in targets.values():
            target.post("maintenance/transfer-leadership", targetID=int(ids[name], 16))
        return targets["a"].post("maintenance/status").get("leader") == str(int(ids[name], 16))

    def drive():
        for port in (seats["a"].client_port, seats["a"].peer_port):
            traffic.fail_handshakes(port)
            for end in ENDS:  # the peer port rejects this client, which has no certificate
                Call(traffic.page, "/version").make(Target(port, tls), end)
        wait_for(partial(leads, "c"), 120, "c leads")
        seats["c"].kill()
        for name in "ab":
            wait_for(partial(leads, name), 120, f"{name} leads")
            lease = targets["a"].post("lease/grant", TTL=1).get("ID", 1)
            targets["a"].post("lease/keepalive", ID=lease)
        seats.launch("c")
        seats.complete()

    assert_no_garbage(probes, drive)
