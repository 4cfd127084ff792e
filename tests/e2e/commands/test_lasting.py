"""`lock`, `elect`, `watch`, `lease keep-alive` and `make-mirror`: losses, compactions, and scripts for etcdctl.

python_client/test_passing_trouble.py has these commands under faults.
"""

import json
import os
import shlex
import signal
import subprocess
import sys
import time
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from actcd import Client
from tests.e2e import releases
from tests.e2e.commands.background import PATIENCE_S, Backgrounds
from tests.e2e.harness import ACTCD, Server, actcd, running
from tests.e2e.python_client.balancers import Relay
from tests.support.linux import needs_linux
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

WAITS = ("--", "sh", "-c", "echo $ETCD_LOCK_KEY; read line; echo done")
"""A program that runs until it gets a line."""


@pytest.fixture
def member(tmp_path):
    with running(Server(actcd(), tmp_path / "member", {"unsafe-no-fsync": True})) as started:
        yield started


@pytest.fixture
def client(member):
    with Client(member.endpoint, timeout=PATIENCE_S) as made:
        yield made


@pytest.fixture
def start(member, tmp_path, monkeypatch):
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", member.endpoint)
    monkeypatch.setenv("ETCDCTL_DIAL_TIMEOUT", "30s")
    with Backgrounds(tmp_path) as backgrounds:
        yield backgrounds


@pytest.fixture
def our_etcdctl(tmp_path):
    link = tmp_path / "etcdctl"
    link.symlink_to(Path(sys.executable).with_name("actcd"))
    return link


def holding(start, *flags):
    """Return a `lock` whose program runs, and its key."""
    command = start("lock", "job", *flags, *WAITS)
    command.wait_for(lambda: command.lines, "the program runs")
    return command, command.lines[0]


def wait_for_watchers(command, member, count):
    command.wait_for(lambda: member.metric("etcd_debugging_mvcc_watcher_total") == count, "the watch exists")


@pytest.mark.parametrize("stops", [False, True])
@pytest.mark.parametrize("loss", sampled(["revoked", "deleted", "outage"], "revoked"))
def test_a_loss_is_reported_while_the_program_runs(loss, stops, start, member, client):
    """A deleted key alone leaves the exit code, because a program may release its lock in that way."""
    command, key = holding(start, f"--ttl={8 if loss == 'outage' else 1000}", f"--stop-on-loss={stops}".lower())
    lease_id = client.get(key).lease
    {"revoked": partial(client.revoke_lease, lease_id), "deleted": partial(client.delete, key), "outage": member.kill}[
        loss
    ]()
    reason = "its key was deleted" if loss == "deleted" else "its lease was revoked or may have expired"
    command.wait_for(lambda: f"Warning: the lock {key} is lost: {reason}" in command.errors, "the warning")
    if stops:
        assert (command.exit_code(), command.lines) == (255, [key])
    else:
        command.type("\n")
        assert (command.exit_code(), command.lines) == (0 if loss == "deleted" else 1, [key, "done"])


@pytest.mark.extended
def test_a_lock_whose_lease_outlasts_the_warning_is_kept(start, member, client):
    command, key = holding(start, "--ttl=8", "--stop-on-loss=false")
    member.kill()
    command.wait_for(lambda: "is lost" in command.errors, "the warning")
    member.start()
    command.wait_for(lambda: member.metric("etcd_debugging_lease_renewed_total") >= 2, "the lease is renewed")
    assert client.get(key) is not None
    command.type("\n")
    assert (command.exit_code(), client.get(key)) == (0, None)


@pytest.mark.extended
def test_keep_alive_renews_an_overdue_lease_and_fails_without_a_member(start, member, client):
    lease = client.lease(6)
    command = start("lease", "keep-alive", f"{lease.id:x}")
    command.wait_for(lambda: command.lines, "the first renewal")
    command.process.send_signal(signal.SIGSTOP)
    time.sleep(lease.ttl + 1)
    seen_count = len(command.lines)
    command.process.send_signal(signal.SIGCONT)
    command.wait_for(lambda: len(command.lines) >= seen_count + 3, "further renewals")
    lease.abandon()
    member.kill()
    assert (command.exit_code(), "expired" in command.lines[-1]) == (1, False)


