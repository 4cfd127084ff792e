"""Archives on bad days: lost disks, copies beside production, lost rights; and archives from before 0.1.0."""

import json
import shutil
import subprocess
import sys
from base64 import b64decode
from contextlib import closing
from pathlib import Path

import pyrage
import pytest
import structlog

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines import upkeep
from actcd.archive.timelines.identity import UnusableArchive
from actcd.archive.writing import lock_states, takeover
from actcd.archive.writing.jobs import maintain
from actcd.archive.writing.options import Options
from actcd.archive.writing.recording import Recording, read_clocks
from actcd.archive.writing.source import cluster_and_revision
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.archive.commands import copy_of, reaches, run
from tests.e2e.archive.recordings import WAIT_S, recording, source_of
from tests.e2e.archive.restores import restore
from tests.e2e.client import connect
from tests.e2e.harness import SHORT_TIMEOUTS, actcd, real_etcd, running, wait_for

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(
    ("maker", "flags"),
    [(actcd, ("--bump-revision=1000000000", "--mark-compacted")), (real_etcd, ())],
    ids=["actcd", "etcd"],
)
@pytest.mark.extended
def test_a_restored_copy_is_archived_only_instead_of_production(maker, flags, make_server, tmp_path, monkeypatch):
    """Although its writer has the same name. Afterwards it begins a timeline, which is the default."""
    monkeypatch.setattr(lock_states, "STALE_S", 3600)
    production, objects = make_server(maker()), Folder(tmp_path / "archive")

    def has_a_longer_log_than_a_new_store():
        reaches(objects, client.put("owner", "production"))
        stamps = [objects.segment(each.path).stamp for each in Catalog.of(objects.list()).newest.changes[-1:]]
        return any(each.position.log_index > each.position.revision + 8 for each in stamps)

    with Client(production.endpoint) as client, recording(production, objects) as (writer, _):
        reaches(objects, 1)
        wait_for(has_a_longer_log_than_a_new_store, WAIT_S, "the archive has a late position")
        copy = copy_of(production, objects.url, tmp_path / "copy", *flags)
        with running(copy), Client(copy.endpoint) as other, recording(copy, objects) as (intruder, _):
            revision = other.put("owner", "copy")
            wait_for(lambda: "is not archived" in intruder.status().error, WAIT_S, "the copy's writer reports it")
            reaches(objects, client.put("order", "paid"))
            assert Archive(objects).get("owner").text == "production"
            assert (writer.status().writing, intruder.status().failing_count) == (True, 1)
            writer.stop()
            reaches(objects, revision, timeline=2)
    assert [each.text for each in Archive(objects).range()] == ["copy"]
    assert Archive(objects, timeline=1).get("order").text == "paid"


def test_a_member_without_data_does_not_start_empty_beside_its_archive(make_server, tmp_path):
    """It names the ways to go on, and restores itself on request."""
    objects = Folder(tmp_path / "archive")

    def settings(**options):
        archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": objects.url, **options}}
        return {"extensions": [archive], **SHORT_TIMEOUTS}

    server = make_server()
    with Client(server.endpoint) as client, recording(server, objects):
        reaches(objects, client.put("a", "precious"))
    server.kill()
    shutil.rmtree(server.data_dir)
    server.settings = settings()
    assert server.launch().wait(WAIT_S) == 1
    assert all(each in server.log_tail() for each in ("actcd archive restore", "restore-on-start", "start-anew"))
    server.settings = settings(restore_on_start=True)
    server.start(2 * WAIT_S)
    with Client(server.endpoint) as client:
        assert client.get("a").text == "precious"
    assert not list(server.data_dir.rglob("restoring*"))


def test_a_child_command_ends_with_its_parent(make_server):
    command = [sys.executable, "-m", "actcd.cli.child", "lock", "of a child", "--endpoints", make_server().endpoint]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        try:
            assert child.stdout.readline().startswith(b"of a child/")
            child.stdin.close()
            assert child.wait(WAIT_S) == 1
        finally:
            child.kill()


