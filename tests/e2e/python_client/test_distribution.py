"""The distribution actcd-client, alone and beside actcd: `make test-client`."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.harness import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.client]

SOURCE = ROOT / "packaging" / "client"
USE = """
import asyncio, pkgutil, sys, importlib
from actcd import AsyncClient, Client
import actcd.client

for module in pkgutil.walk_packages(actcd.client.__path__, "actcd.client."):
    if module.name != "actcd.client.torchrun.backend":
        importlib.import_module(module.name)
with Client(sys.argv[1], namespace="use/") as client, client.lock("lock"):
    first = client.txn(then=[actcd.client.Put(f"k{n}", "x" * 100) for n in range(100)]).revision
    with client.watch(prefix="k", start_revision=first) as watch:
        assert len(next(watch.revisions())) == 100
    assert len(list(client.range(prefix="k", descending=True))) == client.delete(prefix="k")
    assert client.admin.members() and client.admin.disarm() == []

async def main():
    async with AsyncClient(sys.argv[1]) as client:
        await client.put("use", 1, ttl=60)
asyncio.run(main())
print(actcd.__file__)
"""
SECURED = """
import sys
from actcd_client import Client, Unavailable

endpoint, ca, cert, key = sys.argv[1:]
Client(endpoint, ca=ca, cert=cert, key=key).revision()
try:
    Client(endpoint, cert=cert, key=key).revision()
except Unavailable:
    print("refused")
"""
WITH_PAIR = """
import sys
from actcd.client.tls import TlsFiles, make_context

try:
    make_context(TlsFiles(None, *sys.argv[1:]))
except ValueError as error:
    print(error)
"""
AS_ON_WINDOWS = """
import asyncio, os, select, socket, ssl, sys, time, random, uuid
del os.register_at_fork, os.fork, select.poll, time.clock_gettime, time.CLOCK_BOOTTIME, time.CLOCK_MONOTONIC
sys.modules.update(fcntl=None, resource=None, pwd=None, termios=None)
"""


class Environment:
    """A new virtual environment."""

    def __init__(self, folder):
        self.folder = folder
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder / "venv"], check=True)
        self.python = folder / "venv" / "bin" / "python"

    def pip(self, *arguments):
        command = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--python", self.python, *arguments]
        environment = {**os.environ, "ACTCD_PURE": "1"}
        return subprocess.run(command, env=environment, check=True, stdout=subprocess.PIPE, text=True).stdout

    def run(self, program, *arguments):
        command = [self.python, "-I", "-c", program, *arguments]
        return subprocess.run(command, cwd=self.folder, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@pytest.fixture
def environment(tmp_path):
    return Environment(tmp_path)


def test_the_client_installs_alone_from_a_git_url(environment, secured):
    """Without cryptography, OpenSSL verifies certificates."""
    if not (ROOT / ".git").exists():
        pytest.skip("this is no git repository")
    environment.pip("install", f"git+{ROOT.as_uri()}#subdirectory=packaging/client")
    names = [line.partition("=")[0] for line in environment.pip("list", "--format=freeze").split()]
    assert names == ["actcd-client", "dnspython", "hpack", "protobuf"]
    assert not environment.run("from importlib.metadata import *; print(*entry_points(group='pytest11'))")
    environment.run(USE, secured.plain)
    environment.run(AS_ON_WINDOWS + USE, secured.plain)
    ours = secured.authority.issue("alone")
    assert environment.run(SECURED, secured.endpoint, secured.authority.pem, ours.pem, ours.key) == "refused"


@pytest.mark.parametrize("release", ["38.0.4", "41.0.7", "42.0.0"])
def test_tls_works_beside_any_cryptography(environment, secured, release):
    environment.pip("install", SOURCE, f"cryptography=={release}")
    ours, other = secured.authority.issue("beside"), secured.authority.issue("other")
    assert environment.run(SECURED, secured.endpoint, secured.authority.pem, ours.pem, ours.key) == "refused"
    assert "does not match" in environment.run(WITH_PAIR, ours.pem, other.key)
    is_used = environment.run("from actcd.net.tls.library import *; print(has_cryptography())")
    assert is_used == str(release == "42.0.0")


def test_an_editable_installation_uses_the_checkout(environment, secured):
    environment.pip("install", "--editable", SOURCE)
    assert Path(environment.run(USE, secured.plain)).samefile(ROOT / "actcd" / "__init__.py")
    assert environment.run("import actcd_client, importlib.util; print(importlib.util.find_spec('config'))") == "None"


def test_either_distribution_survives_the_removal_of_the_other(environment, secured):
    for removed, remaining in (("actcd", "actcd_client/lib/actcd"), ("actcd-client", "site-packages/actcd")):
        environment.pip("install", "--no-deps", "--no-compile", ROOT, SOURCE, "hpack", "protobuf")
        assert "actcd_client" not in environment.run(USE, secured.plain)
        environment.pip("uninstall", "--yes", removed)
        assert str(Path(environment.run(USE, secured.plain)).parent).endswith(remaining)


def test_the_oldest_protobuf_and_etcd3_work_beside_it(environment, secured, tmp_path):
    """The wheel is built from the source package."""
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "sdist", "-d", tmp_path], cwd=SOURCE, check=True)
    environment.pip("install", *tmp_path.glob("*.tar.gz"), "protobuf==3.20.2", "etcd3==0.12.0")
    theirs = "\nimport etcd3; assert etcd3.client(*sys.argv[1].split(':')).get('use')[0] == b'1'"
    environment.run(USE + theirs, secured.plain)
    environment.run("import etcd3" + USE + theirs, secured.plain)
