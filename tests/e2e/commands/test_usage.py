"""`actcd du`, `actcd ls`, `actcd top` and limits, on members that run as processes."""

import json
import re
import signal
import threading
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from random import Random

import pytest

from actcd import Client
from actcd.cli.client import du_sources
from actcd.cli.client.connection import CommandClient
from actcd.cli.client.program import run
from actcd.client import errors
from actcd.client.settings import Settings
from actcd.proto import rpc_pb2 as pb
from actcd.storage.bbolt.reader import BoltFile
from tests.e2e.harness import CONFIG_FILE_NAME, LONG_TIMEOUTS, real_etcd, wait_for
from tests.support.usage_model import counted, random_key, random_txn

pytestmark = pytest.mark.e2e

FAST = {"unsafe-no-fsync": True, "bcrypt-cost": 4, "heartbeat-interval": 20, "election-timeout": 100}
EVERYTHING = ("--depth=3", "--prefixes=1000", "-w", "json")
HOSTILE = b"/<b>\x1b[2J\n\xff/key"


@pytest.fixture
def command(capsys):
    """Return a function that runs a command at a server, and returns its output, or its error."""

    def run_at(server, *arguments, code=0):
        assert run([*arguments, f"--endpoints={server.endpoint}"], LONG_TIMEOUTS) == code
        return capsys.readouterr()[bool(code)]

    return run_at


def by_name(output):
    found = json.loads(output)
    fields = ("depth", "keys", "live_bytes", "history_bytes")
    return {
        (name := b64decode(each["name_base64"])): (name, *(each[field] for field in fields))
        for each in (found["total"], *found["prefixes"])
    }


def enable_auth(client):
    """Enable authentication with two users: `root`, and `ann`, who may access only keys with the prefix `a`."""
    admin = client.admin
    for name in ("root", "ann"):
        admin.add_user(name, "secret")
        admin.add_role(name)
        admin.grant_role(name, name)
    admin.grant_permission("ann", "readwrite", prefix="a")
    admin.enable_auth()


@pytest.mark.parametrize("is_etcd", [False, True])
def test_du_equals_the_count_of_a_snapshot_from_every_source(is_etcd, make_server, command, tmp_path_factory):
    server, random = make_server(real_etcd() if is_etcd else None, FAST), Random(7)
    keys, snapshot = [random_key(random) for _ in range(300)], tmp_path_factory.mktemp("du") / "snapshot"
    with Client(server.endpoint, timeout=60) as client:
        for number in range(250):
            client.call("Txn", random_txn(random, keys))
            if number == 120:
                client.compact(client.revision() - 30, physical=True)
        client.put(HOSTILE, bytes(900_000))
        client.admin.snapshot(snapshot)
        with BoltFile(snapshot) as file:
            records = list(file.items(b"key"))
        assert by_name(command(server, "du", *EVERYTHING)) == counted(records, b"", 3)
        assert "  /<b>\\x1b[2J\\n\\xff/\n" in command(server, "du")
        assert "use --from" in command(server, "du", str(snapshot))
        enable_auth(client)
    assert "permission denied" in command(server, "du", "--user=ann:secret", code=1)
    own = {name: (*each[:4], None if is_etcd else each[4]) for name, each in counted(records, b"a", 3).items()}
    own = {name: each for name, each in own.items() if each[2] or not is_etcd}
    assert by_name(command(server, "du", "a", "--user=ann:secret", *EVERYTHING)) == own
    assert ("is an etcd" if is_etcd else "needs the role root") in command(server, "top", "--user=ann:secret", code=1)
    server.stop()
    for path in (snapshot, server.data_dir):
        assert by_name(command(server, "du", f"--from={path}", *EVERYTHING)) == counted(records, b"", 3)
    snapshot.write_bytes(snapshot.read_bytes()[:20_001])
    assert "cut off" in command(server, "du", f"--from={snapshot}", code=1)


@pytest.mark.parametrize("is_etcd", [False, True])
def test_ls_lists_one_level_also_for_a_user_who_has_only_that_prefix(is_etcd, make_server, command):
    server, ann = make_server(real_etcd() if is_etcd else None, FAST), "--user=ann:secret"
    with Client(server.endpoint, timeout=60) as client:
        for key in (HOSTILE, "a/key", "a/key/below", "b:c"):
            client.put(key, "")
        client.put("a/key", "value", lease=client.grant_lease(600, lease_id=0xABC))
        assert command(server, "ls") == "/\na/\nb:c\n"
        assert command(server, "ls", "/") == "/<b>\\x1b[2J\\n\\xff/\n"
        assert command(server, "ls", "b", "--separator=:", "--hex") == "\\x62\\x3a\n"
        assert command(server, "ls", "--rev=2") == "/\n"
        assert command(server, "ls", "-l", "none") == ""
        (hostile,) = json.loads(command(server, "ls", "/", "-w", "json"))["children"]
        assert b64decode(hostile["name_base64"]) == HOSTILE.removesuffix(b"key")
        enable_auth(client)
    assert [line.split() for line in command(server, "ls", "-l", "a/", ann).splitlines()] == [
        ["BYTES", "CREATED", "MODIFIED", "VERSION", "LEASE", "KEY"],
        ["5", "3", "6", "2", "0000000000000abc", "a/key"],
        [*"-----", "a/key/"],
    ]
    details = {"value_bytes": 5, "create_revision": 3, "mod_revision": 6, "version": 2, "lease": "0000000000000abc"}
    assert json.loads(command(server, "ls", "-l", "a/", ann, "-w", "json")) == {
        "revision": 6,
        "children": [
            {"name": "a/key", "name_base64": "YS9rZXk=", "is_folder": False, **details},
            {"name": "a/key/", "name_base64": "YS9rZXkv", "is_folder": True},
        ],
    }
    assert "permission denied (this user may not read all keys;" in command(server, "ls", ann, code=1)
    assert "keys that begin with b;" in command(server, "ls", "b", ann, code=1)
    assert "cannot be empty" in command(server, "ls", "--separator=", code=1)


