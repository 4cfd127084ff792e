"""Each long-lived object of the client under each transient fault: afterwards it works, or reports a real loss.

Each object is a generator, which opens it, yields for the fault, and then checks it. lasting_commands.py has the
rows of the commands.
"""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any, NamedTuple

import pytest

from actcd.client import AsyncClient, Client, Compacted, LeaseLost, PermissionDenied, Unauthenticated
from actcd.testing import Node
from tests.e2e import releases
from tests.e2e.commands.background import Backgrounds
from tests.e2e.harness import ACTCD, actcd, real_etcd, wait_for
from tests.e2e.python_client import troubles
from tests.e2e.python_client.forms import InLoop, Loop, Terms, in_one_task
from tests.e2e.python_client.lasting_commands import COMMANDS, Shell
from tests.e2e.python_client.troubles import PATIENCE_S, Stage

pytestmark = pytest.mark.e2e

PROGRAMS = {"actcd": actcd, "etcd": releases.etcd, "old-etcd": real_etcd}


class Scene(NamedTuple):
    client: Any
    stage: Stage
    pool: ThreadPoolExecutor
    ttl: int
    is_restored: bool
    """Whether the fault ends all leases, and the history."""


def eventually(condition, what):
    wait_for(condition, PATIENCE_S, what)


def check_lease(scene, lease, on_lost):
    if scene.is_restored:
        assert on_lost.wait(PATIENCE_S)
        assert lease.lost
        assert scene.stage.root.lease_info(lease.id) is None
        return
    for _ in range(2):  # the first response may have been on its way
        ends_s = lease.clock.ends_s
        eventually(lambda ends_s=ends_s: lease.clock.ends_s > ends_s or lease.lost, "the lease is renewed")
    assert (lease.lost, on_lost.is_set()) == (False, False)


def a_cache(scene):
    scene.stage.root.put("app/flags/before", 1)
    cache = scene.client.cache(prefix="app/flags/")
    assert cache.is_current
    yield
    scene.stage.root.put("app/flags/after", 1)
    eventually(lambda: "app/flags/after" in cache and cache.is_current, "the cache follows")
    assert sorted(cache.copy().values()) == list(scene.stage.root.range(prefix="app/flags/"))


def a_watch(scene):
    watch, seen = scene.client.watch("app/watched"), []
    reading = scene.pool.submit(lambda: [seen.append(event.text) for event in watch])
    scene.stage.root.put("app/watched", "before")
    eventually(lambda: seen, "the first event")
    yield
    if scene.is_restored:
        assert isinstance(reading.exception(PATIENCE_S), Compacted)  # after etcdutl, its subclass HistoryLost
        return
    scene.stage.root.put("app/watched", "after")
    eventually(lambda: len(seen) > 1 or reading.done(), "the second event")
    watch.close()
    reading.result()
    assert seen == ["before", "after"]


def a_lease(scene):
    on_lost = threading.Event()
    lease = scene.client.lease(scene.ttl, on_lost=on_lost.set)
    yield
    check_lease(scene, lease, on_lost)


def a_lock(scene):
    on_lost = threading.Event()
    lock = scene.client.lock("app/lock", ttl=scene.ttl, on_lost=on_lost.set)
    assert lock.acquire()
    yield
    check_lease(scene, lock.lease, on_lost)
    assert bool(scene.client.txn(when=[lock.held])) != scene.is_restored


def a_waiter(scene):
    root = scene.stage.root
    root.put("app/queue/holder", "")
    acquired = scene.pool.submit(scene.client.lock("app/queue", ttl=scene.ttl).acquire)
    eventually(lambda: root.count(prefix="app/queue/") == 2, "the client waits")
    yield
    if scene.is_restored:
        assert isinstance(acquired.exception(PATIENCE_S), LeaseLost)
        return
    assert not acquired.done()
    root.delete("app/queue/holder")
    assert acquired.result(PATIENCE_S)


def a_leader(scene):
    with in_one_task(scene.client.election("app/office", ttl=scene.ttl)) as election:
        assert election.campaign("ann")
        key = election.key
        yield
        assert election.campaign("ann", timeout=PATIENCE_S)
        assert (election.key != key, election.leader().key) == (scene.is_restored, election.key)


def an_observer(scene):
    scene.stage.root.put("app/observed/1", "before")
    leaders, seen = scene.client.election("app/observed").observe(), []
    scene.pool.submit(lambda: [seen.append(leader.text) for leader in leaders])
    eventually(lambda: seen, "the first leader")
    yield
    scene.stage.root.delete("app/observed/1")
    scene.stage.root.put("app/observed/2", "after")
    eventually(lambda: seen == ["before", "after"], "the second leader")


