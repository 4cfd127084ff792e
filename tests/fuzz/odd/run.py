"""One member with everything on, and perhaps a proxy, under odd input."""

import json
from collections import Counter
from contextlib import ExitStack

from tests.e2e.grpc_proxies import actcd_proxy, proxying
from tests.e2e.harness import Server, actcd, reserve_port, running, wait_for
from tests.fuzz.odd import wire
from tests.fuzz.odd.sender import DRAWN, Sender

MODES = ("plain", "auth", "grpcio", "jwt", "threads", "proxy", "leasing")
PROXY_FLAGS = {"proxy": "--namespace=n/", "leasing": "--experimental-leasing-prefix=l/"}
KINDS = ["grpc"] * 5 + ["json", "page"] * 4 + ["websocket", "console"] * 2


class Member(Server):
    def page(self, path, method="GET", timeout_s=10.0):
        return wire.http(self.client_port, path, timeout_s=timeout_s, method=method)

    def post(self, path, body, login=()):
        status, answer = wire.http(self.client_port, f"/v3/{path}", body, login, 60)
        assert status, f"no answer to {path}:\n{self.log_tail(16_000)}"
        return json.loads(answer)

    def login(self, name):
        token = self.post("auth/authenticate", {"name": name, "password": "secret"}).get("token")
        return {"authorization": token} if token else {}


def settings(mode, seed, folder):
    (folder / "secret").write_text("s" * 40)
    schema = {"type": "object", "additionalProperties": {"type": "integer", "multipleOf": 0.5}}
    extensions = [
        ("console.actor:ConsoleActor", {"changes": True}),
        ("audit:AuditActor", {"path": str(folder / "audit.jsonl")}),
        ("archive:ArchiveActor", {"to": str(folder / "archive")}),
        ("schemas:SchemaActor", {"prefix": "j/", "format": "json", "schema": schema}),
        ("schemas:SchemaActor", {"prefix": "y/", "format": "yaml", "schema": schema}),
    ]
    return {
        "extensions": [{"actor": f"actcd.extensions.{name}", "options": options} for name, options in extensions],
        "limits": [
            {"prefix": "q/", "bytes": "20KB", "keys": 2},
            {"user": "ann", "bytes-per-second": "20MB"},
            {"address": "127.0.0.0/8", "requests-per-second": 10, "report-only": True},
        ],
        "host-whitelist": "127.0.0.1" if seed % 2 else "*",
        "log-level": "debug",
        "metrics": "extensive",
        "bcrypt-cost": 4,
        "enable-grpc-gateway": True,
        "enable-grpc-reflection": True,
        "warning-unary-request-duration": "1us",
        "engine": "grpcio" if mode == "grpcio" else "native",
        "dispatcher": "threads" if mode == "threads" else "loop",
        "auth-token": f"jwt,sign-method=HS256,priv-key={folder / 'secret'}" if mode == "jwt" else "simple",
    }


def add_users(member):
    for name in ("root", "ann"):
        member.post("auth/user/add", {"name": name, "password": "secret"})
        member.post("auth/role/add", {"name": name})
        member.post("auth/user/grant", {"user": name, "role": name})
    member.post("auth/role/grant", {"name": "ann", "perm": {"permType": 2, "key": "YQ==", "range_end": "cg=="}})


def tidy(member, sender, *, has_auth):
    """Undo the requests that would make most others fail early, and log in again."""
    member.post("auth/enable" if has_auth else "auth/disable", {}, member.login("root"))
    root = member.login("root")
    sender.logins = [{}, member.login("ann"), root, root, root]
    listed = member.post("maintenance/alarm", {}, root)
    sender.revision = int(listed.get("header", {}).get("revision", 1))
    for alarm in listed.get("alarms", ()):
        member.post("maintenance/alarm", {**alarm, "action": "DEACTIVATE"}, root)


def run(mode, seed, count, folder):
    """Send *count* requests, and restart the member. Return the number of successful requests by kind."""
    with ExitStack() as stack:
        closed, metrics = (stack.enter_context(reserve_port()).getsockname()[1] for _ in range(2))
        urls = {"listen-metrics-urls": f"http://127.0.0.1:{metrics}"}
        member = front = Member(actcd(), folder / "member", settings(mode, seed, folder) | urls)
        stack.enter_context(running(member))
        kinds, ports = KINDS, [member.client_port, member.peer_port] * 2 + [metrics]
        if mode in PROXY_FLAGS:
            front = stack.enter_context(proxying(actcd_proxy(), folder / "proxy", [member], PROXY_FLAGS[mode]))
            kinds, ports = ["grpc"] * 9 + ["page"], [front.client_port]
        has_auth = mode not in {"plain", "leasing"}
        if has_auth:
            add_users(member)
        sender, succeeded, path = Sender(seed, closed, front.client_port, member.client_port, ports), Counter(), ""
        for number in range(count):
            if number % 40 == 0 or path.endswith(("Alarm", "AuthDisable")):
                tidy(member, sender, has_auth=has_auth)
            kind, path = sender.pick(kinds), sender.pick(DRAWN)
            succeeded[kind] += getattr(sender, kind)(path)
        assert front.process.poll() is None, front.log_tail(16_000)
        status = "/etcdserverpb.Maintenance/Status"
        wait_for(lambda: wire.call(front.client_port, status, [b""])[0] >= 0, 60, "an answer over gRPC")
        member.kill()
        member.launch()  # its actors interpret the stored values again
        wait_for(lambda: member.process.poll() is not None or member.page("/metrics")[0] == 200, 120, "a restart")
        tidy(member, sender, has_auth=has_auth)
        for each in (member, front):
            traces = [line for line in each.log_path.read_bytes().splitlines() if b"Traceback" in line]
            assert not traces, traces[0].decode(errors="replace").replace("\\n", "\n")
        return succeeded
