"""Options of reads and writes, leases by id, namespaces, shared locks, administration and hooks."""

import gc
import logging
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from actcd.client import (
    Alarm,
    Client,
    Delete,
    Get,
    InvalidRequest,
    Key,
    LeaseLost,
    LeaseNotFound,
    NotHeld,
    NotSupported,
    Permission,
    PermissionDenied,
    Put,
    Txn,
    Unauthenticated,
    Unavailable,
)
from actcd.net.dns_query import LookupFailed
from actcd.net.dns_srv import Srv
from actcd.proto import lock_pb2, rpc_pb2
from actcd.storage.bbolt.reader import BoltFile, HashCheck
from tests.e2e.harness import Server, running, wait_for
from tests.e2e.python_client.balancers import Relay

pytestmark = pytest.mark.e2e


def keys(items):
    return "".join(item.key for item in items)


def test_ranges_are_limited_sorted_and_filtered(client, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.ranges.PAGE_KEYS", 2)
    first, *_, last = (client.put(key, value) for key, value in ("c1", "a4", "d2", "b3", "c5"))
    found = client.range(prefix="", limit=3)
    assert (found.revision, found.total, keys(found)) == (last, 4, "abc")
    assert keys(client.range(prefix="", descending=True)) == "dcba"
    assert keys(client.range(prefix="", sort="value", limit=3)) == "dba"
    assert keys(client.range(prefix="", sort="create_revision")) == "cadb"
    assert keys(client.range(prefix="", sort="mod_revision", descending=True, limit=1)) == "c"
    assert keys(client.range(prefix="", min_mod_revision=first + 2)) == "bcd"
    assert keys(client.range(prefix="", max_mod_revision=first + 2, min_create_revision=first + 2)) == "d"
    assert keys(client.range(prefix="", max_create_revision=first + 1)) == "ac"
    assert client.range(prefix="none").revision == last
    for wrong in ({"limit": 0}, {"sort": "size"}):
        with pytest.raises(ValueError, match="must be"):
            client.range(prefix="", **wrong)


def test_the_client_filters_pages_as_the_server_does(client, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.ranges.PAGE_KEYS", 1)
    revisions = [client.put(key, "") for key in "afbecdcfb"]
    for name in ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"):
        for bound in revisions:
            [whole] = client.txn(then=[Get(prefix="", **{name: bound})]).results
            assert keys(client.range(prefix="", keys_only=True, **{name: bound})) == keys(whole)


def test_habits_of_other_libraries_are_accepted(client):
    client.put("a", 1, lease=None)
    client.create("b", 1, lease=None, ttl=600)
    client.txn(then=[Put("c", 1, lease=None)])
    assert [bool(item.lease) for item in client.range(prefix="")] == [False, True, False]
    lock, other = client.lock("lock", ttl=600), client.lock("lock", ttl=600)
    assert [lock.locked(), lock.acquire(blocking=False), lock.locked()] == [False, True, True]
    assert [other.acquire(blocking=False), other.locked()] == [False, False]
    with pytest.raises(ValueError, match="has no timeout"):
        other.acquire(blocking=False, timeout=1)
    lock.lease.abandon()
    assert not lock.locked()


def test_writes_return_previous_values_and_keep_parts(client):
    lease = client.grant_lease(600)
    assert client.put("a", 1, lease=lease, previous=True).previous is None
    revision, previous = client.put("a", 2, keep_lease=True, previous=True)
    assert (previous.text, client.get("a").lease, client.get("a").mod_revision) == ("1", lease, revision)
    client.put("a", keep_value=True)
    assert [(item.text, item.lease) for item in client.delete(prefix="a", previous=True)] == [("2", 0)]
    with pytest.raises(InvalidRequest, match="key not found"):
        client.put("a", 3, keep_lease=True)
    with pytest.raises(TypeError, match="needs a value"):
        client.put("a", None)
    for wrong in ({"keep_value": True}, {"lease": lease, "ttl": 5}, {"keep_lease": True, "ttl": 5}, {"ttl": 0}):
        with pytest.raises(ValueError, match=r"ttl|keep_value"):
            client.put("a", 3, **wrong)


def test_transactions_have_ranges_and_typed_results(client):
    client.txn(then=[Put(key, 1) for key in "abcd"])
    done = client.txn(
        when=[Key("a", end="c").version >= 1, Key("a").version <= 1],
        then=[
            Get("a", end="d", descending=True, limit=2),
            Put("a", 2, previous=True),
            Delete("b", end="d", previous=True),
            Txn(then=(each for each in [Delete("d")])),
        ],
    )
    assert (keys(done.items(0)), done.item(1).text, keys(done.items(2))) == ("cb", "1", "bc")
    assert (done.nested(3).deleted(0), done.nested(3).revision) == (1, done.revision)
    with pytest.raises(TypeError, match="operation 0 is list, not Item"):
        done.item(0)
    assert not client.txn(when=[Key("a").version >= 3])


def test_a_key_with_a_ttl_outlives_its_client(member, client):
    with Client(member.endpoint) as other:
        other.put("long", 1, ttl=600)
        leases = other.leases()
        assert other.create("long", 2, ttl=600) is None
        assert set(other.leases()) <= set(leases)
    info = client.lease_info(client.get("long").lease)
    assert (info.ttl, info.keys) == (600, ["long"])


def test_leases_are_managed_by_id(client):
    lease = client.grant_lease(600)
    client.put("a", 1, lease=lease)
    assert lease in client.leases()
    assert client.renew_lease(lease) == 600
    assert 0 < client.lease_info(lease).remaining <= 600
    with client.keep_lease(lease) as kept:
        assert (kept.id, kept.ttl, kept.lost) == (lease, 600, False)
    assert (client.get("a"), client.lease_info(lease)) == (None, None)
    assert client.grant_lease(600, lease_id=lease) == lease
    client.revoke_lease(lease)
    client.revoke_lease(lease)
    for call in (client.renew_lease, client.keep_lease):
        with pytest.raises(LeaseNotFound, match=f"{lease:x}"):
            call(lease)


def test_a_dropped_lease_with_keys_is_reported(member, caplog):
    with Client(member.endpoint) as client:
        client.put("ported", 1, lease=client.lease(600))
        gc.collect()
        assert "use put(..., ttl=600)" in caplog.text


def test_a_namespace_hides_its_prefix(client, make_client, member):
    inside = make_client(member.endpoint, namespace="app/")
    client.txn(then=[Put("aa", 1), Put("b", 1)])
    with inside.watch(prefix="", previous=True) as watch, inside.cache(prefix="") as cache:
        inside.put("a", 1, ttl=600)
        assert inside.txn(when=[Key("a").exists], then=[Put("a", 2, keep_lease=True), Get("a")]).item(1).key == "a"
        events = iter(watch)
        assert (next(events).key, next(events).previous.key) == ("a", "a")
        cache.wait_for(inside.revision())
        assert (list(cache), b"a" in cache) == (["a"], True)
    assert inside.lease_info(inside.get("a").lease).keys == ["a"]
    with inside.lock("lock") as lock:
        assert client.get(f"app/{lock.key}")
        assert inside.txn(when=[lock.held])
        assert not inside.lock("lock").acquire(timeout=0)
    with pytest.raises(InvalidRequest, match="key is not provided"):
        inside.put("", 1)
    assert keys(inside.delete("\0", end="\0", previous=True)) == "a"
    assert keys(client.range(prefix="")) == "aab"


def test_a_slow_watch_does_not_stop_the_others_on_its_stream(client, monkeypatch):
    """Its watcher is cancelled when its buffer is full, and it resumes without a gap.  Fragments are joined."""
    monkeypatch.setattr("actcd.client.watch_router.BUFFER_BYTES_MAX", 1000)
    with client.watch(prefix="", fragments=True) as slow, client.watch("a") as quick:
        watcher = slow._subscription.watcher
        for _ in range(5):
            client.put("a", b"x" * 600)
            next(iter(quick))
        wait_for(lambda: quick.next(timeout=0) or watcher.outcome, 40, "the buffer is full")
        assert watcher.held_bytes < 2000
        assert [next(iter(slow)).version for _ in range(5)] == [1, 2, 3, 4, 5]


def test_fragments_are_joined(client):
    for key in "abc":
        client.put(key, b"x" * 1_000_000)
    with client.watch(prefix="", previous=True, fragments=True) as watch:
        client.delete("\0", end="\0")
        assert keys(next(iter(watch.revisions()))) == "abc"


def test_an_empty_range_cannot_be_watched(client):
    with pytest.raises(InvalidRequest, match="range is empty"):
        client.watch("b", end="a")


def test_a_put_in_a_transaction_is_empty_by_default_unless_it_keeps_the_lease(client):
    lease = client.grant_lease(60)
    done = client.txn(then=[Put("a"), Put("b", lease=lease), Get(prefix="")])
    assert [(each.value, each.lease) for each in done.items(2)] == [(b"", 0), (b"", lease)]
    client.revoke_lease(lease)
    client.put("a", "kept")
    with pytest.raises(TypeError, match="needs a value"):
        client.txn(then=[Put("a", keep_lease=True)])
    assert client.txn(then=[Put("a", keep_value=True), Get("a")]).item(1).text == "kept"


def test_threads_share_a_lock_object(member):
    with Client(member.endpoint) as client, ThreadPoolExecutor(1) as second:
        lock = client.lock("shared")
        with lock:
            revision = lock.revision
            assert not second.submit(lock.acquire, 0).result()
            assert second.submit(lambda: lock.lost).result()
            second.submit(lock.release).result()
            assert client.txn(when=[lock.held]), "a thread whose acquire() failed releases nothing"
            with pytest.raises(RuntimeError, match="would wait for itself"):
                lock.acquire()
            acquired = second.submit(lock.acquire)
            wait_for(lambda: client.count(prefix="shared/") == 2, 40, "the second thread waits")
            assert lock.revision == revision
            lock.release()
            assert acquired.result()
        assert lock.revision > revision, "the end of the block leaves the other thread's tenure alone"
        lock.release()  # handed over
        assert client.count(prefix="shared/") == 0
        with pytest.raises(NotHeld):
            second.submit(lock.check).result()


def test_threads_that_use_a_lock_one_at_a_time_release_it_after_a_failure(member):
    """A pool runs each call of one holder in any of its threads."""
    with Client(member.endpoint) as client, ThreadPoolExecutor(1) as second:
        lock = client.lock("pooled")
        with client.lock("pooled"):
            assert not lock.acquire(timeout=0)
        assert second.submit(lock.acquire).result()
        lock.release()
        assert client.count(prefix="pooled/") == 0

        with client.lock("pooled"):
            assert not second.submit(lock.acquire, 0).result()
        with lock:
            second.submit(lock.release).result()
            assert client.txn(when=[lock.held]), "the tenure of a with block is not handed over"


def test_a_failed_thread_does_not_release_a_later_turn_of_a_shared_lock(member, caplog):
    with Client(member.endpoint) as client, ThreadPoolExecutor(1) as second:
        lock = client.lock("later")
        with lock:
            assert not second.submit(lock.acquire, 0).result()
        lock.acquire()
        second.submit(lock.release).result()
        assert client.txn(when=[lock.held])
        assert "later is not released" in caplog.text


FORK = """
import os, sys, threading
from actcd import Client

def acquire_in_a_thread():
    thread = threading.Thread(target=readers.acquire)
    thread.start()
    thread.join()

with Client(sys.argv[1]) as client:
    readers = client.read_lock("forked")
    acquire_in_a_thread()
    if not os.fork():
        acquire_in_a_thread()
        print(readers.lost, flush=True)
        readers.release()
        os._exit(0)
    os.wait()
    print(client.count(prefix="forked/"), bool(client.txn(when=[readers.held])))
"""


def test_a_forked_child_releases_its_own_turn_and_not_the_inherited_one(member):
    assert subprocess.check_output([sys.executable, "-c", FORK, member.endpoint], text=True) == "False\n1 True\n"


def test_leaving_a_lost_lock_raises_unless_the_block_has_failed(client):
    with pytest.raises(LeaseLost, match="strict was lost"), client.lock("strict") as lock:
        client.delete(lock.key)
    with pytest.raises(ZeroDivisionError), client.lock("strict") as lock:
        client.delete(lock.key) / 0


def test_a_double_barrier_is_used_in_a_loop(client, make_client, member):
    """The key of an earlier round whose clients died lets no client pass."""
    client.put("step/ready", "")
    assert not client.double_barrier("step", 2).enter(timeout=0)
    log = []

    def work(mine):
        barrier = mine.double_barrier("step", 3)
        for step in range(4):
            with barrier:
                log.append(step)

    with closing(Relay(member)) as relay, ThreadPoolExecutor() as pool:
        list(pool.map(work, [client, client, make_client(relay.endpoint)]))
    assert log == sorted(list(range(4)) * 3)
    assert client.count(prefix="step/") == 0


def test_a_new_round_does_not_hold_up_the_last_one(member):
    with Client(member.endpoint) as client:
        barrier = client.double_barrier("round", 1)
        assert barrier.enter()
        client.put("round/waiters/next", "")
        assert barrier.leave(timeout=30)
        client.delete(prefix="round/")


def test_the_timeout_of_a_recipe_holds_in_an_outage(make_client, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.connections.CALL_S_MIN", 0.01)
    client = make_client("unix:///absent", timeout=None)
    for wait in (client.lock("a").acquire, client.barrier("a").wait):
        with pytest.raises(Unavailable):
            wait(timeout=0)


def test_any_method_can_be_called(client):
    revision = client.put("a", 1)
    assert client.call("HashKV", rpc_pb2.HashKVRequest()).header.revision == revision
    request = lock_pb2.LockRequest(name=b"raw", lease=client.grant_lease(600))
    assert client.call("/v3lockpb.Lock/Lock", request, response=lock_pb2.LockResponse).key.startswith(b"raw/")
    with client.stream("LeaseKeepAlive", rpc_pb2.LeaseKeepAliveRequest(ID=request.lease)) as stream:
        stream.send(rpc_pb2.LeaseKeepAliveRequest(ID=1))
        assert [next(iter(stream)).TTL for _ in range(2)] == [600, 0]
    with pytest.raises(NotSupported):
        list(client.stream("/no.Such/Method", request, response=lock_pb2.LockResponse))
    with pytest.raises(ValueError, match="no method of etcd"):
        client.call("Hashes", request)


def test_requests_for_alarms_are_repeated_if_their_answer_is_lost(make_client, member):
    with closing(Relay(member)) as relay:
        client = make_client(relay.endpoint, timeout=40)
        alarm = Alarm(client.admin.members()[0].id, "NOSPACE")
        request = rpc_pb2.AlarmRequest(action="ACTIVATE", memberID=alarm.member_id, alarm=alarm.kind)
        for call, active in (
            (lambda: client.call("Alarm", request), [alarm]),
            (lambda: client.admin.disarm(alarm), []),
        ):
            relay.cuts_answer_to = b"Maintenance/Alarm"
            call()
            assert (relay.cuts_answer_to, client.admin.alarms()) == (None, active)


def test_a_member_is_maintained(client, member, tmp_path):
    admin = client.admin
    (only,) = admin.members()
    assert (only.id, only.is_learner) == (client.status()[0].member_id, False)
    client.call("Alarm", rpc_pb2.AlarmRequest(action="ACTIVATE", memberID=only.id, alarm="NOSPACE"))
    assert admin.alarms() == admin.disarm() == [Alarm(only.id, "NOSPACE")]
    assert admin.alarms() == []
    admin.defragment()
    progress = []
    saved = admin.snapshot(tmp_path / "snapshot", on_progress=lambda *counts: progress.append(counts))
    BoltFile(tmp_path / "snapshot", hash_check=HashCheck.REQUIRED).close()
    assert progress[-1] == (saved.size_bytes, (tmp_path / "snapshot").stat().st_size)
    with pytest.raises(ZeroDivisionError):
        admin.snapshot(tmp_path / "failed", on_progress=lambda *_: 1 / 0)
    assert [path.name for path in tmp_path.iterdir()] == ["snapshot"]


def test_learners_users_and_roles_are_administered(member, tmp_path):
    """Passwords and tokens may come from functions."""
    with running(Server(member.program, tmp_path, {"bcrypt-cost": 4})) as server, Client(server.endpoint) as plain:
        admin = plain.admin
        learner = admin.add_member("http://127.0.0.1:1", learner=True)
        assert learner.is_learner
        with pytest.raises(InvalidRequest, match="in sync"):
            admin.promote_member(learner.id)
        admin.update_member(learner.id, ["http://127.0.0.1:2"])
        assert [each.peer_urls for each in admin.members() if each.id == learner.id] == [("http://127.0.0.1:2",)]
        admin.remove_member(learner.id)
        for name in ("root", "ann"):
            admin.add_user(name, "first")
        admin.add_role("reader")
        admin.grant_role("ann", "reader")
        admin.grant_permission("reader", "read", prefix="a")
        admin.enable_auth()
        passwords = ["first"]
        with (
            Client(server.endpoint, user="root:first") as root,
            Client(server.endpoint, user="ann", password=lambda: passwords[-1]) as ann,
        ):
            admin = root.admin
            assert (admin.is_auth_enabled(), admin.users(), admin.roles("ann")) == (True, ["ann", "root"], ["reader"])
            assert admin.permissions("reader") == [Permission("read", "a", "b")]
            watch = ann.watch("a")
            passwords.append("second")
            admin.change_password("ann", "second")
            with pytest.raises(PermissionDenied):
                ann.watch("b")
            root.put("a", 1)
            assert next(watch).text == ann.get("a").text == "1"
            token = root.call("Authenticate", rpc_pb2.AuthenticateRequest(name="ann", password="second")).token
            for given in (f"{token}\n", lambda: token):
                with Client(server.endpoint, token=given) as bearer:
                    assert bearer.get("a")
            with Client(server.endpoint, user="ann", password=lambda: 1 / 0) as broken:  # noqa: SIM117
                with pytest.raises(Unauthenticated, match="function for the password has failed"):
                    broken.get("a")
            admin.revoke_permission("reader", prefix="a")
            admin.revoke_role("ann", "reader")
            admin.delete_role("reader")
            admin.delete_user("ann")
            assert admin.roles() == admin.users() == ["root"]
            admin.disable_auth()


def test_the_hook_sees_each_attempt_and_adds_headers(member, make_client, caplog):
    seen = []

    @contextmanager
    def trace(call):
        call.headers["X-Attempt"] = "of a put"
        try:
            yield
        except Exception as error:
            seen.append((call.method, type(error).__name__))
            raise
        seen.append((call.method, call.endpoint))

    caplog.set_level(logging.INFO, "actcd.client")
    with closing(Relay(member)) as relay:
        client = make_client(relay.endpoint, trace=trace, headers={"X-Team": "tea"})
        client.put("a", 1)
        for header in (b"x-attempt\x08of a put", b"x-team\x03tea"):
            relay.cuts_answer_to = header
            assert client.get("a")
    read = [("/etcdserverpb.KV/Range", "Unavailable"), ("/etcdserverpb.KV/Range", relay.endpoint)]
    assert seen == [("/etcdserverpb.KV/Put", relay.endpoint), *read, *read]
    assert f"leaving the connection to {relay.endpoint}: get a: " in caplog.text
    assert caplog.text.count(f"connected to {relay.endpoint}") == 3


def test_endpoints_come_from_srv_records_and_from_the_members(member, make_client, monkeypatch):
    is_known = threading.Event()

    def lookup(service, domain):
        if (service, domain) != ("etcd-client", "example.test") or not is_known.is_set():
            raise LookupFailed("no such host")
        return [Srv("localhost", member.client_port)]

    monkeypatch.setattr("actcd.net.dns_srv.lookup_srv", lookup)
    client = make_client(discovery_srv="example.test", sync_interval=0.01)
    with pytest.raises(Unavailable, match=r"example\.test: .*no such host"):
        client.revision(timeout=0)
    is_known.set()
    assert client.revision()
    wait_for(lambda: client.endpoints == [member.endpoint], 40, "the endpoints are synced")
    with pytest.raises(Unavailable, match="offers etcd with TLS"):
        make_client(discovery_srv="example.test", verify=False).revision(timeout=0)