def a_registration(scene):
    registration = scene.client.register("app/services/a", "here", ttl=scene.ttl)
    first = scene.stage.root.get("app/services/a")
    yield
    root = scene.stage.root
    eventually(lambda: root.get("app/services/a") and registration.is_registered, "the key exists")
    assert (root.get("app/services/a") != first) == scene.is_restored
    root.delete("app/services/a")
    eventually(lambda: root.get("app/services/a"), "the key is put again")


def a_job(scene):
    terms, election = Terms(scene.client), scene.client.election("app/job", ttl=scene.ttl)
    running = scene.pool.submit(election.run, terms.job, "ann")
    terms.wait_for("began")
    yield
    expected = ["began", "stopped", "began"] if scene.is_restored else ["began"]
    terms.wait_for(*expected)
    scene.stage.root.delete(prefix="app/job/")
    terms.wait_for(*expected, "stopped", "began")
    election.resign()
    assert running.result(PATIENCE_S) is None


OBJECTS = (a_cache, a_watch, a_lease, a_lock, a_waiter, a_leader, an_observer, a_registration, a_job)
FAULTS = {
    troubles.restart: ("none", "password", "jwt", "certificate"),
    troubles.outage: ("password",),
    troubles.paused_member: ("password",),
    troubles.hung_follower: ("password",),
    troubles.slow_new_connections: ("password",),
    troubles.late_answers: ("password",),
    troubles.dropped_packets: ("password", "certificate"),
    troubles.failed_handshake: ("certificate",),
    troubles.unreadable_certificate: ("certificate",),
    troubles.expired_token: ("password", "jwt"),
    troubles.changed_roles: ("password", "jwt", "certificate"),
    troubles.failing_password: ("password", "jwt"),
    troubles.no_leader: ("password",),
    troubles.full_store: ("none", "password"),
    troubles.restore: ("none", "password"),
}
"""Each fault, and the ways of logging in that it is tried with."""
RELAYED = {
    troubles.late_answers,
    troubles.dropped_packets,
    troubles.slow_new_connections,
    troubles.expired_token,
    troubles.changed_roles,
    troubles.full_store,
}
SAMPLE = ("actcd", troubles.failing_password, "password")
"""The case that `make test-all` runs."""


def cases():
    for program in ("actcd", "etcd"):
        for fault, logins in FAULTS.items():
            for login in logins:
                marks = [] if (program, fault, login) == SAMPLE else [pytest.mark.client]
                yield pytest.param(program, fault, login, marks=marks, id=f"{program}-{fault.__name__}-{login}")


@contextmanager
def stage_for(program, fault, login, folder):
    members_count = {troubles.no_leader: 2, troubles.hung_follower: 3}.get(fault, 1)
    token_ttl_s = 2 if fault is troubles.expired_token else 600
    with Stage(PROGRAMS[program](), folder, login, members_count=members_count, token_ttl_s=token_ttl_s) as stage:
        stage.start()
        if fault in RELAYED:
            stage.add_relay()
        if fault is troubles.hung_follower:
            stage.put_followers_first()
        if fault is troubles.restore:
            stage.back_up()
        yield stage


@pytest.mark.long
@pytest.mark.parametrize(("program", "fault", "login"), list(cases()))
def test_objects_outlast_a_passing_fault(program, fault, login, make_client, tmp_path, caplog, monkeypatch):
    ttl = 10 if fault is troubles.late_answers else 300
    if fault is not troubles.late_answers:
        monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    with (
        stage_for(program, fault, login, tmp_path) as stage,
        ThreadPoolExecutor(len(OBJECTS)) as pool,
        closing(make_client(stage.endpoint, **stage.options)) as client,
    ):
        objects = [each(Scene(client, stage, pool, ttl, fault is troubles.restore)) for each in OBJECTS]
        for each in objects:
            next(each)
        fault(stage, caplog)
        for each in objects:
            next(each, None)


ETCDCTL_MAY_FAIL = {
    troubles.no_leader: ("a_watch",),
    # A release may go to that member, and so may the login before a watch resumes. Even before the fault, etcdctl may
    # use its token at a member that has not applied the login yet.
    troubles.hung_follower: ("a_lock", "a_waiting_lock", "a_leader", "a_watch", "a_listener", "a_mirror_from_it"),
}
"""The rows that the control may fail, by fault. Any fault that interrupts a write also ends its mirror."""


def command_cases():
    """Commands have no function for their password, and a restore ends them."""
    for fault, logins in (FAULTS | {troubles.paused_commands: ("password",)}).items():
        if fault not in {troubles.failing_password, troubles.restore}:
            for login in [each for each in logins if each != "none"]:
                yield pytest.param(fault, login, id=f"{fault.__name__}-{login}")


