"""Causes incidents at a member with TLS, users and extensions, and checks that its log names the event and client."""

import json
import logging
import re
import shutil
import subprocess
import sys
import threading
import warnings
from collections import defaultdict
from contextlib import ExitStack, closing, suppress
from datetime import timedelta
from http.client import HTTPSConnection

import pytest
import structlog

from actcd import Client, Node, testing
from actcd.client import EtcdError
from actcd.core.log_rates import RATES
from actcd.proto import rpc_pb2 as pb
from tests.e2e.forked import run_command
from tests.e2e.grpc_proxies import actcd_proxy, proxying
from tests.e2e.harness import ROOT, Server, actcd, running, wait_for
from tests.e2e.security.tls_site import Site
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e
WAIT_S = 60
ADDRESS = re.compile(r"127\.0\.0\.1:\d+")
VARIANTS = {"default": {}, "threads-grpcio": {"dispatcher": "threads", "engine": "grpcio"}}


class Member:
    """It has a listener with TLS, and one without."""

    def __init__(self, folder, stack, settings):
        self.stack, self.site = stack, Site(folder, stack)
        self.port = self.site.port()
        self.server = Server(actcd(), folder / "member")
        ending = self.site.authority.issue("ending", left=timedelta(hours=1))
        self.server.settings = settings | {
            "log-level": "info",
            "enable-grpc-gateway": True,
            "bcrypt-cost": 4,
            "warning-unary-request-duration": "1ns",
            "listen-client-urls": f"http://{self.server.endpoint},https://127.0.0.1:{self.port}",
            "client-transport-security": self.site.section(ending),
            "extensions": [{"actor": f"{__package__}.careless:{name}"} for name in ("Careless", "Billing")],
        }
        stack.enter_context(running(self.server))
        self.root = self.certified("root")
        wait_for(lambda: self.root.count(prefix="/actcd/cursors/") == 2, WAIT_S, "the followers")
        self.root.admin.add_user("root", "secret")
        self.root.admin.grant_role("root", "root")
        self.root.admin.add_role("shop")
        self.root.admin.grant_permission("shop", "readwrite", prefix="/shop/")
        self.root.admin.enable_auth()

    def certified(self, name):
        issued = self.site.authority.issue(name)
        files = {"ca": self.site.authority.pem, "cert": issued.pem, "key": issued.key}
        return self.stack.enter_context(Client(f"https://127.0.0.1:{self.port}", timeout=WAIT_S, **files))

    def plain(self, endpoint=None, **login):
        return self.stack.enter_context(Client(endpoint or self.server.endpoint, timeout=WAIT_S, **login))

    def user(self, name, endpoint=None):
        """Return the client of a new user, who may use only /shop/."""
        self.root.admin.add_user(name, "secret")
        self.root.admin.grant_role(name, "shop")
        return self.plain(endpoint, user=name, password="secret")

    def https(self, method, path, body=None, headers=None, user=""):
        context = self.site.context(self.site.authority.issue("browser", common_name=user))
        with closing(HTTPSConnection("127.0.0.1", self.port, timeout=WAIT_S, context=context)) as connection:
            connection.request(method, path, body, headers or {})
            return connection.getresponse().read()

    def lines(self, **fields):
        """Return the lines with these values or patterns. Fails if any line is not JSON."""
        lines = map(json.loads, self.server.log_path.read_bytes().split(b"\n")[:-1])
        return [line for line in lines if all(matches(line.get(name), of) for name, of in fields.items())]

    def wait_for_line(self, **fields):
        wait_for(lambda: self.lines(**fields), WAIT_S, f"a line with {fields} in {self.server.log_path}")
        return self.lines(**fields)[-1]


def matches(value, expected):
    return expected.search(str(value)) if isinstance(expected, re.Pattern) else value == expected


@pytest.fixture(params=sampled(VARIANTS, "default"))
def member(request, tmp_path):
    with ExitStack() as stack:
        yield Member(tmp_path, stack, VARIANTS[request.param])


def chatter(member):
    member.https("GET", "/chatter", headers={"Idempotency-Key": "a"}, user="root")


