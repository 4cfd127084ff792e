"""Programs in Go and in Python share a lock: `make test-reference`."""

import shutil
import subprocess
import threading

import pytest

from actcd.client import Delete, EtcdError, Get, Key, Put
from tests.e2e.cluster import Cluster, cluster_of
from tests.e2e.harness import ROOT, wait_for

pytestmark = [pytest.mark.e2e, pytest.mark.reference]


@pytest.fixture(scope="module")
def locker(tmp_path_factory) -> str:
    """The Go program, built."""
    if shutil.which("go") is None:
        pytest.skip("needs Go")
    built = tmp_path_factory.mktemp("locker") / "locker"
    subprocess.run(["go", "build", "-o", built, "./locker"], cwd=ROOT / "tests" / "interop", check=True)
    return str(built)


@pytest.fixture
def cluster(tmp_path) -> Cluster:
    with cluster_of(3, tmp_path, {"unsafe-no-fsync": True}) as made:
        yield made


@pytest.mark.timeout(300)
def test_a_lock_is_never_held_by_both(locker, cluster, make_client):
    """Each holder creates a key with its lease, and never finds the key of another holder, while members are killed."""
    endpoints = [member.endpoint for member in cluster.members]
    client = make_client(endpoints)
    held: list[str] = []
    violations: list[object] = []
    is_over = threading.Event()

    def hold():
        while not is_over.is_set():
            try:
                with client.lock("lock", ttl=5) as lock:
                    entered = client.txn(
                        when=[lock.held, Key("inside").is_missing],
                        then=[Put("inside", "python", lock.lease)],
                        otherwise=[Get("inside"), Get(lock.key)],
                    )
                    if entered:
                        held.append("python")
                        client.txn(then=[Delete("inside")])
                    elif all(entered.results):
                        violations.append(entered.results)
            except EtcdError:
                continue  # the lease has expired, or the outcome of a write is unknown

    with subprocess.Popen(
        [locker, ",".join(endpoints), "lock", "inside"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as go:

        def listen():
            for line in go.stdout:
                (held if line == "held\n" else violations).append("go" if line == "held\n" else line)

        threads = [threading.Thread(target=hold), threading.Thread(target=hold), threading.Thread(target=listen)]
        for each in threads:
            each.start()
        try:
            for member in cluster.members:
                for end in (member.kill, lambda member=member: cluster.restart(member)):
                    for name in ("go", "python"):
                        goal = held.count(name) + 5
                        wait_for(lambda goal=goal, name=name: held.count(name) >= goal, 60, f"{name} has its turns")
                    end()
        finally:
            is_over.set()
            go.stdin.close()
            for each in threads:
                each.join()
    assert violations == []