def test_the_revision_of_a_lock_is_that_of_its_acquisition(start, client):
    client.put("job/holder", "")
    command = start("lock", "job", "--", "sh", "-c", "echo $ETCD_LOCK_REV")
    command.wait_for(lambda: client.count(prefix="job/") == 2, "the command waits")
    revision = client.put("other", "") + 1
    client.delete("job/holder")
    assert (command.exit_code(), command.lines) == (0, [str(revision)])


def test_the_program_of_a_nested_lock_gets_the_key_and_revision_of_that_lock(start, client):
    program = ("sh", "-c", "echo ${ETCD_LOCK_KEY%/*} $ETCD_LOCK_REV")
    revision = client.put("other", "") + 2
    command = start("lock", "outer", "--", *ACTCD, "lock", "inner", "--", *program)
    assert (command.exit_code(), command.lines) == (0, [f"inner {revision}"])


@pytest.mark.extended
def test_a_waiter_queues_again_after_an_outage_but_not_after_a_revocation(start, member, client):
    client.put("job/holder", "", ttl=600)
    command = start("lock", "job", "--ttl=8", "echo", "served")
    wait_for_watchers(command, member, 1)
    before = {item.lease for item in client.range(prefix="job/")}

    def new_leases():
        return {item.lease for item in client.range(prefix="job/")} - before

    member.kill()
    time.sleep(9)
    member.start()
    command.wait_for(new_leases, "the command queues again")
    client.revoke_lease(*new_leases())
    assert (command.exit_code(), command.lines, command.errors) == (1, [], "Error: session expired\n")


@pytest.mark.extended
def test_a_lock_is_released_after_the_outage_in_which_its_program_ends(start, member, client):
    command, key = holding(start, "--ttl=1000")
    member.kill()
    command.type("\n")
    time.sleep(5)
    member.start()
    assert (command.exit_code(), client.get(key)) == (0, None)


@pytest.mark.extended
def test_a_signal_ends_a_lock_that_cannot_be_released(start, member):
    command, _ = holding(start, "--ttl=1000")
    member.kill()
    command.process.terminate()
    assert command.exit_code() == 255


@pytest.mark.parametrize("tool", ["ours", pytest.param("real", marks=pytest.mark.reference)])
def test_etcdctl_forwards_no_signal_and_keeps_the_lock(tool, start, client, our_etcdctl):
    etcdctl = our_etcdctl if tool == "ours" else releases.tool("etcdctl")
    script = 'kill $PPID; sleep 1; "$0" get --prefix job/ --count-only -w fields'  # time for a signal to come back
    command = start("lock", "job", "--", "sh", "-c", script, etcdctl, tool=[etcdctl])
    assert (command.exit_code(), command.lines[-1:], client.count(prefix="job/")) == (0, ['"Count" : 1'], 0)


@pytest.mark.parametrize("words", sampled(["lock job", "watch k --rev=1", "dev --members=1"], "lock job"))
def test_a_failed_program_fails_its_command_although_sigchld_was_ignored(words, start, client):
    client.put("k", "v")
    parent = "import os, signal as s, sys; s.signal(s.SIGCHLD, s.SIG_IGN); os.execv(sys.argv[1], sys.argv[1:])"
    command = start(*words.split(), "--", "sh", "-c", "echo ran; false", tool=[sys.executable, "-c", parent, *ACTCD])
    assert (command.exit_code(), command.lines[-1:]) == (1, ["ran"])


@pytest.mark.parametrize("how", ["simple", "table"])
def test_keep_alive_leaves_its_lease_after_a_signal_or_an_error(how, start, client):
    lease_id = client.grant_lease(1000)
    command = start("lease", "keep-alive", f"{lease_id:x}", "-w", how)
    if how == "simple":
        command.wait_for(lambda: command.lines, "the first renewal")
        command.process.terminate()
    assert command.exit_code() == (-signal.SIGTERM if how == "simple" else 4)
    assert client.lease_info(lease_id) is not None


