"""actcd's client commands next to the real etcdctl: output and exit codes are the same.

The scripts are those with which etcdctl compares the servers. Ours runs against etcd and etcdctl against actcd, so that
each client uses the other project's server.
"""

import json
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import NamedTuple

import pytest

from actcd import Node
from actcd.cli.client import connection
from actcd.proto.rpc_pb2 import MemberListRequest
from tests.e2e import releases
from tests.e2e.auth_client import CHEAP
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.commands.client_runs import named_etcdctl, run_client, told
from tests.e2e.commands.etcdctl_scripts import ADMIN, AUTH, KEY_VALUE, LEASES, MEMBER, TXN, Session, Step
from tests.e2e.harness import (
    LONG_TIMEOUTS,
    ROOT,
    SHORT_TIMEOUTS,
    Server,
    actcd,
    etcd_tool,
    real_etcd,
    running,
    running_together,
    wait_for,
)
from tests.support.pki import Authority
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

NOT_OURS = re.compile("snapshot|version|lock mutex")
"""Commands that are separate tools in actcd, and one whose program would write past this process's output."""

NEWER = re.compile("endpoint hashkv|member list -w fields|defrag|downgrade")
"""Commands that etcdctl 3.5.1 lacks, or that it words differently."""

OTHERWISE = {
    "endpoint hashkv --rev=$R+99": "etcdctl says twice what is wrong",
    "member add other --peer-urls=nonsense": "etcdctl looks at URLs before the member does",
}

LINES = str.maketrans("│─┌┬┐├┼┤└┴┘", "|-+++++++++")
"""Characters in the tables of etcdctl 3.7. The other releases and actcd use characters that every font has."""

MORE: Sequence[Step] = (
    ("put quoted", 'a "b" \\ \t \N{GREEK SMALL LETTER MU}\N{SNOWMAN} \x01 <&>'),
    "get quoted -w fields",
    "get quoted -w json",
    "get quoted --hex",
    ("txn", 'value("quoted") = "no"\n\n\nput quoted "\\x00\\u00e4\\n" --prev-kv\nget quoted\n\n'),
    ("txn", "\nget quoted --hex\n\n\n"),
    ("txn -w json", 'create("quoted") < "1"\n\n\ndel quoted --prev-kv\n\n'),
    ("txn", 'value("quoted") = "cut off'),
    ("txn", "\nput quoted cut-off"),
    "get --order=descend --sort-by=key --prefix k",
    "lease revoke x",
    "role add some",
    "role get some",
    "role grant-permission some READ '' --prefix",
    "role grant-permission some write a b",
    "role grant-permission some readwrite k/ --prefix",
    "role get some",
    "role get some -w fields",
    "role list -w fields",
    "role list -w table",
    "role revoke-permission some a b",
    "role revoke-permission some k/ --prefix",
    "role revoke-permission some '' --from-key",
    "user add some:secret -w fields",
    "user list -w fields",
    ("user add other --interactive=false", "secret\n"),
    "user add third --new-user-password=secret -w protobuf",
    "user grant-role some some -w json",
    "user get some --detail",
    "user delete some",
    "user delete other",
    "user delete third",
    "role delete some",
    "auth enable",
    "downgrade cancel",
    "downgrade validate new",
)


class OurSession(Session):
    """Runs actcd's client instead of etcdctl."""

    def execute(self, words: Sequence[str], stdin: str, tool: str) -> subprocess.CompletedProcess[str]:
        if NOT_OURS.match(" ".join(words)):
            return super().execute(words, stdin, tool)
        has_empty_prefix = "" in words and not {"--prefix", "--from-key"}.isdisjoint(words)  # only etcdctl takes these
        with named_etcdctl() if has_empty_prefix else nullcontext():
            return run_client(f"--endpoints={self.server.endpoint}", *words, stdin=stdin, **LONG_TIMEOUTS)


class Sessions(NamedTuple):
    """actcd's client at an etcd, and etcdctl at an actcd."""

    ours: OurSession
    theirs: Session
    etcdctl: str
    is_newest: bool


