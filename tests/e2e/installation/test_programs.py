"""Programs that are used with etcd, on actcd: each finds its state again after the store was killed.

They come from `make test-programs` or from the path. Tests of missing programs are skipped.
"""

import json
import os
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Final

import dns.exception
import dns.resolver
import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import ROOT, STOP_TIMEOUT_S, Server, reserve_port, wait_for

pytestmark = [pytest.mark.e2e, pytest.mark.programs, pytest.mark.long]

FOLDERS: Final = (ROOT / "build/programs/bin", ROOT / "reference/kubernetes", ROOT / "build/deploy/bin")
PATH: Final = os.pathsep.join([*map(str, FOLDERS), os.environ["PATH"]])
READY_TIMEOUT_S: Final = 60.0
ANSWER_TIMEOUT_S: Final = 10.0
ELECTION_S: Final = 4.0
"""Far longer than a failover takes on a busy machine, and shorter than a stopping member waits for its calls."""

Answer = tuple[int, Any]
"""Status and body. A JSON body is parsed, any other is text."""


def needs(program: str) -> pytest.MarkDecorator:
    """Skip a test if *program* is missing."""
    return pytest.mark.skipif(
        shutil.which(program, path=PATH) is None, reason=f"there is no {program}: make test-programs"
    )


@pytest.fixture
def port() -> Iterator[int]:
    """A free port for the program."""
    with reserve_port() as reservation:
        yield reservation.getsockname()[1]