@pytest.mark.long
@pytest.mark.client
@pytest.mark.parametrize(("fault", "login"), list(command_cases()))
@pytest.mark.parametrize("program", ["actcd", "etcd"])
def test_commands_outlast_a_passing_fault(program, fault, login, tmp_path, caplog):
    """The control is etcdctl, which runs beside them."""
    tools, ttl = {"actcd": ACTCD, "etcdctl": [releases.tool("etcdctl")]}, 10 if fault is troubles.late_answers else 45
    with (
        stage_for(program, fault, login, tmp_path) as stage,
        Node() as calm,
        ThreadPoolExecutor(2 * len(COMMANDS) + 1) as pool,
        Client(stage.endpoint, **stage.options) as client,
        Backgrounds(tmp_path) as start,
    ):
        stage.commands, rows = start.started, {}
        for name, tool in tools.items():
            shell = Shell(tool, f"app/{name}/", start, stage, calm, ttl, fault is not troubles.full_store)
            rows |= {(name, each.__name__): each(shell) for each in COMMANDS}
        # Some faults last until these two have logged them.
        witnesses = [each(Scene(client, stage, pool, ttl, False)) for each in (a_cache, a_watch)]
        for each in witnesses:
            next(each)
        failures = {row: error for row, each in rows.items() if (error := pool.submit(next, each).exception())}
        fault(stage, caplog)
        checks = {row: pool.submit(next, each, None) for row, each in rows.items()}
        failures |= {row: error for row, check in checks.items() if (error := check.exception())}
    excused = {("etcdctl", name) for name in ("a_mirror_to_it", *ETCDCTL_MAY_FAIL.get(fault, ()))}
    assert failures.keys() <= excused, "\n".join(f"{row}: {error!r}" for row, error in failures.items())


def test_objects_outlast_their_event_loop(tmp_path, monkeypatch):
    """The other objects wait in a call, which ends with its loop."""

    async def cancel_tasks():  # as asyncio.run() does at its end
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait([task for task in tasks if task.cancel()])

    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    with Stage(actcd(), tmp_path, "password") as stage, closing(Loop()) as loop:
        stage.start()
        with closing(InLoop(loop, AsyncClient(stage.endpoint, **stage.options))) as client:
            objects = [each(Scene(client, stage, None, 300, False)) for each in (a_lease, a_lock, a_registration)]
            for each in objects:
                next(each)
            for _ in range(2):
                loop.run(cancel_tasks())
                loop.close()
                loop.__init__()
                client.get("app/any")
            for each in objects:
                next(each, None)


@pytest.mark.client
@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.parametrize("login", ["password", "jwt", "certificate"])
def test_calls_succeed_while_roles_change(program, login, make_client, tmp_path):
    """A member refuses a request if users or roles change while it runs, or after the login for a JWT."""
    with Stage(PROGRAMS[program](), tmp_path, login) as stage, ThreadPoolExecutor() as pool:
        stage.start()
        client = make_client(stage.endpoint, **stage.options)
        changing, puts_count = pool.submit(lambda: [stage.change_roles() for _ in range(100)]), 0
        while not changing.done():
            puts_count += bool(client.put("app/a", ""))
            assert client.get("app/a").version == puts_count
        changing.result()


@pytest.mark.parametrize("login", ["password", pytest.param("jwt", marks=pytest.mark.client)])
def test_a_cache_raises_only_while_its_permission_is_revoked(login, make_client, tmp_path):
    """A watch reports the refusal to its reader, and can be read again."""
    with Stage(actcd(), tmp_path, login) as stage:
        stage.start()
        client = make_client(stage.endpoint, **stage.options)
        cache, watch = client.cache(prefix="app/"), client.watch("app/a")
        stage.root.admin.revoke_role("ann", "app")
        stage.restart()
        eventually(lambda: cache.error, "the cache is refused")
        assert not cache.is_current
        for read in (cache.copy, watch.next):
            with pytest.raises(PermissionDenied):
                read()
        stage.root.put("app/a", "new")
        stage.root.admin.grant_role("ann", "app")
        eventually(lambda: cache.is_current, "the cache follows again")
        assert (cache["app/a"].text, watch.next().text) == ("new", "new")


def test_a_lock_that_is_released_while_the_login_fails_is_revoked_later(make_client, tmp_path):
    with Stage(actcd(), tmp_path, "password") as stage:
        stage.start()
        client = make_client(stage.endpoint, **stage.options)
        with client.lock("app/lock", ttl=1000):
            stage.password_fails = True
            stage.restart()
        with pytest.raises(Unauthenticated):
            client.watch("app/a")
        stage.password_fails = False
        eventually(lambda: not stage.root.count(prefix="app/lock/"), "the lease is revoked")
