"""A member that clients log in to in several ways, and the transient faults that it can have."""

import os
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from actcd.client import Client, NoSpace
from actcd.proto.rpc_pb2 import AlarmRequest, StatusRequest
from tests.e2e import releases
from tests.e2e.cluster import Cluster, make_leader
from tests.e2e.harness import ACTCD, reserve_port, wait_for
from tests.e2e.python_client.balancers import Relay
from tests.support.pki import Authority, replace

PATIENCE_S = 60
OUTAGE_S = 16
"""Longer than the timeouts of connections and pings, and than the time between renewals of a lease of 45 s."""


class Stage(ExitStack):
    """A member, its root user, and the options of a client that may use the keys below `app/`.

    *login* is none, password, jwt or certificate.
    """

    def __init__(self, program, folder, login, *, members_count=1, token_ttl_s=600):
        super().__init__()
        self._folder, self._login = folder, login
        self._members_count, self._token_ttl_s, self._program = members_count, token_ttl_s, program
        self._roles_count = 0
        self.password_fails = False
        self.commands = []
        """The clients that are processes."""
        self.authority = Authority(folder / "pki")

    def start(self):
        settings = {"unsafe-no-fsync": True, "bcrypt-cost": 4, "auth-token-ttl": self._token_ttl_s}
        if self._login == "jwt":
            (self._folder / "jwt").write_text("the secret of a test, of at least 32 bytes")
            settings["auth-token"] = f"jwt,sign-method=HS256,priv-key={self._folder}/jwt,ttl={self._token_ttl_s}s"
        self.cluster = Cluster(self._folder, [self._program] * self._members_count, settings, proxied=False)
        self.callback(self.cluster.close)
        self.cluster.found(self._members_count)
        self.member = self.cluster.members[0]
        make_leader(self.cluster, self.member)
        self.endpoint, self.options = self.member.endpoint, {"timeout": PATIENCE_S}
        self.root = self.enter_context(Client(self.endpoint, user="root:secret", timeout=PATIENCE_S))
        if self._login == "certificate":
            self._add_tls()
        elif self._login != "none":
            self.options |= {"user": "ann", "password": self._password}
        if self._login != "none":
            self._enable_auth()

    def _password(self):
        if self.password_fails:
            raise TimeoutError("the secret store does not answer")
        return "secret"

    def _add_tls(self):
        port = self.enter_context(closing(reserve_port())).getsockname()[1]
        server, client = self.authority.issue("member"), self.authority.issue("ann")
        files = {"cert-file": str(server.pem), "key-file": str(server.key), "trusted-ca-file": str(self.authority.pem)}
        self.endpoint = f"127.0.0.1:{port}"
        self.member.settings |= {
            "listen-client-urls": f"http://{self.member.endpoint},https://{self.endpoint}",
            "client-transport-security": {**files, "client-cert-auth": True},
        }
        self.options |= {"ca": self.authority.pem, "cert": client.pem, "key": client.key}
        self.restart()

    def _enable_auth(self):
        admin = self.root.admin
        admin.add_role("app")
        admin.grant_permission("app", "readwrite", prefix="app/")
        for user, role in (("root", "root"), ("ann", "app")):
            admin.add_user(user, "secret")
            admin.grant_role(user, role)
        admin.enable_auth()

    def add_relay(self):
        self.relay = self.enter_context(closing(Relay(SimpleNamespace(endpoint=self.endpoint))))
        self.endpoint = self.relay.endpoint

    def put_followers_first(self):
        self.endpoint = ",".join(member.endpoint for member in reversed(self.cluster.members))
        self.options |= {"ordered": True}

    def restart(self):
        self.member.kill()
        self.member.start()

    def change_roles(self):
        self._roles_count += 1
        self.root.admin.add_role(f"role{self._roles_count}")

    def back_up(self):
        self.root.admin.snapshot(self._folder / "backup.db")
        for number in range(100):  # so the restored store stays older than the revisions that clients have seen
            self.root.put("later", number)

    def restore(self):
        member = self.member
        member.kill()
        member.settings |= {"data-dir": str(self._folder / "restored")}
        tool = ACTCD if self._program.name == "actcd" else [releases.tool("etcdutl")]
        names = ("data-dir", "name", "initial-cluster", "initial-advertise-peer-urls")
        flags = [f"--{name}={member.config()[name]}" for name in names]
        command = [*tool, "snapshot", "restore", self._folder / "backup.db", *flags]
        subprocess.run(command, check=True, capture_output=True)
        member.start()
        self.root = self.enter_context(Client(member.endpoint, user="root:secret", timeout=PATIENCE_S))


