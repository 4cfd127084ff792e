"""The cluster of docs/tutorial.md with the console of docs/console.md, under a service account. Needs root."""

import os
import re
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import yaml

from tests.e2e.harness import reserve_neighbours, reserve_port, wait_for

DOCS = Path(__file__).parents[2] / "docs"
PATIENCE_S = 120.0
SERVICE = 2379


class Person(NamedTuple):
    account: int
    user: str


ADMINISTRATOR, SHOP, MACHINE_ROOT = Person(SERVICE, "root"), Person(2380, "shop"), Person(0, "root")


def _yaml_blocks(page):
    return re.findall(r"(?s)```yaml\n(.*?)```", (DOCS / page).read_text())


class TutorialCluster(ExitStack):
    """With *is_open*, it has neither TLS nor authentication, and is the control."""

    def __init__(self, *, is_open):
        super().__init__()
        self.is_open = is_open
        self.scheme = "http" if is_open else "https"
        self.top = Path(self.enter_context(tempfile.TemporaryDirectory()))  # only root can enter pytest's folders
        self.home = self.top / str(SERVICE)
        self.members = {}
        pairs = {n: self.enter_context(reserve_neighbours()) for n in (1, 2, 3)}
        self.clients, self.peers = ({n: f"127.0.0.1:{pair[at]}" for n, pair in pairs.items()} for at in (0, 1))
        port = self.enter_context(reserve_port()).getsockname()[1]
        self.variables = {"PORT": str(port), "ONE": self.clients[1], "PEER3": f"{self.scheme}://{self.peers[3]}"}

    def found(self):
        self.top.chmod(0o755)
        for person in (ADMINISTRATOR, SHOP, MACHINE_ROOT):
            (own := self.top / str(person.account)).mkdir()
            os.chown(own, person.account, person.account)
        self._write_settings()
        self.administer("actcd cert --user shop")
        for person in (ADMINISTRATOR, SHOP, MACHINE_ROOT):
            files = f"certs/ca.pem certs/users/{person.user}.*"
            self.run(MACHINE_ROOT, f"install -m 600 -o {person.account} {files} ../{person.account}")
        self.start(1, 2, 3)
        self.administer(
            "actcd put /shop/tea 3 && actcd role add shop && actcd role grant-permission shop readwrite --prefix /shop/"
            " && actcd user add shop --no-password && actcd user grant-role shop shop"
        )
        self.administer(
            "actcd user add root:secret" if self.is_open else "actcd user passwd root --interactive=false <<< secret"
        )

    def _write_settings(self):
        text = _yaml_blocks("tutorial.md")[0] + _yaml_blocks("console.md")[-1]
        text = re.sub(r"https://127.0.0.1:(\d)2380", lambda url: f"{self.scheme}://{self.peers[int(url[1])]}", text)
        shared = yaml.safe_load(text)
        if self.is_open:
            del shared["certificates"]
        files = {"actcd": {}}
        files["moved"] = {"members": [*shared["members"][:2], f"node4={self.scheme}://127.0.0.4:2380"]}  # never started
        for name, own in files.items():
            (path := self.home / f"{name}.yaml").write_text(yaml.safe_dump(shared | own))
            os.chown(path, SERVICE, SERVICE)

    def _environment(self, person):
        own = self.top / str(person.account)
        tls = {"cacert": own / "ca.pem", "cert": own / f"{person.user}.pem", "key": own / f"{person.user}.key"}
        tls = {} if self.is_open else tls
        return {
            **{name: value for name, value in os.environ.items() if name.startswith("ACTCD_")},
            **{f"ETCDCTL_{flag.upper()}": str(path) for flag, path in tls.items()},
            **self.variables,
            "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
            "ETCD_CONFIG_FILE": "actcd.yaml",
            "ETCDCTL_ENDPOINTS": ",".join(self.clients.values()),
            "ETCDCTL_DIAL_TIMEOUT": "30s",
            "ETCDCTL_COMMAND_TIMEOUT": "60s",
            "OUT": str(own),
            "TLS": " ".join(f"--{flag}={path}" for flag, path in tls.items()),
            "DEST_TLS": " ".join(f"--dest-{flag}={path}" for flag, path in tls.items()),
            "PLAIN": "env -u ETCDCTL_CACERT -u ETCDCTL_CERT -u ETCDCTL_KEY",
            "LOGIN": "--user=root:secret" if self.is_open else "",
            "SECURE_AGAIN": "true" if self.is_open else "actcd auth enable",
        }

    @contextmanager
    def _started(self, person, line, output):
        account = {"user": person.account, "group": person.account, "extra_groups": []}
        streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
        place = {"cwd": self.home, "env": self._environment(person), "start_new_session": True}
        with subprocess.Popen(["bash", "-c", line], **account, **streams, **place) as process:
            try:
                yield process
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

    def run(self, person, line, until=""):
        """Return the exit code and the output. The code is None after a timeout, or once the output matches *until*."""
        with tempfile.NamedTemporaryFile("ab") as output, self._started(person, line, output) as process:
            read = Path(output.name).read_text
            with suppress(AssertionError):
                wait_for(
                    lambda: process.poll() is not None or (until and re.search(f"(?m){until}", read())),
                    PATIENCE_S,
                    line,
                )
            return process.poll(), read()

    def administer(self, line):
        code, output = self.run(ADMINISTRATOR, line)
        assert code == 0, f"{line}\n{output}"
        return output.strip()

    def start(self, *numbers):
        """Start those of the members that do not run, and wait for the cluster."""
        if stopped := set(numbers) - self.members.keys():
            for n in stopped:
                line = f"unset ETCD_CONFIG_FILE; exec actcd --config-file actcd.yaml --name node{n} 2>> node{n}.log"
                self.members[n] = self.enter_context(self._started(ADMINISTRATOR, line, subprocess.DEVNULL))
            self.administer("actcd cluster wait")

    def stop(self, *numbers):
        for n in self.members.keys() & numbers:
            self.members[n].terminate()
            self.members.pop(n).wait(PATIENCE_S)

    def foreign_files(self):
        """Return the files in the service's folder that belong to another account."""
        is_foreign = "-uid", f"-{SERVICE}", "-o", "-uid", f"+{SERVICE}"  # "! -uid" also finds a file that has just gone
        found = subprocess.run(["find", self.home, *is_foreign], capture_output=True, check=False)
        return found.stdout.decode().splitlines()