def test_users_that_cannot_be_archived_raise_the_alert_and_stop_a_restore(make_server, tmp_path, capsys):
    server, objects = make_server(settings={"bcrypt-cost": 4}), Folder(tmp_path / "archive")
    with recording(server, objects) as (writer, log), connect(server.endpoint) as stubs:
        reaches(objects, 1)
        reaches(objects, stubs.kv.Put(rpc.PutRequest(key=b"watched")).header.revision)
        wait_for(lambda: Catalog.of(objects.list()).newest.changes, WAIT_S, "the watch is open")
        stubs.auth.UserAdd(rpc.AuthUserAddRequest(name="root", password="secret"))
        stubs.auth.UserGrantRole(rpc.AuthUserGrantRoleRequest(user="root", role="root"))
        stubs.auth.AuthEnable(rpc.AuthEnableRequest())
        wait_for(lambda: any("the role root" in each.get("error", "") for _, each in log), WAIT_S, "it is logged")
        wait_for(lambda: writer.status().failing_count and writer.status().lag_s > 0, WAIT_S, "the alerts fire")
        with Client(server.endpoint, user="root", password="secret") as client:
            reaches(objects, client.put("secret", "value"))
    assert run("restore", objects.url, f"--data-dir={tmp_path / 'new'}") == 1
    assert "users and roles that the source had" in capsys.readouterr().err
    assert run("restore", objects.url, f"--data-dir={tmp_path / 'new'}", "--accept-old-users") == 0


def test_an_encrypted_archive_is_written_merged_and_continued_without_a_secret(
    make_server, tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr(maintain, "ROUND_S", 0.05)
    monkeypatch.setattr(upkeep, "HOUR_MS", 3_600_000_000)
    monkeypatch.setattr(upkeep, "MINUTE_MS", 500)
    key, server, objects = pyrage.x25519.Identity.generate(), make_server(), Folder(tmp_path / "archive")
    public = str(key.to_public())
    (tmp_path / "key").write_text(str(key))

    def is_merged():
        reaches(objects, client.put("count", client.revision()))
        return any(each.first_revision < each.last_revision for each in Catalog.of(objects.list()).newest.changes)

    with Client(server.endpoint) as client:
        with recording(server, objects, encrypt_to=(public,)):
            wait_for(is_merged, WAIT_S, "segments are merged")
        with recording(server, objects, encrypt_to=(public,)):
            reaches(objects, client.put("a", "secret"))
    assert len(Catalog.of(objects.list()).newest.bases) == 1
    with pytest.raises(UnusableArchive, match="is encrypted"):
        Recording(source_of(server), objects, Options("without keys"), structlog.get_logger()).run()
    assert run("base", objects.url, f"--endpoints={server.endpoint}") == 1
    assert run("base", objects.url, f"--endpoints={server.endpoint}", f"--encrypt-to={public}") == 0
    assert run("list", objects.url) == 0
    assert run("get", objects.url, "a") == 1
    assert "--identity" in capsys.readouterr().err
    identity = f"--identity={tmp_path / 'key'}"
    assert run("verify", objects.url, identity, f"--endpoints={server.endpoint}") == 0
    assert run("restore", objects.url, identity, f"--data-dir={tmp_path / 'new'}") == 0


@pytest.mark.parametrize(("age_days", "bases"), [(0, 1), (400, 2)])
def test_an_archive_of_the_first_release_is_read_and_continued(tmp_path, age_days, bases, monkeypatch):
    """Its file must never be made again. Timeline 2 began with a restore of revision 3.

    The writer's clock is set, because only the age of the last base should cause another.
    """
    objects = Folder(tmp_path / "archive")
    for path, text in json.loads(Path(__file__).with_name("archive_of_the_first_release.json").read_text()).items():
        objects.put(path, b64decode(text))
    now_ms = Catalog.of(objects.list()).newest.bases[-1].time_ms + 60_000 + age_days * 86_400_000
    assert run("history", objects.url, "/color") == 1
    assert [each.text for each in Archive(objects, timeline=2).history("/color")] == ["blue", "green"]
    assert Archive(objects, timeline=1).get("/color").text == "mistake"
    restored = restore(objects.url, (tmp_path / "member", actcd()), "--timeline=2")
    with running(restored) as server, Client(server.endpoint) as client:
        with connect(server.endpoint) as stubs, closing(source_of(server)) as source:
            assert stubs.auth.UserList(rpc.AuthUserListRequest()).users == ["ann"]
            identity = {**json.loads(objects.get("archive.json")), "cluster_id": f"{cluster_and_revision(source)[0]:x}"}
        objects.put("archive.json", json.dumps(identity).encode())
        with recording(server, objects, clocks=lambda: read_clocks()._replace(wall_ms=now_ms)):
            reaches(objects, client.put("/color", "red"), timeline=2)
            wait_for(lambda: len(Catalog.of(objects.list()).newest.bases) >= bases, WAIT_S, "the bases are made")
        assert len(Catalog.of(objects.list()).newest.bases) == bases
        monkeypatch.setattr(takeover, "_HANDOVER_S", 0.0)
        assert run("adopt", objects.url, f"--endpoints={server.endpoint}") == 0
        assert [each.text for each in Archive(objects).history("/color")] == ["blue", "green", "red"]
        assert run("verify", objects.url, f"--endpoints={server.endpoint}") == 0