@contextmanager
def program_running(log: Path, *command: str, **options: Any) -> Iterator[None]:
    """Run a program until the end of the block, with its output in *log*. It gets SIGTERM before SIGKILL."""
    environment = {**os.environ, "PATH": PATH}
    with log.open("ab") as output:
        process = subprocess.Popen(
            command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options
        )
    try:
        yield
    except AssertionError as error:
        error.add_note(f"{command[0]} said last:\n{log.read_text()[-4000:]}")
        raise
    finally:
        process.terminate()
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def ask(url: str, method: str = "GET", body: object = None, headers: Mapping[str, str] | None = None) -> Answer:
    """Return a program's response over HTTP; the status is 0 if there is none."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **(headers or {})}, method=method)
    context = ssl._create_unverified_context() if url.startswith("https") else None
    try:
        with urllib.request.urlopen(request, timeout=ANSWER_TIMEOUT_S, context=context) as answer:
            status, text = answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            status, text = error.code, error.read().decode()
    except OSError:
        return 0, None
    try:
        return status, json.loads(text)
    except ValueError:
        return status, text


def wait_for_status(status: int, *request: Any) -> None:
    """Repeat a request until the response has this *status*."""
    wait_for(lambda: ask(*request)[0] == status, READY_TIMEOUT_S, f"{request[0]} answers {status}")


def restart(server: Server) -> None:
    server.kill()
    server.start()


@needs("kube-apiserver")
def test_kubernetes(tmp_path: Path, port: int) -> None:
    """Kubernetes objects survive restarts of all members and a compaction, and a watch of them misses nothing."""
    url, names = f"https://127.0.0.1:{port}", [f"it-{number}" for number in range(200)]
    objects, headers = f"{url}/api/v1/namespaces/default/configmaps", {"Authorization": "Bearer secret"}
    (tmp_path / "tokens.csv").write_text('secret,admin,1,"system:masters"\n')
    subprocess.run(["openssl", "genrsa", "-out", "key.pem", "2048"], cwd=tmp_path, capture_output=True, check=True)

    def created(name: str) -> bool:
        body = {"metadata": {"name": name, "labels": {"watched": "yes"}}, "data": {"text": "x" * 500}}
        return ask(objects, "POST", body, headers)[0] == 201

    def watch(since: str) -> list[str]:
        request = urllib.request.Request(
            f"{objects}?watch=1&labelSelector=watched&resourceVersion={since}", None, headers
        )
        with urllib.request.urlopen(request, context=ssl._create_unverified_context()) as stream:
            events = [json.loads(line) for line in islice(stream, len(names))]
        assert all(event["type"] == "ADDED" for event in events), events[-1]
        return [event["object"]["metadata"]["name"] for event in events]

    with cluster_of(3, tmp_path / "members", {"election-timeout": int(ELECTION_S * 1000)}) as cluster:
        endpoints = ",".join(f"http://{member.endpoint}" for member in cluster.members)
        command = (
            *("kube-apiserver", f"--etcd-servers={endpoints}", "--etcd-compaction-interval=3s"),
            *("--bind-address=127.0.0.1", f"--secure-port={port}", "--cert-dir=certs", "--token-auth-file=tokens.csv"),
            *("--service-cluster-ip-range=10.0.0.0/24", "--advertise-address=192.0.2.1"),
            *("--service-account-issuer=https://issuer", "--service-account-key-file=key.pem"),
            *("--service-account-signing-key-file=key.pem", "--disable-admission-plugins=ServiceAccount"),
        )
        with ThreadPoolExecutor(1) as pool, program_running(tmp_path / "log", *command, cwd=tmp_path):
            wait_for_status(200, f"{url}/api/v1/namespaces/default", "GET", None, headers)
            # The watch stays open throughout, because the API server keeps past events for only 75 s.
            watching = pool.submit(watch, ask(objects, headers=headers)[1]["metadata"]["resourceVersion"])
            for name in names[:100]:
                assert created(name), name
            with connect(cluster.followers()[0].endpoint) as client:
                first = rpc_pb2.RangeRequest(key=b"/", revision=2)
                wait_for(partial(is_compacted, client.kv.Range, first), ANSWER_TIMEOUT_S, "history is compacted")
            update_during_restarts(cluster, objects, headers)
            for name in names[100:]:
                assert created(name), name
            listed = [each["metadata"]["name"] for each in ask(objects, headers=headers)[1]["items"]]
            watched = watching.result(READY_TIMEOUT_S)
    assert set(listed) >= set(names)
    assert watched == names


def update_during_restarts(cluster, objects, headers):
    """Update objects without retries while the leader is killed, and then each member restarts.

    No update waits for an election timeout.
    """
    calls, ended = [], threading.Event()

    def update(name):
        assert ask(objects, "POST", {"metadata": {"name": name}}, headers)[0] == 201
        while not ended.is_set():
            began_s = time.monotonic()
            body = {"metadata": {"name": name}, "data": {"time": str(began_s)}}
            answer = ask(f"{objects}/{name}", "PUT", body, headers)
            calls.append((began_s, time.monotonic(), *answer))

    def go_on():
        goal = len(calls) + 200
        wait_for(lambda: len(calls) > goal, READY_TIMEOUT_S, "updates go on")

    with ThreadPoolExecutor(4) as pool:
        updaters = [pool.submit(update, f"updated-{number}") for number in range(4)]
        try:
            go_on()
            leader, alive_s = cluster.leader(), time.monotonic()
            leader.kill()
            dead_s = time.monotonic()
            go_on()
            cluster.restart(leader)
            for member in cluster.members:
                go_on()
                member.stop()
                cluster.restart(member)
            go_on()
        finally:
            ended.set()
    for updater in updaters:
        updater.result()
    for began_s, ended_s, status, body in calls:
        was_at_the_leader = began_s < dead_s and ended_s > alive_s and "etcdserver:" not in str(body)
        assert status == 200 or was_at_the_leader, body
    assert max(ended_s - began_s for began_s, ended_s, _, _ in calls) < 0.75 * ELECTION_S


def is_compacted(read: Any, request: rpc_pb2.RangeRequest) -> bool:
    """Whether a read of an old revision is rejected."""
    try:
        read(request, timeout=ANSWER_TIMEOUT_S)
    except grpc.RpcError as error:
        return "compacted" in str(error)
    return False


@needs("coredns")
def test_coredns(tmp_path: Path, server: Server) -> None:
    """CoreDNS answers with the names that the store currently has."""
    with reserve_port() as reservation:  # not kept, because it takes the UDP port, which CoreDNS needs
        port = reservation.getsockname()[1]
    (tmp_path / "Corefile").write_text(
        f"example.org:{port} {{\n etcd {{\n path /skydns\n endpoint http://{server.endpoint}\n }}\n errors\n}}\n"
    )
    resolver = dns.resolver.Resolver(configure=False)
    resolver.nameservers, resolver.port, resolver.lifetime = ["127.0.0.1"], port, 1.0

    def answers(address: str) -> bool:
        try:
            return [str(each) for each in resolver.resolve("www.example.org")] == [address]
        except dns.exception.DNSException:
            return False

    with program_running(tmp_path / "log", "coredns", "-conf", "Corefile", cwd=tmp_path):
        for address in ("192.0.2.1", "192.0.2.2"):
            value = json.dumps({"host": address, "ttl": 1}).encode()
            with connect(server.endpoint) as client:
                client.kv.Put(rpc_pb2.PutRequest(key=b"/skydns/org/example/www", value=value))
            wait_for(partial(answers, address), READY_TIMEOUT_S, address)
            restart(server)


@needs("traefik")
def test_traefik(tmp_path: Path, server: Server, port: int) -> None:
    """Traefik serves a route as soon as the store has it, also after the store was killed.

    The route leads to the store's own pages.
    """
    url = f"http://127.0.0.1:{port}"
    entry = f"--entrypoints.web.address=127.0.0.1:{port}"
    provider = (f"--providers.etcd.endpoints={server.endpoint}", "--providers.etcd.rootkey=traefik")

    def route(path: str) -> None:
        values = {
            f"routers/{path}/rule": f"Path(`/{path}`)",
            f"routers/{path}/service": "store",
            "services/store/loadBalancer/servers/0/url": f"http://{server.endpoint}",
        }
        with connect(server.endpoint) as client:
            for key, value in values.items():
                client.kv.Put(rpc_pb2.PutRequest(key=f"traefik/http/{key}".encode(), value=value.encode()))

    with program_running(tmp_path / "log", "traefik", entry, *provider, cwd=tmp_path):
        for path in ("version", "health"):
            route(path)
            wait_for_status(200, f"{url}/{path}")
            restart(server)


@needs("vault")
def test_vault(tmp_path: Path, server: Server, port: int) -> None:
    """Vault's secrets survive a kill of the store. The active Vault holds a lock in the store."""
    url = f"http://127.0.0.1:{port}"
    (tmp_path / "vault.hcl").write_text(
        f'storage "etcd" {{\n address = "http://{server.endpoint}"\n etcd_api = "v3"\n ha_enabled = "true"\n}}\n'
        f'listener "tcp" {{\n address = "127.0.0.1:{port}"\n tls_disable = true\n}}\n'
        f'disable_mlock = true\napi_addr = "{url}"\n'
    )
    with program_running(tmp_path / "log", "vault", "server", "-config=vault.hcl", cwd=tmp_path):
        wait_for_status(200, f"{url}/v1/sys/init")
        _, made = ask(f"{url}/v1/sys/init", "PUT", {"secret_shares": 1, "secret_threshold": 1})
        assert ask(f"{url}/v1/sys/unseal", "PUT", {"key": made["keys"][0]})[0] == 200
        wait_for_status(200, f"{url}/v1/sys/health")  # it is the active one
        headers, secret = {"X-Vault-Token": made["root_token"]}, f"{url}/v1/secrets/one"
        assert ask(f"{url}/v1/sys/mounts/secrets", "POST", {"type": "kv"}, headers)[0] == 204
        for value in ("before", "after"):
            wait_for_status(204, secret, "PUT", {"value": value}, headers)
            restart(server)
            wait_for_status(200, secret, "GET", None, headers)
            assert ask(secret, headers=headers)[1]["data"] == {"value": value}