@pytest.fixture(scope="module", params=["3.5.1", pytest.param("3.7", marks=pytest.mark.reference)])
def sessions(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sessions]:
    """Sessions with two releases of etcd and etcdctl."""
    is_newest = request.param == "3.7"
    folder = tmp_path_factory.mktemp("client")
    programs = (releases.etcd("3.7") if is_newest else real_etcd(), actcd())
    etcd, ours = (Server(each, folder / each.name, CHEAP) for each in programs)
    with running_together(etcd, ours):
        etcdctl = releases.tool("etcdctl", "3.7") if is_newest else etcd_tool("etcdctl")
        yield Sessions(OurSession(etcd), Session(ours), etcdctl, is_newest)


def failure(stderr: str) -> str | bool:
    """Return the server's error in *stderr*, without etcdctl's log.

    For a client's own error, only return that there is one.
    """
    said = "".join(line for line in stderr.splitlines(keepends=True) if not line.startswith("{"))
    return said if "etcdserver:" in said else bool(said)


SCRIPTS = {
    "key-value": KEY_VALUE,
    "txn": TXN,
    "leases": LEASES,
    "admin": ADMIN,
    "auth": AUTH,
    "member": MEMBER,
    "more": MORE,
}


@pytest.mark.parametrize("name", sampled(SCRIPTS, "admin", "member"))
def test_same_output(sessions: Sessions, name: str) -> None:
    """Every command prints the same as etcdctl, so that its users and existing scripts can switch."""
    ours, theirs, program, is_newest = sessions
    since, their_since = ours.clear(), theirs.clear()
    for step in SCRIPTS[name]:
        line = step if isinstance(step, str) else step[0]
        code, out, err = ours.run(step, since, program)
        their_code, their_out, their_err = theirs.run(step, their_since, program)
        if NOT_OURS.match(line) or line in OTHERWISE or (NEWER.match(line) and not is_newest):
            continue
        their_out = re.sub("-{3,}", "---", their_out.translate(LINES))
        assert (code, out, failure(err)) == (their_code, their_out, failure(their_err)), (step, err, their_err)


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    """A member in this process."""
    with Node() as started:
        yield started


def test_status_prints_a_row_for_each_endpoint(node: Node) -> None:
    """`status` prints a line or row for each endpoint.

    It reports unreachable endpoints, and still prints the others.
    """
    done = run_client("--endpoints", f"{node.endpoint},127.0.0.1:1", "status")
    assert done.returncode == 1
    assert done.stdout.startswith(f"{node.endpoint}, ")
    assert done.stdout.count("\n") == 1
    assert re.fullmatch(r"Failed to get the status of endpoint 127.0.0.1:1 \(.*refused.*\)\n", done.stderr)
    assert "| IS LEADER |" in told("status", "-w", "table", ETCDCTL_ENDPOINTS=node.endpoint)
    assert '"RaftAppliedIndex" : ' in told(
        "endpoint", "status", "--cluster", "-w=fields", ETCDCTL_ENDPOINTS=node.endpoint
    )


def test_one_reachable_endpoint_is_enough(node: Node) -> None:
    """A command succeeds if any of its endpoints answers, because one of three members may be down."""
    endpoints = f"127.0.0.1:1,nowhere.invalid:2379,{node.endpoint},127.0.0.1:2"
    assert told("--endpoints", endpoints, "put", "other", "1") == "OK\n"
    assert told("--endpoints", endpoints, "get", "other") == "other\n1\n"


def test_a_missing_password_without_a_terminal_is_an_error(node: Node) -> None:
    """If a password is needed and there is no terminal, the command fails with advice instead of waiting."""
    command = [sys.executable, "-m", "actcd", f"--endpoints={node.endpoint}", "--user=root", "get", "a"]
    done = subprocess.run(
        command, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, start_new_session=True
    )
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr == "Error: there is no terminal to ask for the password: see --password\n"


def test_unreachable_endpoints_are_reported() -> None:
    """If no endpoint can be reached, the command fails within the dial timeout.

    The error begins with etcdctl's text, and names every endpoint with its error.
    """
    done = run_client("--endpoints=127.0.0.1:1,127.0.0.1:2", "--dial-timeout=1s", "get", "a")
    assert done.returncode == 1
    assert done.stderr.startswith("Error: context deadline exceeded: no endpoint can be reached (127.0.0.1:1: ")
    assert done.stderr.count("Connection refused") == 2


