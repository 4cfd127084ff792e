"""The pytest plugin harms no real cluster, and a killed run leaves nothing."""

import errno
import os
import socket
import subprocess
import sys

import pytest

from actcd.testing import Node
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e

EARLY_CLIENTS = """
import asyncio, os, pytest
from actcd.client import AsyncClient, Client, Delete, Get, PermissionDenied, Txn

early, early_async, explicit = Client(timeout=40), AsyncClient(), Client(os.environ["ETCDCTL_ENDPOINTS"], timeout=40)

@pytest.fixture
def clean():
    pytest.raises(PermissionDenied, early.delete, prefix="real")
    yield
    pytest.raises(PermissionDenied, Client().delete, prefix="real")

@pytest.fixture
def etcd_cluster():
    "The suite's own."

def test_with_the_fixture(clean, etcd):
    for write in (
        lambda: early.delete(prefix="real"),
        lambda: explicit.put("real", "changed"),
        lambda: early.txn(then=[Txn(then=[Delete("real")])]),
        lambda: early.admin.add_role("a"),
        lambda: asyncio.run(early_async.put("real", "changed")),
    ):
        with pytest.raises(PermissionDenied, match=f"{explicit.endpoints[0]}.*within the test"):
            write()
    assert early.get("real") == early.txn(then=[Get("real")]).item(0)
    assert early.admin.alarms() == []
    with pytest.raises(PermissionDenied):
        Client(explicit.endpoints[0].replace("127.0.0.1", "LOCALHOST")).delete("real")
    with Client(os.environ["ANOTHER"], timeout=40) as another:
        another.put("another", "")
    with Client(timeout=40) as own:
        own.put("own", "")

def test_without_it(etcd_cluster):
    early.put("without", "")
"""

MIXED = """
import pytest
from actcd.client import Client, PermissionDenied

early = Client(timeout=40)

@pytest.fixture(scope="session")
def of_both():
    yield
    pytest.raises(PermissionDenied, early.delete, prefix="real")

@pytest.fixture(scope="module")
def of_a_unit_test():
    yield
    pytest.raises(PermissionDenied, early.delete, prefix="real")

@pytest.fixture(scope="module")
def staging():
    yield early
    early.delete("staged")

def test_integration(of_both, staging):
    staging.put("staged", "")

def test_unit(of_a_unit_test, etcd): pass
def test_last_unit(of_both, etcd): pass
"""

WEB_PROJECT = {
    "web.py": "def pytest_load_initial_conftests(): import settings",  # as pytest-django does
    "settings.py": "import os; ADDRESS = os.environ['ETCD_ENDPOINTS']",
    "conftest.py": """
import atexit, os
from actcd.testing import Node

NODE = Node().start(100)
atexit.register(NODE.close)
os.environ["ETCD_ENDPOINTS"] = NODE.url
""",
}

WEB_TESTS = """
import os, settings
from actcd import Client

OWN = os.environ["ETCD_ENDPOINTS"]

def test_reset(etcd):
    etcd.put({"/flags/a": ""})
    with Client(settings.ADDRESS, timeout=40) as client:
        client.delete(prefix="/flags/")
    assert etcd.dump() == {}

def test_a_node_of_the_suite_is_no_real_store(etcd):
    with Client(OWN, timeout=40) as client:
        client.put("own", "")
"""

PATHS = """
import pytest

@pytest.mark.etcd(data="seed.yaml", settings={"log-outputs": ["node.log"]})
def test_beside(etcd):
    assert etcd.dump() == {"a": "beside"}

@pytest.mark.etcd(data="tests/seed.yaml")
def test_above(etcd_node):
    assert etcd_node.dump() == {"a": "beside"}
"""

KILLED = """
import functools, os, pathlib, signal
from actcd.testing import Node

Node.start = functools.partialmethod(Node.start, timeout_s=100)  # for a busy machine

def test_killed(etcd, etcd_node):
    pathlib.Path("ports").write_text(f"{etcd.port} {etcd_node.port}")
    etcd_node.pause()
    os.kill(os.getpid(), getattr(signal, os.environ["SIGNAL"]))
    signal.pause()
"""


def run_pytest(folder, source, **variables):
    (folder / "test_it.py").write_text(source)
    command = [sys.executable, "-m", "pytest", "-p", "actcd.testing.pytest_plugin"]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "ETCD_ENDPOINTS": ""} | variables
    ran = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    return ran.stdout + ran.stderr


def test_a_client_from_before_the_fixture_does_not_write_to_the_cluster_of_the_shell(tmp_path):
    with Node(data={"real": "kept"}) as real, Node() as another:
        assert "2 passed in" in run_pytest(tmp_path, EARLY_CLIENTS, ETCDCTL_ENDPOINTS=real.url, ANOTHER=another.url)
        assert (real.dump(), another.dump()) == ({"real": "kept", "without": ""}, {"another": ""})