@needs("patroni")
def test_patroni(server: Server) -> None:
    """Two PostgreSQLs elect a leader through the store, also after the store was killed, and can switch roles."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        user: dict[str, object] = {}
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root
            shutil.chown(folder, "nobody")
            user = {"user": "nobody", "extra_groups": []}
        urls = []
        for name in ("one", "two"):
            api, database = (stack.enter_context(reserve_port()).getsockname()[1] for _ in range(2))
            urls.append(f"http://127.0.0.1:{api}")
            (folder / f"{name}.yaml").write_text(json.dumps(patroni_settings(folder, name, server, api, database)))
            stack.enter_context(program_running(folder / f"{name}.log", "patroni", f"{name}.yaml", cwd=folder, **user))
            wait_for_status(200, f"http://127.0.0.1:{api}/health")
        restart(server)
        one, two = urls
        wait_for_status(200, f"{one}/primary")
        wait_for_status(200, f"{two}/replica")
        wait_for_status(200, f"{one}/switchover", "POST", {"leader": "one", "candidate": "two"})
        wait_for_status(200, f"{two}/primary")
        wait_for_status(200, f"{one}/replica")


def patroni_settings(folder: Path, name: str, server: Server, api: int, database: int) -> Mapping[str, object]:
    """Return the configuration of one of two PostgreSQLs, with its port and that of its HTTP interface."""
    users = ("superuser", "replication", "rewind")
    return {
        "scope": "tested",
        "name": name,
        "etcd3": {"hosts": server.endpoint},
        "restapi": {"listen": f"127.0.0.1:{api}", "connect_address": f"127.0.0.1:{api}"},
        "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 5}},
        "postgresql": {
            "listen": f"127.0.0.1:{database}",
            "connect_address": f"127.0.0.1:{database}",
            "data_dir": str(folder / name),
            "pgpass": str(folder / f"{name}.pgpass"),
            "parameters": {"unix_socket_directories": str(folder)},
            "pg_hba": [
                "local all all trust",
                "host all all 127.0.0.1/32 trust",
                "host replication all 127.0.0.1/32 trust",
            ],
            "authentication": {user: {"username": user, "password": user} for user in users},
        },
    }