def test_tls_is_enabled_by_scheme_or_flag(tmp_path: Path) -> None:
    """A scheme or a flag enables TLS. If the member's certificate cannot be verified, the error says so."""
    authority = Authority(tmp_path / "pki")
    issued = authority.issue("server")
    server = Server(actcd(), tmp_path / "server")
    url = f"https://{server.endpoint}"
    server.settings = {
        "listen-client-urls": url,
        "advertise-client-urls": url,
        "client-transport-security": {"cert-file": str(issued.pem), "key-file": str(issued.key)},
    }
    try:
        server.launch()
        patient = ("--dial-timeout=30s", f"--cacert={authority.pem}")
        assert told("put", "a", "1", *patient, ETCDCTL_ENDPOINTS=server.endpoint) == "OK\n"
        assert told("get", "a", "--insecure-skip-tls-verify", ETCDCTL_ENDPOINTS=url) == "a\n1\n"
        refused = run_client("get", "a", ETCDCTL_ENDPOINTS=url)
        assert refused.returncode == 1
        assert "the server's certificate is refused" in refused.stderr
    finally:
        server.close()


class Typed:
    """A client command in its own process."""

    def __init__(self, endpoint: str, *arguments: str) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-m", "actcd", f"--endpoints={endpoint}", *arguments],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def line(self) -> str:
        assert self.process.stdout is not None
        return self.process.stdout.readline()


@pytest.fixture
def typed() -> Iterator[Callable[..., Typed]]:
    """Factory of commands that run until they end or the test does."""
    started: list[Typed] = []

    def start(endpoint: str, *arguments: str) -> Typed:
        started.append(Typed(endpoint, *arguments))
        return started[-1]

    yield start
    for each in started:
        each.process.kill()
        each.process.communicate()


def test_a_watch_continues_after_a_restart(tmp_path: Path, typed: Callable[..., Typed]) -> None:
    """A watch misses and repeats no event when its member is killed and restarted.

    Ctrl-C ends it at once, without output.
    """
    with running(Server(actcd(), tmp_path, SHORT_TIMEOUTS)) as server:
        told("put", "w/0", "0", ETCDCTL_ENDPOINTS=server.endpoint)
        watch = typed(server.endpoint, "watch", "w/", "--prefix", "--rev=1", "--prev-kv")
        assert [watch.line() for _ in range(3)] == ["PUT\n", "w/0\n", "0\n"]
        server.kill()
        server.start()
        told("del", "w/0", ETCDCTL_ENDPOINTS=server.endpoint)
        told("put", "w/1", "1", ETCDCTL_ENDPOINTS=server.endpoint)
        expected = ["DELETE", "w/0", "0", "w/0", "", "PUT", "w/1", "1"]
        assert [watch.line() for _ in expected] == [f"{line}\n" for line in expected]
        watch.process.send_signal(signal.SIGINT)
        out, err = watch.process.communicate(timeout=CALL_TIMEOUT_S)
        assert (watch.process.returncode, out, err) == (-signal.SIGINT, "", "")


def test_keys_can_be_selected_by_revision(node: Node) -> None:
    """`get` has etcdctl's four limits for the revisions at which keys were created and changed."""
    first, second, third = (
        json.loads(told("put", key, "v", "-w=json", ETCDCTL_ENDPOINTS=node.endpoint))["header"]["revision"]
        for key in ("by-rev/a", "by-rev/b", "by-rev/a")
    )
    for flag, keys in (
        (f"--min-create-rev={second}", "b"),
        (f"--max-create-rev={first}", "a"),
        (f"--min-mod-rev={third}", "a"),
        (f"--max-mod-rev={second}", "b"),
    ):
        found = told("get", "--prefix", "by-rev/", "--keys-only", flag, ETCDCTL_ENDPOINTS=node.endpoint)
        assert found.split() == [f"by-rev/{key}" for key in keys], flag


