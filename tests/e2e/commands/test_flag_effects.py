"""Each flag of a command has its effect. A table of flag_rows.py is one test, so that its rows share a member."""

import itertools
import re
import shutil
import sys
import time
from contextlib import chdir, closing
from datetime import UTC, datetime
from http.client import HTTPConnection
from types import SimpleNamespace

import pyrage
import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import AUTH, Catalog
from actcd.archive.timelines.claims import read_claim
from actcd.archive.timelines.identity import read_identity
from actcd.archive.timelines.retention import DAY_MS
from actcd.cli.client import program
from actcd.cli.client.options import GLOBAL, client_of
from actcd.cli.names import is_for_client
from actcd.cli.parser import read
from actcd.cli.signals import interruptible
from actcd.cli.tools import programs
from actcd.client import Client, Put
from actcd.daemon.seats.folder import Ids, SeatFolder
from actcd.net.ports import reserve_port
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.archive.commands import reaches
from tests.e2e.archive.recordings import recording
from tests.e2e.client import connect
from tests.e2e.commands import flag_rows as rows
from tests.e2e.commands.background import Backgrounds
from tests.e2e.commands.client_runs import run_client, standard_input
from tests.e2e.commands.echo_server import echo_server
from tests.e2e.commands.tool_runs import run_tool
from tests.e2e.harness import LONG_TIMEOUTS, ROOT, wait_for
from tests.e2e.seats import PATIENCE_S, Seats
from tests.support.archives import Source, time_of
from tests.support.pki import Authority

pytestmark = [pytest.mark.e2e, pytest.mark.long]

WRITER = (
    "import tempfile; from actcd.archive.writing.jobs import maintain; from actcd.cli.__main__ import main; "
    "tempfile.tempdir = '/dev/null'; maintain.ROUND_S = 0.1; main()"
)
"""actcd without a temporary folder, and with frequent upkeep of archives."""
WITHOUT_ROW = {
    "e2e/commands/test_flag_effects.py": (
        "archive run --to --name --every --base-every --work-dir --metrics --encrypt-to",
        "archive run --prune --keep-days --keep-hourly-days --keep-daily-days --keep-weekly-days",
        "get --dial-timeout --command-timeout --keepalive-time --keepalive-timeout",
        "cluster restore --timeout",
        "cluster rejoin --yes",
        "cluster recover --yes --bump-revision",
    ),
    "e2e/commands/test_import.py": (
        "export --write-out --rev --leased",
        "import --prefix --dest-prefix --no-dest-prefix --prune --exact-prefixes --leased --yes --dry-run",
        "import --show-values --exit-code --allow-empty",
    ),
    "e2e/commands/test_explicit_forms.py": (
        "del --all-keys",
        "role grant-permission --all-keys",
        "role revoke-permission --all-keys",
    ),
    "e2e/archive/test_keys.py": ("archive restore-keys --all-keys",),
    "e2e/commands/test_usage.py": ("ls --long --separator --rev",),
    "e2e/commands/test_lasting.py": ("lock --stop-on-loss",),
    "e2e/commands/test_mirror.py": ("make-mirror --surplus-keys",),
    "e2e/commands/test_scripts.py": ("get --discovery-srv --discovery-srv-name --insecure-discovery",),
    "e2e/embedding/test_dev.py": ("dev --members --control --data",),
    "e2e/process/test_containers.py": ("get --proxy-from-environment",),
    "unit/cli/test_cert.py": ("cert --config-file --dir --user --host --renew --days",),
    "unit/cli/test_doubtful_restores.py": ("archive restore --accept-corrupt",),
    "e2e/recovery/test_doubtful_backups.py": ("cluster restore --accept-corrupt --from-cluster",),
    "unit/config/test_command_line.py": ("check-config --strict --config-file --name",),
}
"""Flags with tests of their own, by their file."""

SNAPSHOT_HASH_BYTES = 32


def output_of(command, endpoint):
    environ = {"ETCDCTL_ENDPOINTS": endpoint, **LONG_TIMEOUTS}
    words = command.split()
    with standard_input(b""), interruptible():  # which restores the signal handlers that commands replace
        done = run_client(*words, stdin="piped\n", **environ) if is_for_client(words) else run_tool(*words)
    return " ".join(done.stdout.split() + done.stderr.split())


def check(table, member, **names):
    """Run the controls of each row, and then the row itself. Report all failures together."""
    failures = []
    numbers = itertools.count()

    def run(templates, pattern, must_match):
        names.update(member=member.endpoint, new=f"new{next(numbers)}")
        commands = [template.format(**names) for template in templates]
        folder = member.directory / names["new"]
        folder.mkdir()
        with chdir(folder):
            outputs = [output_of(command, member.endpoint) for command in commands]
        output = " ".join(each for each in outputs if each)
        matches = re.search(pattern.format(**names), output) is not None
        if matches != must_match:
            demand = "must match" if must_match else "must not match"
            failures.append(f"{'; '.join(commands)}\n  {demand} {pattern}\n  {output}")

    for row in table:
        for control in row.controls():
            run(control, row.pattern, must_match=False)
        run(row.commands, row.pattern, must_match=True)
    if failures:
        pytest.fail("\n".join(failures), pytrace=False)


