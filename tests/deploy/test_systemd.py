"""systemd checks the unit, and its command runs on three machines with the file for systemd."""

import re
import shlex
import shutil
import signal
import socket
import sys
from contextlib import ExitStack, closing

import pytest

from actcd import Client
from tests.deploy.machines import PATIENCE_S, Machine, run
from tests.e2e.harness import ROOT

pytestmark = pytest.mark.deploy

UNIT = (ROOT / "config/systemd/actcd.service").read_text().replace("/opt/actcd", sys.prefix)
COMMAND = shlex.split(re.search(r"^ExecStart=(.*)", UNIT, re.MULTILINE)[1])


def test_systemd_has_no_objections(tmp_path):
    (tmp_path / "actcd.service").write_text(UNIT)
    assert "actcd" not in run("systemd-analyze", "verify", tmp_path / "actcd.service").stderr


def test_the_boot_does_not_wait_for_a_member(tmp_path):
    def dependencies(unit):
        (tmp_path / "actcd.service").write_text(unit)
        (tmp_path / "boot.target").write_text("[Unit]\nWants=actcd.service\n")
        files = (tmp_path / "boot.target", tmp_path / "actcd.service")
        dump = run("env", "SYSTEMD_LOG_LEVEL=debug", "systemd-analyze", "verify", "--man=no", *files).stdout
        return set(re.findall(r"(?:Before|After|Requires|Conflicts): \S+", dump.partition("Unit actcd.service:")[2]))

    usual = dependencies(UNIT.replace("DefaultDependencies=no", ""))
    assert usual - dependencies(UNIT) == {"Before: boot.target"}


def test_three_machines_with_one_file_say_what_they_wait_for_and_become_ready(network, tmp_path):
    certs, machines, managers = tmp_path / "certs", {}, {}
    run(COMMAND[0], "cert", "--config-file", ROOT / "deploy/systemd/actcd.yaml", "--dir", certs)

    def await_notification(name, text):
        while text not in managers[name].recv(4096).decode():
            pass

    with ExitStack() as stack:
        for name in "abc":
            folders = {target: tmp_path / name / target[1:4] for target in ("/etc/actcd", "/var/lib/actcd", "/tmp")}
            for folder in folders.values():
                folder.mkdir(parents=True)
            shutil.copytree(certs / f"{name}.example.org", folders["/etc/actcd"] / f"certs/{name}.example.org")
            shutil.copy(certs / "ca.pem", folders["/etc/actcd"] / "certs")
            shutil.copy(ROOT / "deploy/systemd/actcd.yaml", folders["/etc/actcd"])
            managers[name] = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
            managers[name].bind(str(tmp_path / name / "tmp" / "notify"))
            managers[name].settimeout(PATIENCE_S)
            machines[name] = stack.enter_context(closing(Machine(network, name, tmp_path / f"{name}.log")))
            machines[name].mounts = [(folder, target, target == "/etc/actcd") for target, folder in folders.items()]
            machines[name].environment = {"NOTIFY_SOCKET": "/tmp/notify"}
        network.publish([(machine.address, f"{name}.example.org") for name, machine in machines.items()])
        machines["a"].start(COMMAND)
        await_notification("a", "STATUS=waiting for")
        for name in "bc":
            machines[name].start(COMMAND)
        for name in "abc":
            await_notification(name, "READY=1")
        tls = {"ca": certs / "ca.pem", "server_name": "a.example.org"}
        with Client(
            f"{machines['a'].address}:2379",
            cert=certs / "users/root.pem",
            key=certs / "users/root.key",
            timeout=30.0,
            **tls,
        ) as client:
            client.put("greeting", "hello")
        machines["b"].execute("actcd", "cluster", "wait", "--safe-to-stop=b", "--timeout=2m", *COMMAND[1:])
        machines["b"].signal(signal.SIGTERM)
        await_notification("b", "STOPPING=1")