def put_two_keys(member):
    puts = [pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"secret")) for key in (b"/shop/a", b"/bank")]
    member.user("cy").call("Txn", pb.TxnRequest(success=puts))


def put_by_gateway(member):
    member.user("gil")
    login = json.loads(member.https("POST", "/v3/auth/authenticate", '{"name": "gil", "password": "secret"}'))
    member.https("POST", "/v3/kv/put", '{"key": "L2Jhbms="}', {"authorization": login["token"]})


def put_by_proxy(member):
    with proxying(actcd_proxy(), member.site.folder / "proxy", [member.server], "--namespace=/bank") as proxy:
        wait_for(lambda: proxy.page("/proxy/health")[0] == 200, WAIT_S, "a healthy proxy")
        member.user("pia", proxy.endpoint).put("/a", "secret")


def watch(member):
    with member.user("wim").watch("/bank") as events:
        next(iter(events))


def list_leases(member):
    member.root.put("/bank", "secret", lease=member.root.grant_lease(600))
    member.user("lea").leases()


def connect_when_expired(member):
    expired = member.site.authority.issue("old-shop", valid=False)
    for _ in range(3):
        assert member.site.get(member.port, expired) is None


def abandon_lease(member):
    member.root.put("/workers/a", "secret", lease=member.root.grant_lease(5, lease_id=0xABC))


def denied(user, method, key="/bank", event="request-denied"):
    return {"event": event, "user": user, "remote": ADDRESS, "method": re.compile(f"/{method}$"), "key": key}


INCIDENTS = [
    (
        chatter,
        {"msg": "connected", "level": "info", "password": "<redacted>", "order": "a", "shop": "tea"},
        {"msg": "skipped an order", "logger": "sync", "order": "b"},
        {"msg": re.compile("FutureWarning: outdated"), "level": "warn"},
        {"event": "thread-crashed", "thread": "pricing", "stacktrace": re.compile("KeyError")},
        {"event": "exception-ignored", "error": "not closed"},
        {"event": "request-slow", "extension": re.compile("Careless|Billing")},
    ),
    (
        lambda member: member.root.put("/guarded/a", b"secret\xff"),
        {"event": "extension-handler-failed", "key": "/guarded/a", "user": "root", "remote": ADDRESS},
        {"event": "extension-guard-failed", "key": "/guarded/a", "extension": "Careless"},
    ),
    (lambda member: member.server.page("/prices"), {"event": "extension-handler-failed", "path": "/prices"}),
    (
        lambda member: member.root.put("/mail/a", "secret"),
        {"event": "extension-attempt-failed", "extension": "Billing", "keys": ["/mail/a"]},
    ),
    (lambda member: member.user("ann").put("/bank", "secret"), denied("ann", "Put")),
    (lambda member: member.user("bob").get("/bank"), denied("bob", "Range", event="read-denied")),
    (lambda member: member.user("dan").delete(b"\xff" * 10**6), denied("dan", "DeleteRange", r"\xff" * 256 + "...")),
    (lambda member: member.user("eve").put("/guarded/b", "secret"), denied("eve", "Put", "/guarded/b")),
    (lambda member: member.user("fay").admin.add_role("boss"), denied("fay", "RoleAdd", "")),
    (lambda member: member.certified("stranger").compact(1), denied("stranger", "Compact", "")),
    (lambda member: member.plain().put("/bank", "secret"), denied("", "Put")),
    (lambda member: member.server.page("/chatter"), denied("", "chatter", "")),
    (lambda member: member.server.page("/prices", "POST"), denied("", "prices", "")),
    (put_two_keys, denied("cy", "Txn")),
    (watch, denied("wim", "Watch", event="read-denied")),
    (list_leases, denied("lea", "LeaseLeases", event="read-denied")),
    (abandon_lease, {"msg": "leases expired", "leases": [{"id": f"{0xABC:016x}", "ttl_s": 5, "key": "/workers/a"}]}),
    (put_by_gateway, denied("gil", "Put")),
    (put_by_proxy, denied("pia", "Put", "/bank/a")),
    (
        lambda member: member.plain(token="secret").put("/shop/a", "secret"),
        {"event": "token-invalid", "level": "warn", "remote": ADDRESS, "key": "/shop/a"},
    ),
    (
        lambda member: member.plain(token="secretsecretABCD.1").get("/shop/a"),
        {"event": "token-expired", "level": "info", "remote": ADDRESS, "key": "/shop/a"},
    ),
    (
        lambda member: member.plain(user="root", password="no-secret").get("a"),
        {"event": "login-failed", "user": "root"},
    ),
    (
        connect_when_expired,
        {"event": "tls-client-rejected", "reason": re.compile(r"time is after \S+ for 'CN=old-shop'")},
        {"event": "tls-certificate-expiring", "setting": "cert-file"},
    ),
]
"""Each cause, and the lines that explain it."""


