"""Stand-ins for containers and machines: processes with their own address, host name, user and files.

Each machine has a network namespace with an address in 10.9.0.0/16, so that listeners on all addresses and the check
of a peer's address work unchanged. On loopback addresses, that check would take all of them for one machine.
bubblewrap provides the rest. The "image" is this checkout's virtual environment.
"""

import json
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from itertools import count
from pathlib import Path

from tests.e2e.harness import ROOT

PATIENCE_S = 240.0
PATIENT_COMMANDS = ("--setenv", "ETCDCTL_DIAL_TIMEOUT", "60s", "--setenv", "ETCDCTL_COMMAND_TIMEOUT", "60s")
HOSTS_BYTES = 4096
CONTAINERFILE = (ROOT / "Containerfile").read_text()
IMAGE_ENVIRONMENT = dict(re.findall(r"(ACTCD_\w+)=(\S+)", CONTAINERFILE))
IMAGE_USER = int(re.search(r"^USER (\d+)", CONTAINERFILE, re.MULTILINE)[1])
IMAGE_ENTRYPOINT = ["actcd"]
"""The program to which the image's entry point links. tests/image runs the image itself."""


def run(*command, check=True, **options):
    done = subprocess.run([*map(str, command)], capture_output=True, text=True, check=False, **options)
    assert not check or done.returncode == 0, f"{shlex.join(done.args)}\n{done.stdout}{done.stderr}"
    return done


class Network:
    """A bridge between machines, and their names."""

    def __init__(self, folder):
        assert [name for _, name in socket.if_nameindex() if name.startswith("e")] == [], "run `make test-deploy`"
        assert os.getpid() == 1, "run `make test-deploy`, which gives the tests their own namespaces"
        bridge = "ip link add pods address 02:00:00:00:00:01 type bridge; ip addr add 10.9.0.1/16 dev pods"
        run("sh", "-ec", f"ip link set lo up; {bridge}; ip link set pods up")
        self.numbers = count(2)
        self.hosts = folder / "hosts"
        self.hosts.touch()
        self.publish([])

    def publish(self, names):
        """Let *names*, pairs of address and name, be all that resolve. The file keeps its size, for its readers."""
        lines = [f"{address} {name}\n" for address, name in [("127.0.0.1", "localhost"), *names]]
        with self.hosts.open("r+") as file:
            file.write("".join(lines).ljust(HOSTS_BYTES, "\n"))


class Machine:
    """Runs one program at a time as process 1, with a root file system that cannot be written."""

    def __init__(self, network, host_name, log, user=IMAGE_USER):
        number = next(network.numbers)
        self.address, self.log = f"10.9.0.{number}", log
        self.mounts, self.environment = [], {}
        """Mounts are triples of source, target, and whether it is read-only."""
        self.process = self._first_pid = None
        self._identity = ("--hostname", host_name, "--uid", str(user), "--ro-bind", str(network.hosts), "/etc/hosts")
        self._holder = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._holder.stdin.write(b"\n")
        self._holder.stdin.flush()
        self._holder.stdout.readline()
        self._enter = ("nsenter", f"--net=/proc/{self._holder.pid}/ns/net")
        cable = f"ip link add pod{number} master pods up type veth peer name eth0 netns {self._holder.pid}"
        run(*cable.split())
        run(
            *self._enter, "sh", "-ec", f"ip link set lo up; ip addr add {self.address}/16 dev eth0; ip link set eth0 up"
        )

    def _command(self, command, *options):
        folders = dict.fromkeys(("/usr", "/bin", "/lib", "/lib64", "/etc/ssl", sys.base_prefix, sys.prefix, str(ROOT)))
        words = [*self._enter, "bwrap", "--unshare-user", "--unshare-uts", "--unshare-pid", "--as-pid-1"]
        words += [*self._identity, "--proc", "/proc", "--dev", "/dev", "--clearenv", "--chdir", "/", *options]
        binds = [("--ro-bind-try", folder, folder) for folder in folders]
        for source, target, is_read_only in self.mounts:
            binds.append(("--ro-bind" if is_read_only else "--bind", str(source), target))
        for bind in sorted(binds, key=lambda it: it[2]):  # parents first, or /tmp would hide a checkout in it
            words += bind
        for name, value in {"PATH": f"{Path(sys.executable).parent}:/usr/bin", **self.environment}.items():
            words += ["--setenv", name, value]
        return [*words, "--remount-ro", "/", "--", *command]

    def start(self, command):
        reading, writing = os.pipe()
        with self.log.open("ab") as log, open(reading) as info:  # noqa: PTH123 - a descriptor
            words = self._command(command, "--info-fd", str(writing))
            self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=[writing])
            os.close(writing)
            self._first_pid = json.load(info)["child-pid"]

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def signal(self, number):
        if self.is_running:
            with suppress(ProcessLookupError):
                os.kill(self._first_pid, number)

    def execute(self, *command, check=True):
        return run(*self._command(command, *PATIENT_COMMANDS), check=check)

    def page(self, port, path, timeout_s=10.0):
        """Return the status and the text of a page; status 0 without an answer."""
        with closing(HTTPConnection(self.address, port, timeout=timeout_s)) as http, suppress(OSError, HTTPException):
            http.request("GET", path)
            response = http.getresponse()
            return response.status, response.read().decode()
        return 0, ""

    def close(self):
        self.signal(signal.SIGKILL)
        if self.process is not None:
            self.process.wait()
        if self._holder.returncode is None:
            self._holder.communicate()
