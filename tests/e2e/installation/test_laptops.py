"""The fixtures and the quick start on a laptop: under macOS' rules, and with an old or incomplete Python."""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from contextlib import closing
from pathlib import Path

import pytest

from tests.e2e.harness import ACTCD, ROOT, Server, actcd

pytestmark = pytest.mark.e2e

RULES = {"PYTHONPATH": str(Path(__file__).with_name("macos"))}
PACKAGES = sysconfig.get_path("purelib")
NEW = f"python3.{sys.version_info.minor}"
OLD = "sys.version_info = (3, 13, 9)"
WITHOUT_VENV = "sys.modules['ensurepip'] = None"

SUITE = """
import socket
from contextlib import ExitStack

import pytest

from actcd import Client

def test_the_rules_are_in_force():
    with socket.socket() as first, socket.socket() as second:
        for each in (first, second):
            each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        first.bind(("127.0.0.1", 0))
        with pytest.raises(OSError, match="in use"):
            second.bind(first.getsockname())

def test_a_node_restarts(etcd):
    etcd.client.put("a", "1")
    with etcd.kill(), pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", etcd.port), 10)
    assert etcd.dump() == {"a": "1"}

def test_a_cluster_serves_many_clients_after_its_leader_dies(etcd_cluster):
    with etcd_cluster.leader.kill(), ExitStack() as clients:
        endpoint = etcd_cluster.leader.endpoint
        for number in range(60):
            clients.enter_context(Client(endpoint, timeout=60)).put(str(number), "")
    assert len(etcd_cluster.leader.dump()) == 60
"""

INSTALLER = f"""
import os, pathlib, sys, sysconfig
packages = pathlib.Path(sysconfig.get_path("purelib"))
assert not (packages / "half").exists(), "the remains of an installation"
if os.environ.get("KILLED"):
    (packages / "half").touch()
    os.kill(os.getppid(), 9)
    sys.exit(1)
pathlib.Path(".editable/actcd").mkdir(parents=True, exist_ok=True)
(packages / "tests.pth").write_text("import site; site.addsitedir({PACKAGES!r})")
"""
"""Replaces tools/install.py, which needs an index, and lends the packages of the tests' environment."""


def on_a_mac(*command, files="-S -n 256"):
    return ["/bin/sh", "-c", f'ulimit {files} && exec "$@"', "sh", *command]


def run(command, folder, environment):
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("options", [[], ["--etcd-process"]], ids=["embedded", "processes"])
def test_the_fixtures_work_under_the_rules_of_macos(tmp_path, options):
    (tmp_path / "test_it.py").write_text(SUITE)
    code, said = run(on_a_mac(sys.executable, "-m", "pytest", *options), tmp_path, os.environ | RULES)
    assert code == 0, said
    assert "3 passed" in said


def test_a_cluster_starts_although_the_limit_of_256_files_cannot_be_raised(tmp_path):
    program = "from actcd.testing import Cluster\nwith Cluster() as cluster: cluster.client.put('a', 'b')"
    assert run(on_a_mac(sys.executable, "-c", program, files="-n 256"), tmp_path, os.environ | RULES) == (0, "")


def test_actcd_dev_works_under_the_rules_of_macos(tmp_path):
    program = "from actcd import Client\nwith Client() as client: client.put('a', 'b'); print(client.get('a').text * 3)"
    code, said = run(on_a_mac(*ACTCD, "dev", "--", sys.executable, "-c", program), tmp_path, os.environ | RULES)
    assert code == 0, said
    assert "bbb" in said


class Laptop:
    """A checkout without an environment, and a path without a Python."""

    def __init__(self, folder):
        self.checkout, self.path = folder / "checkout", folder / "bin"
        self.environment = {"PATH": str(self.path), "ACTCD_PURE": "1", **RULES}
        self.path.mkdir()
        for name in ("awk", "date", "dirname", "find", "id", "make", "mkdir", "rm", "sh", "touch", "tr"):
            (self.path / name).symlink_to(shutil.which(name))
        shutil.copytree(ROOT / "tools", self.checkout / "tools")
        (self.checkout / "tools" / "install.py").write_text(INSTALLER)
        for name in ("Makefile", "pyproject.toml", "constraints.txt"):
            shutil.copy(ROOT / name, self.checkout)
        (self.checkout / "actcd").mkdir()
        for each in (ROOT / "actcd").iterdir():
            (self.checkout / "actcd" / each.name).symlink_to(each)

    def install_python(self, name, defect=None):
        """Put a Python on the path. One with a *defect* executes that statement first, and only supports -c."""
        arguments = f'-c "import sys; {defect}; $2"' if defect else '"$@"'
        (self.path / name).write_text(f'#!/bin/sh\nexec "{sys.executable}" {arguments}\n')
        (self.path / name).chmod(0o755)

    def make(self, *arguments, **variables):
        return run(["make", *arguments], self.checkout, self.environment | variables)