def test_each_incident_is_explained(member):
    for cause, *_ in INCIDENTS:
        with suppress(EtcdError):
            cause(member)
    for _, *lines in INCIDENTS:
        for fields in lines:
            member.wait_for_line(**fields)
    assert "secret" not in member.server.log_path.read_text()
    assert member.lines(user="", method=re.compile("Status|Range|Watch"), level="warn") == [], "the proxy's probes"
    assert member.lines(key="health") == [], "the proxy's health checks"
    assert len(member.lines(event="tls-client-rejected")) == 1
    assert fields_with_two_types(member.lines()) == []
    commands = re.findall(r"(?m)^jq .*", (ROOT / "docs/troubleshooting.md").read_text())
    assert len(commands) == 5
    (member.site.folder / "actcd.log").write_text("\n".join(map(json.dumps, member.lines())))
    for command in commands if shutil.which("jq") else ():
        assert subprocess.check_output(["/bin/sh", "-c", command], cwd=member.site.folder), command


def fields_with_two_types(lines):
    types = defaultdict(set)
    for line in lines:
        for name, value in line.items():
            types[name].add(float if type(value) is int else type(value))
    return [name for name, found in types.items() if len(found - {type(None)}) > 1]


def test_a_flood_has_few_lines_and_hides_no_other_client(member):
    noisy, attempts = member.user("noisy"), 40
    for client in (*[noisy, member.root] * attempts, member.user("quiet")):
        with pytest.raises(EtcdError):
            client.put("/guarded/a", "")
    member.wait_for_line(**denied("quiet", "Put", "/guarded/a"))
    for event in ("request-denied", "extension-handler-failed"):
        assert RATES[event].burst <= len(member.lines(event=event)) < attempts / 2


def test_a_bad_change_is_named_and_waits_until_the_operator_skips_it(member):
    member.root.put("/orders/tea", "{}")
    member.root.put("/orders/milk", '{"price": "2"}')
    revision = member.root.get("/orders/tea").mod_revision
    failed = {"event": "extension-handler-failed", "keys": ["/orders/tea"], "revision": revision, "is_reload": False}
    wait_for(lambda: len(member.lines(**failed)) > 1, WAIT_S, "a second attempt")
    assert member.root.get("/bills/orders/milk") is None
    flags = [
        f"--endpoints={member.server.endpoint}",
        "--user=root:secret",
        "--dial-timeout=60s",
        "--command-timeout=60s",
    ]
    assert run_command(["put", member.lines(**failed)[0]["cursor"], str(revision), *flags], {}).returncode == 0
    wait_for(lambda: member.root.get("/bills/orders/milk"), WAIT_S, "the later change")


def test_an_embedded_node_leaves_the_logging_of_its_program_alone():
    def state():
        hooks = threading.excepthook, sys.unraisablehook, warnings.showwarning
        return hooks, list(logging.root.handlers), logging.root.level, structlog.get_config()

    before = state()
    with Node():
        assert state() == before


def test_a_node_for_tests_reports_failures_beyond_the_rate():
    with (
        testing.Node(extensions=[{"actor": f"{__package__}.careless:Careless"}]) as node,
        Client(node.endpoint) as client,
    ):
        for _ in range(2 * RATES["extension-handler-failed"].burst):
            with pytest.raises(EtcdError):
                client.put("/guarded/a", "")
            with pytest.raises(testing.ExtensionError):
                node.check_extensions()