def test_the_environment_can_name_the_watched_keys(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    """ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END replace the words. Both, or neither, are an error."""
    put = json.loads(told("put", "env/a", "v", "-w=json", ETCDCTL_ENDPOINTS=node.endpoint))
    assert "bad number of arguments\n" in run_client("watch", ETCDCTL_ENDPOINTS=node.endpoint).stderr
    monkeypatch.setenv("ETCDCTL_WATCH_KEY", "env/")
    monkeypatch.setenv("ETCDCTL_WATCH_RANGE_END", "env0")
    both = run_client("watch", "env/", ETCDCTL_ENDPOINTS=node.endpoint)
    assert "found conflicting environment key" in both.stderr
    watch = ("watch", f"--rev={put['header']['revision']}", "--", "false")
    assert run_client(*watch, ETCDCTL_ENDPOINTS=node.endpoint).stdout == "PUT\nenv/a\nv\n"


def test_watches_are_typed_one_after_the_other(node: Node, typed: Callable[..., Typed]) -> None:
    """Watches of an interactive session run beside each other, and a wrong line does not end it."""
    put = json.loads(told("put", "typed/a", "v", "-w=json", ETCDCTL_ENDPOINTS=node.endpoint))
    revision = put["header"]["revision"]
    session = typed(node.endpoint, "watch", "--interactive")
    session.process.stdin.write(f"nonsense\nwatch typed/a --rev={revision}\n")
    session.process.stdin.flush()
    assert [session.line() for _ in range(3)] == ["PUT\n", "typed/a\n", "v\n"]
    session.process.stdin.write(f"watch typed/ --prefix --rev={revision}\nprogress\n")
    session.process.stdin.flush()
    lines = sorted(session.line() for _ in range(4))
    assert lines == sorted(["PUT\n", "typed/a\n", "v\n", f"progress notify: {revision}\n"])
    _, err = session.process.communicate(timeout=CALL_TIMEOUT_S)
    assert session.process.returncode == 3
    assert "Invalid command nonsense" in err


def test_watch_runs_a_program_for_each_event(node: Node, tmp_path: Path) -> None:
    """`watch` runs a program for each event, with etcdctl's variables in its environment.

    If the program fails, it ends.
    """
    put = json.loads(told("put", "run/a", "-w=json", stdin='"1"\n', ETCDCTL_ENDPOINTS=node.endpoint))
    told("del", "run/a", ETCDCTL_ENDPOINTS=node.endpoint)
    script = f"env | grep ^ETCD_WATCH_ | LC_ALL=C sort >> {tmp_path}/found; [ $ETCD_WATCH_EVENT_TYPE = '\"PUT\"' ]"
    watch = ("watch", "run/", "--prefix", f"--rev={put['header']['revision']}")
    done = run_client(*watch, "--", "sh", "-c", script, ETCDCTL_ENDPOINTS=node.endpoint)
    assert done.returncode == 1
    assert done.stderr.startswith("Error: command sh -c ")
    found = re.sub(r"REVISION=\d+", "REVISION=N", (tmp_path / "found").read_text())
    assert found.splitlines() == [
        *('ETCD_WATCH_EVENT_TYPE="PUT"', 'ETCD_WATCH_KEY="run/a"', "ETCD_WATCH_REVISION=N"),
        r'ETCD_WATCH_VALUE="\"1\"\n"',
        *('ETCD_WATCH_EVENT_TYPE="DELETE"', 'ETCD_WATCH_KEY="run/a"', "ETCD_WATCH_REVISION=N", 'ETCD_WATCH_VALUE=""'),
    ]


def test_a_watch_from_a_compacted_revision_ends(node: Node) -> None:
    """A watch from a compacted revision ends like etcdctl's."""
    told("put", "old", "1", ETCDCTL_ENDPOINTS=node.endpoint)
    revision = told("put", "old", "2", "-w", "json", ETCDCTL_ENDPOINTS=node.endpoint)
    told("compact", str(json.loads(revision)["header"]["revision"]), ETCDCTL_ENDPOINTS=node.endpoint)
    done = run_client("watch", "old", "--rev=1", ETCDCTL_ENDPOINTS=node.endpoint)
    assert done.returncode == 5
    assert done.stderr == (
        "watch was canceled (etcdserver: mvcc: required revision has been compacted)\n"
        "Error: watch is canceled by the server\n"
    )


def test_keep_alive_ends_when_the_lease_is_revoked(node: Node, typed: Callable[..., Typed]) -> None:
    """`lease keep-alive` prints a line for each renewal, and exits with 0 when the lease is revoked."""
    lease = json.loads(told("lease", "grant", "9", "-w", "json", ETCDCTL_ENDPOINTS=node.endpoint))
    name = f"{lease['ID']:016x}"
    keep_alive = typed(node.endpoint, "lease", "keep-alive", name)
    assert [keep_alive.line() for _ in range(2)] == [f"lease {name} keepalived with TTL(9)\n"] * 2
    told("lease", "revoke", name, ETCDCTL_ENDPOINTS=node.endpoint)
    out, err = keep_alive.process.communicate(timeout=CALL_TIMEOUT_S)
    assert out.splitlines()[-1] == f"lease {name} expired or revoked."
    assert (keep_alive.process.returncode, err) == (0, "")


def test_a_closed_pipe_is_no_error(node: Node) -> None:
    """`actcd get ... | head -1` ends without an error."""
    told("put", "long", stdin="x" * 1_000_000, ETCDCTL_ENDPOINTS=node.endpoint)
    command = f"{sys.executable} -m actcd --endpoints={node.endpoint} get long | head -1"
    done = subprocess.run(["bash", "-c", command], cwd=ROOT, capture_output=True, text=True, check=True)
    assert (done.stdout, done.stderr) == ("long\n", "")


def test_members_are_added_and_removed_as_with_etcdctl(sessions: Sessions) -> None:
    """The output of `member add` configures the new member, and differs from etcdctl's only in the ids."""
    told_by = []
    for session in (sessions.ours, sessions.theirs):

        def run(line: str, session: Session = session) -> str:
            code, out, err = session.run(line, 0, sessions.etcdctl)
            assert (code, failure(err)) == (0, False), (line, err)
            out = re.sub(r" +[0-9a-f]{11,16}\b", " ID", out).replace(" as learner", "")  # 3.5.1 does not print it
            return re.sub('(?<=CLUSTER=").*(?=")', lambda found: ",".join(sorted(found[0].split(","))), out)

        shown = run("member add new --peer-urls=http://127.0.0.1:1,http://127.0.0.1:2 --learner")
        with connect(session.server.endpoint) as stubs:
            members = stubs.cluster.MemberList(MemberListRequest(), timeout=CALL_TIMEOUT_S).members
        new = next(f"{member.ID:x}" for member in members if not member.name)
        for change in (f"member update {new} --peer-urls=http://127.0.0.1:3", f"member remove {new}"):
            run("put between 1")  # etcd can drop a change that follows the last one within a millisecond
            shown += run(change)
        told_by.append(shown)
    assert told_by[0] == told_by[1]
    assert 'ETCD_INITIAL_CLUSTER="default=PEER-URL,new=http://127.0.0.1:1,new=http://127.0.0.1:2"\n' in told_by[0]


@pytest.mark.parametrize(
    ("typed_in", "text"),
    [(("", ""), "empty password"), (("one", "two"), "given passwords are different"), (("one", "one"), "")],
)
def test_a_new_password_is_typed_twice(
    node: Node, typed_in: tuple[str, str], text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A new password is typed twice. It is not shown, so a typing error would lock the user out."""
    answers = iter(typed_in)
    monkeypatch.setattr(connection, "getpass", lambda _prompt: next(answers))
    done = run_client("user", "add", "typist", ETCDCTL_ENDPOINTS=node.endpoint)
    assert done.returncode == (128 if text else 0)
    assert text in done.stderr


def keys(node: Node, prefix: str) -> list[str]:
    """Return all keys below *prefix*."""
    return told("get", "--prefix", prefix, "--keys-only", ETCDCTL_ENDPOINTS=node.endpoint).split()


def test_a_lock_waits_for_the_one_of_etcdctl(node: Node, typed: Callable[..., Typed]) -> None:
    """`lock` waits while etcdctl holds the lock, then runs its program and returns its exit code.

    No key is left behind.
    """
    holder = subprocess.Popen(
        [etcd_tool("etcdctl"), f"--endpoints={node.endpoint}", "lock", "mutex"], stdout=subprocess.PIPE, text=True
    )
    with holder:
        assert holder.stdout is not None
        try:
            assert holder.stdout.readline().startswith("mutex/")
            waiter = typed(node.endpoint, "lock", "mutex", "--", "sh", "-c", "echo $ETCD_LOCK_KEY; exit 3")
            wait_for(lambda: len(keys(node, "mutex/")) == 2, CALL_TIMEOUT_S, "ours waits")
            mine = keys(node, "mutex/")
        finally:
            holder.send_signal(signal.SIGTERM)
    assert waiter.line().strip() in mine
    out, err = waiter.process.communicate(timeout=CALL_TIMEOUT_S)
    assert (waiter.process.returncode, out, err) == (3, "", "Error: exit status 3\n")
    assert keys(node, "mutex/") == []


def test_a_signal_releases_a_lock(node: Node, typed: Callable[..., Typed]) -> None:
    """A signal releases the lock at once, without waiting for the end of its lease.

    A command that is still waiting fails, so that a script does not continue without the lock.
    """
    holder = typed(node.endpoint, "lock", "door", "--ttl=1000")
    assert [holder.line().partition("/")[0], holder.line().rpartition(":")[2]] == ["door", f"{holder.process.pid}\n"]
    waiter = typed(node.endpoint, "lock", "door", "--ttl=1000")
    wait_for(lambda: len(keys(node, "door/")) == 2, CALL_TIMEOUT_S, "another waits")
    for each, expected in ((waiter, (1, "", "Error: context canceled\n")), (holder, (0, "", ""))):
        each.process.send_signal(signal.SIGINT)
        out, err = each.process.communicate(timeout=CALL_TIMEOUT_S)
        assert (each.process.returncode, out, err) == expected
    assert keys(node, "door/") == []


def test_a_revoked_lease_ends_a_lock(node: Node, typed: Callable[..., Typed]) -> None:
    """`lock` fails when its lease is revoked, because another client may hold the lock now."""
    holder = typed(node.endpoint, "lock", "lost", "--ttl=2")
    lease = holder.line().strip().partition("/")[2]
    told("lease", "revoke", lease, ETCDCTL_ENDPOINTS=node.endpoint)
    _, err = holder.process.communicate(timeout=CALL_TIMEOUT_S)
    assert (holder.process.returncode, err) == (1, "Error: session expired\n")


def test_the_next_candidate_leads_when_the_leader_stops(node: Node, typed: Callable[..., Typed]) -> None:
    """When the leader stops, the next candidate leads, and observers print each leader."""
    first = typed(node.endpoint, "elect", "office", "ann")
    assert [first.line().partition("/")[0], first.line()] == ["office", "ann\n"]
    observer = typed(node.endpoint, "elect", "--listen", "office")
    assert [observer.line().partition("/")[0], observer.line()] == ["office", "ann\n"]
    second = typed(node.endpoint, "elect", "office", "bob")
    wait_for(lambda: len(keys(node, "office/")) == 2, CALL_TIMEOUT_S, "another runs")
    first.process.send_signal(signal.SIGTERM)
    for each in (second, observer):
        assert [each.line().partition("/")[0], each.line()] == ["office", "bob\n"]
    assert first.process.wait(CALL_TIMEOUT_S) == 0


def test_a_mirror_copies_keys_and_changes(node: Node, typed: Callable[..., Typed]) -> None:
    """`make-mirror` copies existing keys and later changes to another prefix, and no other keys."""
    for key in ("from/1", "from/2", "other"):
        told("put", key, "old", ETCDCTL_ENDPOINTS=node.endpoint)
    with Node() as copy:

        def mirrored() -> str:
            return told("get", "", "--prefix", ETCDCTL_ENDPOINTS=copy.endpoint)

        typed(node.endpoint, "make-mirror", copy.endpoint, "--prefix=from/", "--dest-prefix=to/", "--max-txn-ops=2")
        wait_for(lambda: mirrored() == "to/1\nold\nto/2\nold\n", CALL_TIMEOUT_S, "existing keys are copied")
        txn = "\nput from/3 new\nput from/4 new\ndel from/1\n\n\n"
        told("txn", stdin=txn, ETCDCTL_ENDPOINTS=node.endpoint)
        expected = "to/2\nold\nto/3\nnew\nto/4\nnew\n"
        wait_for(lambda: mirrored() == expected, CALL_TIMEOUT_S, "changes are copied")