@pytest.mark.parametrize("name", ["actcd", "etcdctl"])
def test_the_program_of_a_watch_gets_its_revision_and_never_lacks_its_value(name, start, client, our_etcdctl):
    """Called as etcdctl, it passes the store's revision."""
    first, large, last = (client.put("k", value) for value in ("a", b"\xff" * 1_000_000, ""))
    script = 'echo "event $ETCD_WATCH_REVISION ${ETCD_WATCH_VALUE-unset}" >&2'
    tool = ACTCD if name == "actcd" else [our_etcdctl]
    command = start("watch", "k", f"--rev={first}", "--", "sh", "-c", script, tool=tool)
    assert command.exit_code() == 1
    event, error = command.errors.splitlines()
    assert event == f'event {first if name == "actcd" else last} "a"'
    assert f"revision {large} is too large" in error


def test_a_listener_prints_a_brief_leader_and_outlasts_a_compaction(start, member, client):
    command = start("elect", "--listen", "office")
    wait_for_watchers(command, member, 1)
    command.process.send_signal(signal.SIGSTOP)
    client.put("office/1", "ann")
    client.put("office/2", "bob")
    client.delete("office/1")
    command.process.send_signal(signal.SIGCONT)
    command.wait_for_line("bob")
    command.process.send_signal(signal.SIGSTOP)
    member.kill()
    member.start()
    client.delete("office/2")
    client.compact(client.put("office/3", "cy"), physical=True)
    command.process.send_signal(signal.SIGCONT)
    command.wait_for_line("cy")
    assert command.lines[1::2] == ["ann", "bob", "cy"]


@pytest.mark.extended
@pytest.mark.parametrize("reader", ["watch", "mirror", "first copy"])
def test_a_slow_reader_gets_all_changes_although_the_source_compacts(reader, start, member, client, tmp_path):
    count, size_bytes = (1100, 20_000) if reader == "first copy" else (300, 100_000)  # a page has 1,000 keys
    go = tmp_path / "go"

    def arrived_count():
        return go.stat().st_size + client.count(prefix="to/")

    def write():
        for number in range(count):
            client.put(f"from/{number}", "x" * size_bytes)

    with closing(Relay(member)) as relay:
        relay.delay_s = 1
        if reader == "first copy":
            write()
        if reader == "watch":
            command = start(
                "watch", "--prefix", "from/", "--", "sh", "-c", f"until [ -e {go} ]; do sleep 1; done; echo >> {go}"
            )
        else:
            command = start("make-mirror", "--prefix=from/", "--dest-prefix=to/", relay.endpoint)
        wait_for_watchers(command, member, 1)
        if reader != "first copy":
            write()
        sent_bytes = partial(member.metric, "etcd_network_client_grpc_sent_bytes_total")
        command.wait_for(lambda: sent_bytes() >= count * size_bytes, "all changes are read")
        client.compact(client.put("other", ""), physical=True)
        relay.delay_s = 0
        go.touch()
        for goal in range(50, count + 1, 50):  # in steps, because a busy machine takes minutes for all
            command.wait_for(lambda goal=goal: arrived_count() >= goal, f"{goal} changes arrive")
        assert arrived_count() == count


@pytest.mark.extended
def test_only_progress_that_was_asked_for_is_printed(start, member):
    """The client also requests progress by itself, every 5 s."""
    member.kill()
    member.settings = {**member.settings, "watch-progress-notify-interval": "1s"}
    member.start()
    quiet, notified = start("watch", "a", "-wjson"), start("watch", "a", "--progress-notify", "-wjson")
    wait_for_watchers(quiet, member, 2)
    seen_count = len(notified.lines)
    notified.wait_for(lambda: len(notified.lines) >= seen_count + 14, "seven notifications")
    assert (quiet.lines, notified.lines[0]) == ([], "progress notify: 1")
    assert json.loads(notified.lines[1])["Header"]["revision"] == 1


def test_each_progress_line_is_answered_for_each_watch(start):
    command = start("watch", "-i")
    command.type("watch a\nwatch b\nprogress\nprogress\n")
    command.wait_for(lambda: command.lines == ["progress notify: 1"] * 4, "four answers")


@pytest.mark.extended
def test_a_watch_ends_when_an_older_store_replaces_its_own(start, member, client, tmp_path):
    command = start("watch", "a", f"--rev={client.put('a', 'seen')}")
    command.wait_for_line("seen")
    member.kill()
    member.settings = {**member.settings, "data-dir": str(tmp_path / "empty")}
    member.start()
    assert command.exit_code() == 5
    assert "an older one has taken its place" in command.errors


