"""The pytest plugin harms neither a real cluster, nor the runs of an old pytest."""

import os
import subprocess
import sys

import pytest

from actcd.testing import Node
from tests.e2e.installation.installer import uv

pytestmark = pytest.mark.e2e

EARLY_CLIENTS = """
import asyncio, os, pytest
from actcd.client import AsyncClient, Client, Delete, Get, PermissionDenied, Txn

early, early_async, explicit = Client(timeout=40), AsyncClient(), Client(os.environ["ETCDCTL_ENDPOINTS"], timeout=40)

@pytest.fixture
def clean():
    pytest.raises(PermissionDenied, early.delete, prefix="")
    yield
    pytest.raises(PermissionDenied, Client().delete, prefix="")

@pytest.fixture
def etcd_cluster():
    "The suite's own."

def test_with_the_fixture(clean, etcd):
    for write in (
        lambda: early.delete(prefix=""),
        lambda: early.txn(then=[Txn(then=[Delete("real")])]),
        lambda: early.admin.add_role("a"),
        lambda: asyncio.run(early_async.put("real", "changed")),
    ):
        with pytest.raises(PermissionDenied, match=f"{explicit.endpoints[0]}.*within the test"):
            write()
    assert early.get("real") == early.txn(then=[Get("real")]).item(0)
    assert early.admin.alarms() == []
    explicit.put("explicit", "")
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
    pytest.raises(PermissionDenied, early.delete, prefix="")

@pytest.fixture(scope="module")
def of_a_unit_test():
    yield
    pytest.raises(PermissionDenied, early.delete, prefix="")

@pytest.fixture(scope="module")
def staging():
    yield early
    early.delete("staged")

def test_integration(of_both, staging):
    staging.put("staged", "")

def test_unit(of_a_unit_test, etcd): pass
def test_last_unit(of_both, etcd): pass
"""


def run_pytest(folder, source, **variables):
    (folder / "test_it.py").write_text(source)
    command = [sys.executable, "-m", "pytest", "-p", "actcd.testing.pytest_plugin"]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "ETCD_ENDPOINTS": ""} | variables
    ran = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    return ran.stdout + ran.stderr


def test_a_client_from_before_the_fixture_does_not_write_to_the_cluster_of_the_shell(tmp_path):
    with Node(data={"real": "kept"}) as real:
        assert "2 passed in" in run_pytest(tmp_path, EARLY_CLIENTS, ETCDCTL_ENDPOINTS=real.url)
        assert real.dump() == {"real": "kept", "explicit": "", "without": ""}


def test_only_the_fixtures_of_other_tests_may_clean_up_in_the_cluster_of_the_shell(tmp_path):
    with Node(data={"real": "kept"}) as real:
        assert "3 passed in" in run_pytest(tmp_path, MIXED, ETCDCTL_ENDPOINTS=real.url)
        assert real.dump() == {"real": "kept"}


@pytest.mark.extended
def test_an_old_pytest_runs_the_tests_that_use_no_fixture(tmp_path):
    old = str(tmp_path / ".old")
    installed = uv("pip", "install", "--python", sys.executable, "--target", old, "pytest==7.2.1", "pluggy==1.0.0")
    assert installed.returncode == 0, installed.stderr
    source = "def test_a(): pass\ndef test_b(etcd): pass"
    output = run_pytest(tmp_path, source, PYTHONPATH=old, PYTEST_ADDOPTS="--assert=plain -W ignore")
    assert all(text in output for text in ("pluggy-1.0.0", "1 passed, 1 error", "need a newer pytest")), output