@pytest.fixture
def member(make_server, tmp_path):
    server = make_server(settings={"wal-dir": str(tmp_path / "wal"), "unsafe-no-fsync": True, "bcrypt-cost": 4})
    with connect(server.endpoint) as stubs, Client(server.endpoint, timeout=60) as client:
        stubs.lease.LeaseGrant(rpc.LeaseGrantRequest(ID=0x7B, TTL=3600))
        for key, value in (("k/a", "old"), ("k/b", "3"), ("k/c", "1"), ("k/a", "2")):
            client.put(key, value)
        client.put("m-1", "x", lease=0x7B)
        client.txn(then=[Put("t/1", "x"), Put("t/2", "x")])
    return server


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path, {"unsafe-no-fsync": True})) as made:
        yield made


@pytest.fixture
def snapshots(member, tmp_path):
    snapshot = tmp_path / "snapshot"
    no_hash = tmp_path / "no_hash"
    with Client(member.endpoint, timeout=60) as client:
        client.admin.snapshot(snapshot)
    no_hash.write_bytes(snapshot.read_bytes()[:-SNAPSHOT_HASH_BYTES])
    return {"snapshot": snapshot, "no_hash": no_hash}


def test_flags_change_requests_and_their_output(member, tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.cli.client.connection.getpass", lambda _prompt: "typed")
    # A mirror's counter would print into later tests.
    monkeypatch.setattr("actcd.cli.client.mirror.Thread", lambda **_: SimpleNamespace(start=lambda: None))
    authority = Authority(tmp_path)
    issued = authority.issue("both")
    with echo_server(authority, issued) as (echo, tls):
        check(rows.REQUESTS, member, echo=echo, tls=tls, ca=authority.pem, cert=issued.pem, key=issued.key)


def test_flags_change_the_commands_on_files(member, snapshots, make_server, tmp_path, monkeypatch):
    clock = SimpleNamespace(monotonic=itertools.count().__next__, sleep=lambda _s: print("waits"))
    monkeypatch.setattr("actcd.cli.tools.offline.time", clock)
    member.stop()
    data = shutil.copytree(member.data_dir, tmp_path / "data", ignore=shutil.ignore_patterns("reserve"))
    member.start()
    with connect(member.endpoint) as stubs:
        stubs.kv.Put(rpc.PutRequest(key=b"late", value=b"x"))
        index = stubs.maintenance.Status(rpc.StatusRequest()).raftIndex
    member.stop()
    other = make_server()
    check(rows.FILES, other, data=data, wal=tmp_path / "wal", index=index, locked=other.data_dir, **snapshots)


def write_timelines(objects):
    first = Source(objects)
    second = Source(objects, timeline=2)
    first.write((b"k/a", b"first"))
    first.save()
    first.write((b"k/b", b"b"))
    first.write((b"l", b"leased"), lease=99)
    first.write(deletes=[b"k/b"])
    first.save_changes()
    second.begin(time_of(10), is_restored=True).write((b"k/a", b"second"))
    second.save(time_ms=time_of(11))
    second.write((b"k/c", b"c"))
    objects.put(second.save(3, time_of(12))._replace(kind=AUTH).path, b"damaged")


def write_aged(source):
    for days in rows.AGES_DAYS:
        source.write((b"k", b"v"))
        source.save(time_ms=int(time.time() * 1000) - days * DAY_MS)


def test_flags_change_the_commands_on_archives(member, snapshots, seats, tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.cli.cluster.asking.ROUNDS_APART_S", 0)
    names = {name: tmp_path / name for name in ("archive", "aged", "encrypted", "identity")} | snapshots
    write_timelines(Folder(names["archive"]))
    write_aged(Source(Folder(names["aged"])))
    identity = pyrage.x25519.Identity.generate()
    names["identity"].write_text(str(identity))
    names.update(
        recipient=str(identity.to_public()), time_of_3=datetime.fromtimestamp(time_of(3) / 1000, UTC).isoformat()
    )
    with recording(member, objects := Folder(names["encrypted"]), encrypt_to=(names["recipient"],)):
        reaches(objects, 7)
    seats.write_list("a")
    # A restore of a foreign archive would first observe its writer for seconds.
    owners = [read_identity(Folder(names[each])).owner_id for each in ("archive", "encrypted")]
    folder = SeatFolder(seats["a"].data_dir)
    folder.member.mkdir(parents=True)
    folder.keep(Ids.CLUSTER, *owners)
    check(rows.ARCHIVES, member, file=seats["a"].file, members=f"a={seats['a'].peer_url}", **names)


def test_rejoin_and_recover_act_only_with_yes(seats):
    def repeat_until(text, command, seat):  # both commands refuse during an election
        line = f"cluster {command} --config-file={seat.file}"
        wait_for(lambda: text in output_of(line, seat.endpoint), PATIENCE_S, f"{line} prints {text}")

    before = seats.found("abc")
    repeat_until("repeat the command with --yes", "rejoin", seats["c"])
    repeat_until("The data is in", "rejoin --yes", seats["c"])
    seats.complete(without=[before["c"]])
    for name in "bc":
        seats[name].kill()
    repeat_until("repeat the command with --yes", "recover", seats["a"])
    repeat_until("at revision 500.", "recover --yes --bump-revision=500", seats["a"])


def test_a_restore_times_out_if_its_seat_dies_during_the_confirmation(seats, tmp_path, monkeypatch):
    seats.found("a")
    output_of(f"snapshot save {tmp_path / 'saved'}", seats["a"].endpoint)
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True, readline=lambda: seats["a"].kill() or "a"))
    done = run_tool("cluster", "restore", tmp_path / "saved", f"--config-file={seats['a'].file}", "--timeout=1ms")
    assert "timed out, but the restore goes on" in done.stderr