@pytest.mark.extended
def test_only_etcdctl_waits_for_its_first_connection(start, member, our_etcdctl, monkeypatch):
    member.kill()
    monkeypatch.setenv("ETCDCTL_DIAL_TIMEOUT", "1s")
    assert start("lock", "job", "true").exit_code() == 1
    command = start("lock", "job", "true", tool=[our_etcdctl])
    command.wait_for(lambda: "still trying" in command.errors, "the warning")
    member.start()
    assert command.exit_code() == 0


@pytest.mark.extended
@pytest.mark.parametrize("flag", ["--max-request-bytes=1", "--max-recv-bytes=1"])
def test_limits_of_messages_apply(flag, start, member, client):
    client.put("office/1", "ann")
    lines = ("lock a", "elect b me", "elect -l office", "watch office/1 --rev=1", f"make-mirror {member.endpoint}")
    for line in (*lines, f"lease keep-alive {client.grant_lease(1000):x}"):
        command = start(flag, *line.split())
        assert (command.exit_code(), "message larger than max" in command.errors) == (1, True), line


@needs_linux
def test_a_broken_socket_raises_no_sigpipe(member):
    """Commands let that signal end them, for the sake of closed pipes."""
    program = f"""
import signal, socket
from actcd import Client
from actcd.proto.rpc_pb2 import LeaseKeepAliveRequest
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
client = Client("{member.endpoint}", timeout={PATIENCE_S})
stream = client.stream("LeaseKeepAlive", LeaseKeepAliveRequest())
client._caller.line.channel._socket.shutdown(socket.SHUT_WR)
stream.send(LeaseKeepAliveRequest())
"""
    assert subprocess.run([sys.executable, "-c", program], timeout=PATIENCE_S, check=False).returncode == 0


SCRIPTS = {
    "lock-stdin": ('seq 2 | while read n; do etcdctl lock l -- sh -c "cat; echo round $n"; done', "round 1\nround 2\n"),
    "lock-descriptors": ("etcdctl lock l cat <(echo text)", "text\n"),
    "lock-nested": ("etcdctl lock outer -- etcdctl lock inner -- sh -c 'echo ${ETCD_LOCK_KEY%/*}'", "outer\n"),
    "lock-ttl": (
        "etcdctl lock --ttl=0 l -- sh -c 'etcdctl lease timetolive ${ETCD_LOCK_KEY#l/}' | grep -o TTL.60s",
        "TTL(60s\n",
    ),
    "lock-fence": (
        "etcdctl lock l -- sh -c "
        + shlex.quote(r"""printf 'create("%s") > "0"\n\nput result 42\n\n\n' "$ETCD_LOCK_KEY" | etcdctl txn"""),
        "SUCCESS\n\nOK\n",
    ),
    "watch-stdin": ("echo text | etcdctl watch k --rev=4 -- sh -c 'cat; false'", "PUT\nk\nv\n"),
    "watch-descriptors": ("etcdctl watch k --rev=4 -- sh -c 'cat <&7; false' 7< <(echo text)", "PUT\nk\nv\ntext\n"),
    "watch-compacted": (
        "etcdctl watch k --rev=1 -w json | grep -o 'Events.*true'",
        'Events":null,"CompactRevision":3,"Canceled":true\n',
    ),
    "watch-empty-range": ("etcdctl watch b a; echo $?", "5\n"),
    "keep-alive-unknown": ("etcdctl lease keep-alive 7; echo $?", "lease 0000000000000007 expired or revoked.\n0\n"),
}


@pytest.mark.usefixtures("start")
@pytest.mark.parametrize("tool", ["ours", pytest.param("real", marks=pytest.mark.reference)])
@pytest.mark.parametrize("name", sampled(SCRIPTS, "lock-stdin", "lock-descriptors", "watch-compacted"))
def test_scripts_print_the_same_as_with_etcdctl(name, tool, client, our_etcdctl):
    for _ in range(3):
        client.put("k", "v")
    client.compact(3, physical=True)
    script, expected = SCRIPTS[name]
    folder = (our_etcdctl if tool == "ours" else Path(releases.tool("etcdctl"))).parent
    environment = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["bash", "-c", script], env=environment, capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
    assert done.stdout == expected, done.stderr