def _wait_for_retries(log, text):
    """Wait until the watch and the cache have met the fault, and have logged it."""

    def has_logged(key):
        return any(f"{key} keeps trying" in line and text in line for line in log.messages)

    wait_for(lambda: has_logged("app/watched") and has_logged("app/flags/*"), PATIENCE_S, f"{text!r} is logged")


def restart(stage, log):
    stage.restart()


def outage(stage, log):
    stage.member.kill()
    time.sleep(OUTAGE_S)
    stage.member.start()


def _pause(*process_ids):
    for each in process_ids:
        os.kill(each, signal.SIGSTOP)
    time.sleep(OUTAGE_S)
    for each in process_ids:
        os.kill(each, signal.SIGCONT)


def paused_member(stage, log):
    _pause(stage.member.pid)


def paused_commands(stage, log):
    _pause(*(each.process.pid for each in stage.commands))


def hung_follower(stage, log):
    """The first endpoint never answers again."""
    os.kill(stage.cluster.members[-1].pid, signal.SIGSTOP)


def slow_new_connections(stage, log):
    """From now on, the member's greeting takes longer than the default timeout for connecting."""
    stage.relay.greeting_delay_s = 3.5
    stage.relay.cut()


def late_answers(stage, log):
    """Longer than a lease's ttl of 10 s, and later than a third of its remaining time."""
    stage.relay.delay_s = 2.5
    time.sleep(12)
    stage.relay.delay_s = 0


def dropped_packets(stage, log):
    if sys.platform != "linux":
        pytest.skip("needs Linux")
    with stage.relay.dropping_packets():
        time.sleep(OUTAGE_S)
        if not stage.commands:  # which include etcdctl
            assert not any(is_closed and size_bytes > 1 for size_bytes, is_closed in stage.relay.undelivered())


def failed_handshake(stage, log):
    stage.authority.issue("member", valid=False)
    stage.restart()
    _wait_for_retries(log, "expired")
    stage.authority.issue("member")
    stage.restart()


def unreadable_certificate(stage, log):
    """As while a tool replaces the certificate and its key one after the other."""
    replace(stage.options["key"], b"")
    stage.restart()
    _wait_for_retries(log, "cannot use the certificate")
    stage.authority.issue("ann")


def expired_token(stage, log):
    time.sleep(4)
    stage.relay.cut()


def changed_roles(stage, log):
    stage.change_roles()
    stage.relay.cut()


def failing_password(stage, log):
    stage.password_fails = True
    stage.change_roles()  # ends JWTs, as the restart ends simple tokens
    stage.restart()
    _wait_for_retries(log, "the function for the password has failed")
    stage.password_fails = False


def no_leader(stage, log):
    other = stage.cluster.members[1]
    other.kill()
    wait_for(lambda: any("watch" in line and "no leader" in line for line in log.messages), PATIENCE_S, "no leader")
    stage.cluster.restart(other)


def restore(stage, log):
    stage.restore()


def full_store(stage, log):
    alarm = {"memberID": stage.root.call("Status", StatusRequest()).header.member_id, "alarm": "NOSPACE"}
    stage.root.call("Alarm", AlarmRequest(action="ACTIVATE", **alarm))
    with pytest.raises(NoSpace):
        stage.root.put("app/more", "")
    stage.relay.cut()
    time.sleep(2)
    stage.root.call("Alarm", AlarmRequest(action="DEACTIVATE", **alarm))