def test_the_writer_of_an_archive_follows_its_flags(member, tmp_path, monkeypatch):
    objects = Folder(tmp_path / "archive")
    recipient = pyrage.x25519.Identity.generate().to_public()
    with connect(member.endpoint) as stubs:
        write_aged(Source(objects, cluster_id=stubs.maintenance.Status(rpc.StatusRequest()).header.cluster_id))
    common = f"--to={objects.url} --endpoints={member.endpoint} --work-dir={tmp_path} --encrypt-to={recipient}"
    keep = "--prune --keep-days=2 --keep-hourly-days=4 --keep-daily-days=5 --keep-weekly-days=6"

    def base_counts():
        return [len(timeline.bases) for timeline in Catalog.of(objects.list()).timelines]

    with Backgrounds(tmp_path) as start, closing(reserve_port()) as reserved:
        address = f"127.0.0.1:{reserved.getsockname()[1]}"
        line = f"archive run {common} {keep} --command-timeout=60s --base-every=1ms --metrics={address}"
        writer = start(*line.split(), tool=(sys.executable, "-c", WRITER))
        writer.wait_for(lambda: base_counts() == [2, 1], "old bases are pruned, and the member has one")
        output_of("put k v", member.endpoint)
        writer.wait_for(lambda: base_counts() == [2, 2], "the change leads to another base")
        with closing(HTTPConnection(address, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            assert b"actcd_archive_writer{" in connection.getresponse().read()
        slow = Folder(tmp_path / "slow")
        writer = start("archive", "run", slow.url, f"--endpoints={member.endpoint}", "--name=w", "--every=1h")
        writer.wait_for(lambda: read_claim(slow, 1), "the writer claims its archive")
    claim = read_claim(slow, 1)
    assert (claim.name, claim.within_s) == ("w", 2 * 3600)
    assert "--identity" in output_of(f"archive get {objects.url} k --timeline=2", member.endpoint)
    monkeypatch.setattr("tempfile.tempdir", "/dev/null")
    assert output_of(f"archive base {common}", member.endpoint).startswith("archived revision 8")


def test_timeouts_reach_the_client():
    line = "k --dial-timeout=11s --command-timeout=12s --keepalive-time=13s --keepalive-timeout=14s"
    settings = client_of(read(program.load("get"), line.split())[1]).complete_settings()
    assert (settings.connect_timeout_s, settings.timeout_s) == (11, 12)
    assert (settings.limits.ping_after_s, settings.limits.ping_timeout_s) == (13, 14)


def flags_of(command, path=""):
    """Yield each flag that has an effect, after the start of a line that tests it. Shared flags need only one line."""
    for each in command.commands:
        if each.name not in {"gateway", "grpc-proxy"}:
            name = f"{path}{each.name} "
            for option in each.all_options:
                if not option.has_effect:
                    continue
                if option in GLOBAL:
                    start = ""
                elif option in each.shared:
                    start = path
                else:
                    start = name
                yield start, f"--{option.name}"
            yield from flags_of(each, name)


def test_each_flag_is_in_a_row_or_names_its_test():
    lines = []
    for row in rows.REQUESTS + rows.FILES + rows.ARCHIVES:
        lines += row.commands
    for commands in WITHOUT_ROW.values():
        lines += commands
    missing = [
        name + flag
        for name, flag in flags_of(programs.program())
        if not any(line.startswith(name) and flag in rows.flags_in(line) for line in lines)
    ]
    assert missing == []
    assert [path for path in WITHOUT_ROW if not (ROOT / "tests" / path).exists()] == []
