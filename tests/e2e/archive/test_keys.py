"""`actcd archive restore-keys` with a running member."""

from __future__ import annotations

import shlex
import time
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.timelines.writer_lock import WriterLock, WriterProgress
from actcd.cli.archive import points
from actcd.cli.client import program
from actcd.proto.rpc_pb2 import LeaseGrantRequest, StatusRequest
from actcd.testing import Node
from tests.e2e.harness import LONG_TIMEOUTS
from tests.support.archives import Source

if TYPE_CHECKING:
    from pathlib import Path

    from tests.e2e.client import Stubs
    from tests.e2e.harness import Server

pytestmark = pytest.mark.e2e


def test_keys_are_written_back(
    server: Server, client: Stubs, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Deleted keys come back. Newer values stay without --overwrite, and keys of ended leases are left out."""
    cluster_id = client.maintenance.Status(StatusRequest()).header.cluster_id
    source = Source(Folder(tmp_path), cluster_id=cluster_id)
    source.write(*((b"/app/%03d" % number, b"old") for number in range(150)))
    source.write((b"/app/changed", b"old"), (b"/app/same", b"same"), (b"/other", b"old"))
    source.write((b"/app/session", b"old"), lease=99)
    source.save()

    def run(*arguments, code=0):
        command = ["archive", "restore-keys", str(tmp_path), f"--endpoints={server.endpoint}", "--prefix=/app/"]
        assert program.run([*command, *arguments], LONG_TIMEOUTS) == code
        return capsys.readouterr()

    with Client(server.endpoint) as etcd:
        etcd.put("/app/changed", "new")
        etcd.put("/app/same", "same")
        etcd.put("/app/000", "put again")
        assert '"' not in run("--revision=4").out, "without a terminal, no value is printed"
        shown = run("--revision=4", "--show-values").out
        assert "153 keys at revision 4" in shown
        assert "1 are the same now" in shown
        assert '+ /app/001 "old"' in shown
        assert '/app/changed has another value now: "new"' in shown
        assert "/app/session belonged to a lease that has ended" in shown
        assert "add --yes to write 149 keys" in shown
        assert etcd.count(prefix="/app/") == 3

        assert "wrote 149 keys" in run("--revision=4", "--yes").out
        assert (etcd.get("/app/changed").text, etcd.get("/app/149").text) == ("new", "old")
        assert etcd.get("/other") is None

        assert "wrote 3 keys" in run("--revision=4", "--yes", "--overwrite", "--without-lease").out
        assert {item.text for item in etcd.range(prefix="/app/")} == {"old", "same"}
        assert "there is nothing to write" in run("--revision=4", "--yes", "--without-lease").out

        client.lease.LeaseGrant(LeaseGrantRequest(ID=99, TTL=3600))
        etcd.delete("/app/session")
        run("--revision=4", "--yes", "--without-lease")
        assert etcd.get("/app/session").lease == 99, "a lease that exists keeps its keys"
    assert "--at or --revision is needed" in run(code=128).err


def test_an_archive_of_another_cluster_is_refused(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A wrong URL must not fill a cluster with the keys of another one."""
    source = Source(Folder(tmp_path), cluster_id=7)
    source.write((b"/wrong", b"x"))
    source.save()
    command = ["archive", "restore-keys", str(tmp_path), f"--endpoints={server.endpoint}", "--all-keys", "--revision=2"]
    assert program.run([*command, "--yes"], LONG_TIMEOUTS) == 1
    assert "is the archive of cluster 7" in capsys.readouterr().err
    with Client(server.endpoint) as etcd:
        assert etcd.get("/wrong") is None
    assert program.run([*command, "--other-cluster"], LONG_TIMEOUTS) == 0
    with Client(server.endpoint) as etcd:
        revision = etcd.put("/right", "x")
    verify = ["archive", "verify", str(tmp_path), f"--endpoints={server.endpoint}"]
    for last, message in ((revision, "differs from the archive at"), (revision + 1, "cannot be compared at")):
        while source.revision < last:
            source.write((b"/wrong", b"x"))
        source.save()
        assert program.run(verify, LONG_TIMEOUTS) == 1
        assert f"{message} revision {last}" in capsys.readouterr().err


def archive_of(node, folder):
    return Source(Folder(folder), cluster_id=node.client.call("Status", StatusRequest()).header.cluster_id)


@pytest.mark.parametrize("moment", ["--before-delete=/k", "--at=now"])
def test_a_moment_that_the_archive_may_lack_is_refused_with_a_command_that_works(tmp_path, capsys, moment):
    with Node() as node:
        source = archive_of(node, tmp_path)
        source.write((b"/k", b"older"), (b"/actcd/cursors/a", b"is not written back"))
        source.write(deletes=[b"/k"])
        source.save()
        for value in ("older", "newer"):
            node.client.put("/k", value)
            node.client.delete("/k")
        command = ["archive", "restore-keys", str(tmp_path), f"--endpoints={node.endpoint}", "--prefix=/", "--yes"]
        assert program.run([*command, moment], LONG_TIMEOUTS) == 1
        refusal = capsys.readouterr().err
        assert ("Nothing was changed" in refusal, node.dump()) == (True, {})
        assert program.run(shlex.split(refusal.splitlines()[-1])[1:], LONG_TIMEOUTS) == 0
        assert node.dump() == ({} if moment == "--at=now" else {"/k": "older"})


@pytest.mark.parametrize("moment", ["--before-delete=/k", "--at=now", "--revision=4"])
@pytest.mark.parametrize(("every_s", "age_s", "code"), [(60, 40, 0), (1, 40, 1), (3600, 200, 1)])
def test_a_writer_is_awaited_with_a_note_until_it_is_overdue(
    tmp_path, capsys, monkeypatch, moment, every_s, age_s, code
):
    with Node() as node:
        source = archive_of(node, tmp_path)
        for value in (b"older", b"newer"):
            node.client.put("/k", value)
            node.client.delete("/k")
            source.write((b"/k", value))
            source.write(deletes=[b"/k"])
            if not source.archived:
                source.save()
        lock = WriterLock(source.objects, 1, "writer", "process", every_s)
        lock.keep(0, WriterProgress(3, int((time.time() - age_s) * 1000)))
        monkeypatch.setattr(points, "time", SimpleNamespace(time=time.time, sleep=lambda _: source.save_changes()))
        command = ["archive", "restore-keys", str(tmp_path), f"--endpoints={node.endpoint}", "--prefix=/", "--yes"]
        assert program.run([*command, moment], LONG_TIMEOUTS) == code
        assert ("note: waiting for the writer" in capsys.readouterr().err) == (code == 0)
        assert node.dump() == ({} if code or moment == "--at=now" else {"/k": "newer"})


def test_a_value_that_a_schema_refuses_is_listed_and_the_others_are_written(tmp_path, capsys):
    options = {"prefix": "/s/", "schema": {"type": "integer"}}
    with Node(extensions=[{"actor": "actcd.extensions.schemas:SchemaActor", "options": options}]) as node:
        source = archive_of(node, tmp_path)
        source.write((b"/s/010-legacy", b"host:80"), *((b"/s/%03d" % number, b"80") for number in range(100)))
        source.save()
        command = ["archive", "restore-keys", str(tmp_path), f"--endpoints={node.endpoint}", "--prefix=/s/"]
        assert program.run([*command, "--revision=2", "--yes"], LONG_TIMEOUTS) == 1
        printed = capsys.readouterr()
        assert "wrote 100 keys\nleft out /s/010-legacy: SchemaActor refuses /s/010-legacy (--show" in printed.out
        assert ("1 key could not be written: correct" in printed.err, len(node.dump("/s/"))) == (True, 100)
        source.write((b"/large", bytes(2_000_000)))
        source.save()
        assert program.run([*command, "--prefix=/large", "--revision=3", "--yes"], LONG_TIMEOUTS) == 1
        error = capsys.readouterr().err
        assert ("raise max-request-bytes" in error, "guard" in error) == (True, False)
