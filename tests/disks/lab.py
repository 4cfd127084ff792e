"""The folders and processes of one scenario. Only the files below `root` have faults."""

import json
import os
import shutil
import signal
import time
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from itertools import count

from tests.disks import fork
from tests.disks.disk import Disk
from tests.e2e.forked import SERVER, ForkedProcess
from tests.e2e.harness import ACTCD, Program, Server, initial_cluster

SERVER.set_forkserver_preload([fork.__name__])

PATIENCE_S = 60.0
ROOT_USER = {"name": "root", "password": "secret"}
SETTINGS = {"heartbeat-interval": 30, "election-timeout": 300, "snapshot-count": 20, "bcrypt-cost": 4}
SETTINGS |= {"log-level": "info", "log-sync": "thread"}  # calls.c cannot see syncs in the kernel


class Failed(Exception):
    """A request has failed."""


def until(condition, timeout_s=PATIENCE_S):
    """Return the first true result of *condition*, which may raise Failed; None after the timeout."""
    end_s = time.monotonic() + timeout_s
    while time.monotonic() < end_s:
        with suppress(Failed):
            if found := condition():
                return found
        time.sleep(0.01)
    return None


class Process(ForkedProcess):
    def __init__(self, words, environment, log):
        super().__init__(list(map(str, words)), environment, log, target=fork.run)
        self._log = log

    @property
    def output(self):
        return self._log.read_text(errors="replace")

    @property
    def error(self):
        """The line that says why it has ended or stopped serving."""
        lines = self.output.splitlines() or [""]
        marks = ("Error: ", "Fatal Python", '"fatal"', "seat-not-member")
        return next((line for line in reversed(lines) if any(mark in line for mark in marks)), lines[-1])

    def end(self, number=None):
        """Wait for its end, after a signal if one is given."""
        if number:
            self.send_signal(number)
        self.wait(PATIENCE_S)
        return self


class Member(Server):
    lab = None
    is_spared = False
    """Whether its calls never fail, although its data is on the disk."""
    _token = ""

    def config(self):
        replaced = {"initial-cluster", "initial-advertise-peer-urls"} if "members" in self.settings else ()
        return {name: value for name, value in super().config().items() if name not in replaced}

    def _run(self, *arguments):
        self._token = ""
        if self.program.command != ACTCD:
            self.lab.processes.append(super()._run(*arguments))
            return self.lab.processes[-1]
        return self.lab.spawn(*arguments, is_spared=self.is_spared or not self.data_dir.is_relative_to(self.lab.root))

    @property
    def folders(self):
        return [f"--{name}={self.settings[name]}" for name in ("data-dir", "wal-dir") if name in self.settings]

    @property
    def restore_flags(self):
        peers = f"--initial-cluster={initial_cluster([self])}", f"--initial-advertise-peer-urls={self.peer_url}"
        return *self.folders, f"--name={self.name}", *peers

    @property
    def has_ended(self):
        return self.process.poll() is not None

    def serves(self):
        """Wait until it serves or has ended."""
        answered = until(lambda: self.has_ended or self.call("kv/range", key="AA=="))
        assert answered, f"HANG: {self.name}: {self.process.error}"
        return not self.has_ended

    def up(self):
        self.launch()
        assert self.serves(), f"STUCK: exit code {self.process.poll()}: {self.process.error}"
        return self

    def call(self, method, **request):
        try:
            return next(self.stream(method, **request))
        except Failed as error:
            if not any(text in str(error) for text in ("user name is empty", "invalid auth token")):
                raise
        self._token = ""
        self._token = next(self.stream("auth/authenticate", **ROOT_USER))["token"]
        return next(self.stream(method, **request))

    def stream(self, method, **request):
        headers = {"Authorization": self._token} if self._token else {}
        try:
            with closing(HTTPConnection(self.endpoint, timeout=PATIENCE_S / 3)) as connection:
                connection.request("POST", f"/v3/{method}", json.dumps(request), headers)
                response = connection.getresponse()
                if response.status != 200:
                    raise Failed(response.read())
                while True:
                    yield json.loads(response.readline())
        except (OSError, ValueError, HTTPException) as error:
            raise Failed(error) from None


class Lab:
    def __init__(self, folder):
        self.folder, self.root, self.safe = folder, folder / "disk", folder / "safe"
        for each in (self.root / "tmp", self.root / "volume", self.safe / "tmp"):
            each.mkdir(parents=True)
        self.disk, self.processes, self._numbers = Disk(self.root), [], count()

    def member(self, name="a", **settings):
        """Return a stopped member. Only "a" has its data on the faulty disk."""
        own = {"data_dir": str((self.root if name == "a" else self.safe) / name), **settings}
        settings = SETTINGS | {name.replace("_", "-"): value for name, value in own.items()}
        member = Member(Program("actcd", ACTCD), self.folder / name, settings, name)
        member.lab = self
        return member

    def cluster(self, names, *, is_listed=False, **settings):
        """Return running members. Only "a" gets the *settings*."""
        members = [self.member(name, **(settings if name == "a" else {})) for name in names]
        seats = initial_cluster(members)
        for each in members:
            each.settings |= (
                {"members": seats.split(","), "members-min": 1} if is_listed else {"initial-cluster": seats}
            )
        start_all(members)
        if is_listed:
            self.must("cluster", "wait", "--config-file", members[0].file)
        return members

    def spawn(self, *words, is_spared=False):
        environment = {
            "ACTCD_FAIL_STOP": "0",  # as users run it
            "ETCDCTL_USER": "{name}:{password}".format(**ROOT_USER),
            "PATH": os.environ["PATH"],
            "SWEEP_ADDRESS": str(self.disk.address),
            "SWEEP_DISK": "" if is_spared else str(self.root),
            "TMPDIR": str((self.safe if is_spared else self.root) / "tmp"),
        }
        self.processes.append(Process(words, environment, self.safe / f"{next(self._numbers)}.out"))
        return self.processes[-1]

    def run(self, *words):
        return self.spawn(*words).end()

    def must(self, *words):
        done = self.spawn(*words, is_spared=True).end()
        assert not done.returncode, f"STUCK: {words[:2]}: {done.error}"
        return done

    def kill_all(self):
        while self.processes:
            self.processes[-1].send_signal(signal.SIGKILL)
            self.processes.pop().wait(PATIENCE_S)

    def keep(self):
        """End all processes, and keep the files for rewind()."""
        self.kill_all()
        for each in (self.root, self.safe):
            shutil.copytree(each, each.with_suffix(".kept"), ignore=shutil.ignore_patterns("reserve", "*.out"))

    def rewind(self):
        self.kill_all()
        self.disk.reset()
        for each in (self.root, self.safe):
            shutil.rmtree(each)
            shutil.copytree(each.with_suffix(".kept"), each)


def start_all(members):
    for each in members:
        each.launch()
    for each in members:
        assert each.serves(), f"STUCK: {each.process.error}"
