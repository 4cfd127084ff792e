"""Seats with TLS, authentication, an encrypted archive, limits and compaction; their operator's commands and alerts."""

import os
import subprocess
import time
from contextlib import ExitStack
from http.client import HTTPConnection

import pyrage

from actcd import Client
from tests.e2e import full_stores
from tests.e2e.clusters.seat_keys import get
from tests.e2e.forked import run_command
from tests.e2e.harness import actcd, reserve_port
from tests.e2e.seats import Seats
from tests.nemesis.run import SETTINGS as SHORT_LOG
from tests.support.pki import Authority

PATIENCE_S = 300.0
"""After a restore, up to four seats join one after another."""
PASSWORD = "a password"
ALERTS = {
    "actcd_archive_failing_jobs": lambda value: value > 0,
    "actcd_archive_lag_seconds": lambda value: value > 60,
    "actcd_archive_needs_choice": lambda value: value > 0,
    "actcd_archive_users_age_seconds": lambda value: value > 300,
    "actcd_archive_writer": lambda value: value == 0,
    "actcd_cluster_failure_tolerance": lambda value: value < 0,
    "actcd_cluster_waiting": lambda value: value > 0,
}
"""The conditions of deploy/chart/alerts/, each on the highest value of all members."""


class Site(ExitStack):
    def __init__(self, folder, *, restores_on_start, is_full=False):
        """If it *is_full*, it has a small quota, and all programs have a shell's limit of open files."""
        super().__init__()
        self.is_full = is_full
        self.folder, self.archive, self.identity = folder, str(folder / "archive"), str(folder / "identity")
        self.environment = {"ACTCD_ARCHIVE_IDENTITY": self.identity, "ACTCD_INSTALLED_AT": str(int(time.time()))}
        self.authority, key = Authority(folder / "pki"), pyrage.x25519.Identity.generate()
        (folder / "identity").write_text(str(key))
        (folder / "password").write_text(PASSWORD)
        issued = self.authority.issue("member")
        files = {"cert-file": str(issued.pem), "key-file": str(issued.key)}
        options = {"to": self.archive, "encrypt-to": [str(key.to_public())]}
        if restores_on_start:
            options |= {"restore-on-start": True, "restore-bump-revision": 10**9}
        self._settings = {
            "client-transport-security": files,
            "peer-transport-security": files | {"trusted-ca-file": str(self.authority.pem), "client-cert-auth": True},
            "initial-root-password-file": str(folder / "password"),
            "bcrypt-cost": 4,
            "extensions": [{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}],
            "limits": [{"prefix": "limited/", "bytes": "1KB"}],
            "auto-compaction-retention": "10s",
        }
        if is_full:
            self._settings |= full_stores.QUOTA | SHORT_LOG

    def program(self, program):
        return full_stores.in_shell(program) if self.is_full else program

    def seats(self, name, names):
        """Return seats with these settings at new addresses. None runs yet."""
        (self.folder / name).mkdir()
        seats = Seats(self.folder / name, self._settings, "https", patience_s=PATIENCE_S, pause_s=1.5)
        self.callback(seats.close)
        for seat in map(seats.__getitem__, names):
            port = self.enter_context(reserve_port()).getsockname()[1]
            seat.settings["listen-metrics-urls"] = f"http://127.0.0.1:{port}"
            seat.settings["listen-client-urls"] = f"https://{seat.endpoint}"
            seat.environment = self.environment
            seat.program = self.program(seat.program)
        self.callback(full_stores.expect_no_alarm, seats.by_name.values())
        return seats

    def client(self, seats, timeout_s=PATIENCE_S):
        endpoints = [seat.endpoint for seat in seats]
        return Client(endpoints, ca=self.authority.pem, user="root", password=PASSWORD, timeout=timeout_s)

    def run(self, *arguments):
        if self.is_full:
            command, environment = [*self.program(actcd()).command, *arguments], os.environ | self.environment
            done = subprocess.run(
                command, env=environment, capture_output=True, text=True, timeout=PATIENCE_S, check=False
            )
        else:
            done = run_command(arguments, self.environment, PATIENCE_S)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def cluster(self, seat, *arguments):
        return self.run("cluster", *arguments, f"--config-file={seat.file}")

    def save(self, seat, path):
        login = f"--endpoints=https://{seat.endpoint}", f"--cacert={self.authority.pem}", f"--user=root:{PASSWORD}"
        self.run("snapshot", "save", path, *login)


def firing(seats):
    """Return the metrics whose alerts would fire if they stayed as they are."""
    highest = dict.fromkeys(ALERTS, 0) | {"actcd_cluster_failure_tolerance": -1}
    for name in seats.listed:
        address = seats[name].settings["listen-metrics-urls"].removeprefix("http://")
        for line in get(HTTPConnection(address, timeout=PATIENCE_S), "/metrics")[1].splitlines():
            if (metric := line.split()[0].partition("{")[0]) in ALERTS:
                highest[metric] = max(highest[metric], float(line.split()[-1]))
    return {metric for metric, fires in ALERTS.items() if fires(highest[metric])}
