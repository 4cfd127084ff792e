"""The steps for systemd in docs/cluster.md, as they stand there, give a cluster with TLS, users and a tried backup.

The test plays the reader, ssh and systemd. All other commands of the page run unchanged, in a shell on their machine.
"""

import re
import shlex
import shutil
import sys
from contextlib import ExitStack, closing
from textwrap import dedent

import pytest

from actcd import Client
from actcd.client import EtcdError
from tests.deploy.machines import PATIENCE_S, Machine
from tests.e2e.harness import ROOT, wait_for
from tests.e2e.s3 import S3Server

pytestmark = pytest.mark.deploy

SECTION = (ROOT / "docs/cluster.md").read_text().split("\n## Install with systemd\n")[1].partition("\n## ")[0]
PRELUDE = f"""
cd {ROOT}
sudo() {{ "$@"; }}
useradd() {{ :; }}
install() {{ command install $(echo "$@" | sed 's/-g actcd //'); }}
"""
"""A machine has a single user, whose shell begins in the checkout."""


class Computer:
    """A machine with a home folder and a shell, which keeps its directory and variables."""

    def __init__(self, network, name, folder):
        self.machine = Machine(network, name, folder.with_suffix(".log"))
        self.home, self._etc = folder / "home", folder / "etc"
        for target in ("/home", "/etc/actcd", "/etc/systemd/system", "/var/lib/actcd", "/tmp"):
            (folder / target[1:]).mkdir(parents=True)
            self.machine.mounts.append((folder / target[1:], target, False))
        self.machine.environment = {"HOME": "/home"}
        self._prelude = PRELUDE

    def type(self, line, *, check=True):
        script = f"{self._prelude}\n{line.replace('/opt/actcd', sys.prefix)}"
        done = self.machine.execute("bash", "-ec", script, check=check)
        if state := re.search(r"^export .*|^set -a .*|\bcd \S+$", line):
            self._prelude += f"{state[0]}\n"
        return done

    def start_unit(self):
        unit = (self._etc / "systemd/system/actcd.service").read_text().replace("/opt/actcd", sys.prefix)
        settings = dict(re.findall(r"^(\w+)=(.*)", unit, re.MULTILINE))
        variables = (self._etc / settings["EnvironmentFile"].removeprefix("-/etc/")).read_text().splitlines()
        self.machine.start(["env", *variables, *shlex.split(settings["ExecStart"])])


class Reader:
    """Follows the page. The commands for the machine `a` are repeated for the others."""

    def __init__(self, own, members, bucket):
        self.own, self.members, self.bucket = own, members, bucket
        self.folder = own.home / "cluster"
        self.output = ""

    def follow(self, language, block, *, is_on_members):
        if language == "ini":
            assert set(re.findall(r"^\w+", block, re.MULTILINE)) | {"AWS_ENDPOINT"} == self.bucket.environment.keys()
            lines = [f"{name}={value}\n" for name, value in self.bucket.environment.items()]
            (self.folder / "environment").write_text("".join(lines))
        elif language == "yaml":
            with (self.folder / "actcd.yaml").open("a") as file:
                file.write(block.replace("age1...", re.search(r"age1\w+", self.output)[0]))
        else:
            lines = block.splitlines()
            for line in [each[2:] for each in lines if each.startswith("$ ")] or lines:
                (self._on_members if is_on_members else self._on_own_machine)(line)
            if language == "console":
                assert self.output.endswith(block.partition("...\n")[2])

    def _on_members(self, line):
        for host, member in self.members.items():
            if line.startswith("sudo systemctl enable --now"):
                member.start_unit()
            elif not re.search("python install|-m venv|pip install", line):  # this environment stands in for /opt/actcd
                member.type(line.replace("a.example.org", host))

    def _on_own_machine(self, line):
        if line.startswith(("scp ", "ssh ")):
            for host in self.members:
                for command in line.replace("a.example.org", host).split(" && "):
                    self._over_ssh(command, host)
            return
        if " drill " in line:
            listing = line.replace(" drill ", " list ").partition(" --")[0]
            wait_for(lambda: not self.own.type(listing, check=False).returncode, PATIENCE_S, "the archive has a base")
        done = self.own.type(line)
        self.output = done.stderr + done.stdout

    def _over_ssh(self, command, host):
        if command.startswith("scp "):
            *patterns, target = shlex.split(command)[1:]
            assert target == f"{host}:"
            for path in (path for pattern in patterns for path in self.folder.glob(pattern)):
                shutil.copy(path, self.members[host].home)
        else:
            self.output = self.members[host].type(f"cd; {command.removeprefix(f'ssh -t {host} ')}").stdout


def test_the_steps_end_with_a_safe_cluster_and_a_passed_drill(network, tmp_path):
    with ExitStack() as stack:
        bucket = stack.enter_context(closing(S3Server(tmp_path / "s3", "10.9.0.1")))
        bucket.start()
        own, *others = computers = [Computer(network, name, tmp_path / name) for name in ("own", "a", "b", "c")]
        for each in computers:
            stack.callback(each.machine.close)
        members = {f"{name}.example.org": member for name, member in zip("abc", others, strict=True)}
        network.publish([(member.machine.address, host) for host, member in members.items()])
        reader = Reader(own, members, bucket)
        for number, part in enumerate(re.split("Continue on each machine|Finish on your own machine", SECTION)):
            for language, block in re.findall(r"^ *```(\w+)\n(.*?)^ *```$", part, re.MULTILINE | re.DOTALL):
                reader.follow(language, dedent(block), is_on_members=number == 1)
        assert reader.output.endswith("authentication on\nthe drill has passed\n")

        assert "is encrypted" in own.type("actcd archive drill s3://backups/etcd", check=False).stderr
        left = {path.name for member in others for path in member.home.iterdir()}
        assert left == {"actcd.yaml", "ca.pem", "member.pem"}, "no secret stays in a home folder"
        tls = {"ca": reader.folder / "certs/ca.pem", "server_name": "b.example.org", "timeout": 60.0}
        shop = reader.folder / "certs/users/shop"
        with Client(f"{others[1].machine.address}:2379", cert=f"{shop}.pem", key=f"{shop}.key", **tls) as client:
            client.put("/shop/tea", "1")
            with pytest.raises(EtcdError, match="permission denied"):
                client.get("greeting")