def test_the_stream_that_etcd_3_7_sends_to_other_users_than_root_has_every_live_key(make_server):
    server, shown = make_server(settings={**FAST, "max-request-bytes": 1000}), []
    with Client(server.endpoint, timeout=60) as client:
        for key in ("a/1", "a/2", "a/3", "b"):
            client.put(key, bytes(600))
    with CommandClient([server.endpoint], Settings(connect_timeout_s=60, timeout_s=60)) as client:
        lists = list(du_sources._streamed_versions(client, b"a/", lambda *progress: shown.append(progress[1:])))
    assert lists == [[(b"a/1", 614), (b"a/2", 614)], [(b"a/3", 614)]]
    assert shown == [(2, 3), (3, 3)]


@contextmanager
def repeating(action):
    ended = threading.Event()

    def repeat():
        while not ended.wait(0.005):
            action()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@pytest.mark.parametrize("engine", ["native", "grpcio"])
def test_top_names_the_writer_its_key_and_the_watchers(engine, make_server, command):
    server = make_server(settings=FAST)
    with Client(server.endpoint, timeout=60) as client:
        enable_auth(client)
    if engine == "grpcio":
        server.stop()
        server.settings = {**FAST, "engine": engine}
        server.launch()
    top = {}

    def sees_all():
        top.update(json.loads(command(server, "top", "--user=root:secret", "--interval=0.2s", "-w", "json")))
        return {"Put", "Watch"} <= {row["name"] for row in top["methods"]} and top["written_keys"]

    ann = Client(server.endpoint, user="ann", password="secret", timeout=60, connect_timeout=60)
    with ann, ann.watch(prefix="a"), repeating(lambda: ann.put(b"a" + HOSTILE, "v")):
        wait_for(sees_all, 60, "the load")
    assert (top["users"][0]["name"], top["addresses"][0]["name"]) == ("ann", "127.0.0.1")
    assert b64decode(top["written_keys"][0]["name_base64"]) == b"a" + HOSTILE
    assert [(row["user"], row["name"], row["watchers"]) for row in top["watchers"]] == [("ann", "a", 1)]


def test_top_reports_a_lost_member_without_waiting_for_its_return(make_server, command):
    server = make_server(settings=FAST)

    def kill_during_the_call():
        started = re.compile(rb'grpc_server_started_total{grpc_method="Top".* 1')
        wait_for(lambda: started.search(server.page("/metrics")[1]), 60, "the call")
        server.kill()

    with ThreadPoolExecutor(1) as pool:
        pool.submit(kill_during_the_call)
        assert "code = Unavailable" in command(server, "top", "--interval=60s", code=1)


def set_limits(server, *limits):
    """Replace the limits in the file, and wait for the member's verdict."""
    before = server.log_path.read_text().count('"actor":"reload"')
    server.settings = {**server.settings, "limits": limits}
    (server.directory / "new").write_text(json.dumps(server.config(), indent=1))
    (server.directory / "new").replace(server.directory / CONFIG_FILE_NAME)
    server.process.send_signal(signal.SIGHUP)
    wait_for(lambda: server.log_path.read_text().count('"actor":"reload"') > before, 60, "the reload")


def put_by_gateway(server, key, size=1):
    connection = HTTPConnection("127.0.0.1", server.client_port, timeout=60)
    body = {"key": b64encode(key).decode(), "value": b64encode(bytes(size)).decode()}
    connection.request("POST", "/v3/kv/put", json.dumps(body))
    response = connection.getresponse()
    outcome = response.status, json.loads(response.read()).get("message")
    connection.close()
    return outcome


def wait_until_full(server):
    full = b'actcd_limit_used_ratio{limit="prefix /a/",report_only="false"} 1'
    wait_for(lambda: full in server.page("/metrics")[1], 60, "the count")