@pytest.mark.parametrize(
    ("early", "flag", "outcome"),
    [
        ("false", "", "1 failed, 1 passed"),
        ("true", "", "2 passed"),
        pytest.param("true", "--etcd-process", "2 passed", marks=pytest.mark.extended),
    ],
)
def test_settings_that_a_plugin_imports_first_do_not_lead_to_the_cluster_of_the_shell(early, flag, outcome, tmp_path):
    (tmp_path / "pytest.ini").write_text(f"[pytest]\netcd_early = {early}\npythonpath = .\naddopts = -p web {flag}\n")
    for name, text in WEB_PROJECT.items():
        (tmp_path / name).write_text(text)
    with Node(data={"/flags/a": "kept"}) as real:
        output = run_pytest(tmp_path, WEB_TESTS, ETCD_ENDPOINTS=real.url)
        assert (f"{outcome} in" in output, "etcd_early = true" in output) == (True, early == "false"), output
        assert ("the program has ended" in output, real.dump()) == (False, {"/flags/a": "kept"})


def test_the_workers_of_xdist_know_the_address_that_etcd_early_has_replaced(tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\netcd_early = true\naddopts = -p xdist.plugin -n 1\n")
    with Node() as real:
        source = f"from actcd import Client\ndef test_it(etcd): Client('{real.url}', timeout=40).put('a', '')"
        assert "may not write" in run_pytest(tmp_path, source, ETCD_ENDPOINTS=real.url)
        assert real.dump() == {}


@pytest.mark.parametrize("folder", [".", "tests"])
def test_paths_in_a_mark_do_not_depend_on_the_folder_of_the_start(folder, tmp_path):
    (tmp_path / "tests").mkdir()
    files = {"pytest.ini": "", "seed.yaml": "a: above", "tests/seed.yaml": "a: beside", "tests/test_paths.py": PATHS}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert "2 passed" in run_pytest(tmp_path / folder, "")
    assert [each.parent for each in tmp_path.rglob("node.log")] == [tmp_path]


def test_only_the_fixtures_of_other_tests_may_clean_up_in_the_cluster_of_the_shell(tmp_path):
    with Node(data={"real": "kept"}) as real:
        assert "3 passed in" in run_pytest(tmp_path, MIXED, ETCDCTL_ENDPOINTS=real.url)
        assert real.dump() == {"real": "kept"}


def is_refused(port):
    with socket.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex(("127.0.0.1", int(port))) == errno.ECONNREFUSED


@pytest.mark.parametrize(
    ("flag", "signal"),
    [
        ("--etcd-process", "SIGTERM"),
        pytest.param("--etcd-process", "SIGKILL", marks=pytest.mark.extended),
        pytest.param("", "SIGTERM", marks=pytest.mark.extended),
    ],
)
def test_a_killed_run_leaves_no_server_and_the_next_one_removes_only_its_files(flag, signal, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    (tmp_path / f"actcd-{'0' * 16}").mkdir()  # of an earlier release, which has no lock
    (tmp_path / f"actcd-{'1' * 16}.lock").write_text("another host\n")
    with Node():
        kept = set(tmp_path.glob("actcd-*"))
        assert len(kept) == 4
        output = run_pytest(tmp_path, KILLED, PYTEST_ADDOPTS=flag, SIGNAL=signal)
        assert (tmp_path / "ports").exists(), output
        wait_for(lambda: all(map(is_refused, (tmp_path / "ports").read_text().split())), 40, "the servers end")
        assert set(tmp_path.glob("actcd-*")) > kept
        assert "1 passed" in run_pytest(tmp_path, "def test_next(etcd): pass")
        assert set(tmp_path.glob("actcd-*")) == kept


SECURED = """
import asyncio, subprocess, sys, pytest
from actcd.client import AsyncClient, Client, EtcdError

pytestmark = pytest.mark.etcd(tls=True, auth=True, data={"seed": "1"})

async def read():
    async with AsyncClient(timeout=40) as client:
        return (await client.get("a")).text

def program():
    with Client(timeout=40) as client:
        client.put("a", "1")
    command = [sys.executable, "-m", "actcd", "get", "a", "--dial-timeout=40s", "--command-timeout=40s"]
    assert (asyncio.run(read()), subprocess.check_output(command)) == ("1", b"a\\n1\\n")

def test_a_node(etcd):
    program()

def test_a_cluster(etcd_cluster):
    for node in etcd_cluster.nodes:
        with Client(node.url, ca=etcd_cluster.cacert, timeout=40) as nobody, pytest.raises(EtcdError, match="user"):
            nobody.get("seed", local=True)
    with etcd_cluster.leader.kill():
        assert etcd_cluster.leader
        program()
    assert etcd_cluster.client.get("seed").text == "1"
"""


def test_the_marks_tls_and_auth_need_no_change_of_the_program(tmp_path):
    assert "2 passed in" in run_pytest(tmp_path, SECURED, ETCDCTL_CERT="/prod/root.pem", ETCDCTL_PASSWORD="prod")