@pytest.fixture
def laptop(tmp_path):
    return Laptop(tmp_path)


@pytest.mark.long
def test_the_quick_start_works_on_a_mac_once_a_new_python_is_installed(laptop, tmp_path):
    laptop.install_python("python3", OLD)
    assert laptop.make("run")[0] != 0
    laptop.install_python(NEW)
    with closing(Server(actcd(), tmp_path)) as server:
        server.file.write_text(json.dumps(server.config()))
        command = on_a_mac("make", "run", f"CONFIG={server.file}")
        options = {"cwd": laptop.checkout, "env": laptop.environment, "text": True}
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options) as make:
            try:
                said = ""
                while "actcd get greeting" not in said:
                    line = make.stdout.readline()
                    assert line, said
                    said += line
                client = [*ACTCD, f"--endpoints={server.endpoint}"]
                assert run([*client, "put", "greeting", "hello"], tmp_path, os.environ | RULES) == (0, "OK\n")
                assert server.metric("os_fd_limit") > 256
            finally:
                make.terminate()
                make.communicate()


@pytest.mark.parametrize(
    ("pythons", "arguments", "advice"),
    [
        ({}, [], "actcd needs Python 3.14 or 3.15: brew install python@3.14,"),
        ({"python3": OLD, "python3.13": OLD}, [], "actcd needs Python 3.14 or 3.15: brew install python@3.14,"),
        ({"python3": OLD, NEW: None}, ["PYTHON=python3"], "actcd needs Python 3.14 or 3.15, which python3 is not"),
        ({"python3": "sys.version_info = (3, 16, 0)"}, [], "actcd needs Python 3.14 or 3.15: "),
        ({"python3": WITHOUT_VENV}, [], f"cannot create virtual environments: apt install {NEW}-venv"),
    ],
    ids=["none", "old", "chosen", "too new", "without venv"],
)
def test_one_line_says_which_python_to_install(laptop, pythons, arguments, advice):
    for name, defect in pythons.items():
        laptop.install_python(name, defect)
    code, said = laptop.make("run", *arguments)
    ours, _of_make = said.splitlines()
    assert code != 0
    assert advice in ours
    assert not (laptop.checkout / ".venv").exists()


@pytest.mark.parametrize(
    ("others", "chosen"),
    [({}, "python3"), ({"python3.14": ""}, "python3.14"), ({"python3.14": f"; {WITHOUT_VENV}"}, "python3")],
    ids=["alone", "beside an older one", "beside one without venv"],
)
def test_a_python_with_wheels_is_preferred(laptop, others, chosen):
    """Each Python claims to be a program that only prints its name."""
    defects = {name: f"sys.version_info = (3, 14, 0){more}" for name, more in others.items()}
    for name, defect in {"python3": "sys.version_info = (3, 15, 0)", **defects}.items():
        real = laptop.path / f"real-{name}"
        real.write_text(f"#!/bin/sh\necho chose {name}; exit 1\n")
        real.chmod(0o755)
        laptop.install_python(name, f"{defect}; sys.executable = '{real}'")
    assert laptop.make("run")[1].splitlines()[0] == f"chose {chosen}"


@pytest.mark.long
def test_the_installation_after_a_killed_one_starts_afresh(laptop):
    laptop.install_python("python3")
    assert laptop.make(".venv/run.stamp", KILLED="1")[0] != 0
    assert laptop.make(".venv/run.stamp") == (0, "installing actcd into .venv, once\n")


@pytest.mark.long
def test_an_environment_is_replaced_if_its_python_was_removed_and_is_kept_otherwise(laptop):
    laptop.install_python("python3")
    folder = laptop.checkout / ".venv"
    (folder / "bin").mkdir(parents=True)
    (folder / "bin" / "python").symlink_to("removed")
    (folder / "run.stamp").touch()
    assert laptop.make(".venv/run.stamp")[0] == 0
    assert (folder / "bin" / "python").exists()
    assert laptop.make(".venv/dev.stamp")[0] == 0
    assert (folder / "run.stamp").exists()