def test_limits_follow_the_file_and_hold_after_a_kill(make_server):
    server = make_server(settings={**FAST, "unsafe-no-fsync": False, "log-level": "info"})
    with Client(server.endpoint, timeout=60) as client:
        for key in ("/a/1", "/a/2"):
            client.put(key, "v")
        set_limits(server, {"prefix": "/a/", "keys": 2})
        wait_until_full(server)
        server.kill()
        server.start()
    with Client(server.endpoint, timeout=60) as client:
        wait_until_full(server)
        set_limits(server, {"prefix": "/a/", "keys": "many"})
        assert "keys must be a number, not 'many' (line " in server.log_tail()
        with pytest.raises(errors.NoSpace):
            client.put("/a/3", "v")
        assert put_by_gateway(server, b"/a/3") == (429, "etcdserver: mvcc: database space exceeded")
        client.put("/b/1", "v")
        assert client.admin.alarms() == []
        client.delete("/a/1")
        wait_for(lambda: put_by_gateway(server, b"/a/3")[0] == 200, 60, "the freed space")

        set_limits(server, {"address": "127.0.0.1", "bytes-per-second": 1000})
        wait_for(lambda: b'limit="address' in server.page("/metrics")[1], 60, "the rate")
        lease = client.grant_lease(600)
        assert put_by_gateway(server, b"/a/4", 500_000)[0] == 200
        assert put_by_gateway(server, b"/a/5") == (429, "etcdserver: too many requests")
        client.renew_lease(lease)
        client.revoke_lease(lease)
        client.compact(client.call("DeleteRange", pb.DeleteRangeRequest(key=b"/a/4")).header.revision)


@pytest.mark.parametrize("filled_by", ["history", pytest.param("live data", marks=pytest.mark.extended)])
def test_the_alarm_names_the_largest_prefixes(filled_by, make_server):
    server = make_server(settings={**FAST, "quota-backend-bytes": 2 << 20})
    kinds = (("leases", 1), ("pods", 20_000), ("secrets", 5000), ("events", 100_000))

    def fill(client):
        for number in range(10_000):
            for kind, size in kinds:
                client.put(
                    f"/registry/{kind}/{number if filled_by == 'live data' else 0}", Random(number).randbytes(size)
                )

    with Client(server.endpoint, timeout=60) as client, pytest.raises(errors.NoSpace):
        fill(client)
    wait_for(lambda: "store-full" in server.log_tail(), 60, "the line of the alarm")
    (line,) = [json.loads(line) for line in server.log_path.read_text().splitlines() if "store-full" in line]
    assert line["filled_by"] == filled_by
    assert [each["name"] for each in line["largest_prefixes"]] == [
        f"/registry/{kind}/" for kind in ("events", "pods", "secrets")
    ]


def test_a_prefix_with_too_much_history_is_refused_until_a_compaction(make_server):
    limits = [{"prefix": "a", "history-bytes": "1MB"}, {"prefix": "b", "bytes": "1MB"}]
    server = make_server(None, {**FAST, "limits": limits, "quota-backend-bytes": 16 << 20})

    def rewrite(key):
        for count in range(200):
            try:
                client.put(key, bytes(190_000))
            except errors.NoSpace:
                return count
        return None

    with Client(server.endpoint, timeout=60) as client:
        assert rewrite("a") == 6
        assert rewrite("b") > 10
        client.put("other", "")
        assert not client.admin.alarms()
        client.compact(client.revision(), physical=True)
        assert rewrite("a") == 5


@pytest.mark.extended
@pytest.mark.parametrize(("method", "keys_count"), [("Watch", 50_000), ("Range", 5000)])
def test_top_charges_replays_and_json_to_their_client(make_server, command, method, keys_count):
    """A long history and slow ticks keep the unattributed CPU time below the client's, even on a busy machine."""
    server = make_server(None, {"unsafe-no-fsync": True, "heartbeat-interval": 200, "election-timeout": 1000})
    ended = threading.Event()

    def load():
        while not ended.is_set():
            client.put("/light/key", "")
            if method == "Watch":
                with client.watch(f"/heavy/{keys_count - 1}", start_revision=1) as watch:
                    watch.next(timeout=60)
            else:
                with closing(HTTPConnection("127.0.0.1", server.client_port)) as connection:
                    fields = {"key": b64encode(b"/heavy/").decode(), "range_end": b64encode(b"/i").decode()}
                    connection.request("POST", "/v3/kv/range", json.dumps(fields))
                    connection.getresponse().read()

    with Client(server.endpoint, timeout=60) as client, ThreadPoolExecutor(1) as pool:
        for first in range(0, keys_count, 100):
            puts = [{"request_put": {"key": b"/heavy/%d" % number}} for number in range(first, first + 100)]
            client.call("Txn", pb.TxnRequest(success=puts))
        pool.submit(load)
        try:
            tables = command(server, "top", "--interval=3s").split("\n\n")
        finally:
            ended.set()
    for title, first_row in (("PREFIX", "/heavy/"), ("METHOD", method)):
        assert first_row in next(table for table in tables if title in table).splitlines()[1]
