"""ArchiveActor in a member, and the archived history on its console."""

import json
from base64 import b64decode

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.base import auth_version_of
from actcd.archive.format.catalog import Catalog
from actcd.archive.timelines.identity import ensure_archive
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.archive.history import WAIT_S, history
from tests.e2e.client import connect
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


def settings(objects, every_s=0.05):
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": objects.url, "every-s": every_s}}
    return {"extensions": [archive, {"actor": "actcd.extensions.console.actor:ConsoleActor"}], "bcrypt-cost": 4}


def test_the_console_shows_archived_keys_to_users_who_can_read_them(make_server, tmp_path):
    """Enabling authentication is archived, too, although it raises no revision."""
    objects = Folder(tmp_path / "archive")
    server = make_server(settings=settings(objects))

    def archived_auth():
        entry = Catalog.of(objects.list()).newest.auth_at(3)
        return auth_version_of(objects.segment(entry.path).bucket("auth"))

    with Client(server.endpoint) as client, connect(server.endpoint) as stubs:
        for name in ("root", "ann"):
            stubs.auth.UserAdd(rpc.AuthUserAddRequest(name=name, password="secret"))
        stubs.auth.UserGrantRole(rpc.AuthUserGrantRoleRequest(user="root", role="root"))
        client.put("a", "gone")
        client.delete("a")
        wait_for(lambda: Catalog.of(objects.list()).latest() == 3, WAIT_S, "the deletion is archived")
        client.compact(3)
        revision = stubs.auth.AuthStatus(rpc.AuthStatusRequest()).authRevision
        wait_for(lambda: archived_auth() == (revision, False), WAIT_S, "the users are archived")
        stubs.auth.AuthEnable(rpc.AuthEnableRequest())
        wait_for(lambda: archived_auth().is_enabled, WAIT_S, "authentication is on in the archive")
        root, ann = (
            stubs.auth.Authenticate(rpc.AuthenticateRequest(name=name, password="secret")).token
            for name in ("root", "ann")
        )
    wait_for(lambda: history(server, root, b"a")[0] == 200, WAIT_S, "the console knows the archive")
    changes = json.loads(history(server, root, b"a")[1])["changes"]
    assert [(each["type"], b64decode(each["value"])) for each in changes] == [("DELETE", b""), ("PUT", b"gone")]
    assert history(server, ann, b"a")[0] == 403


def test_the_log_says_that_the_archive_is_that_of_another_cluster(make_server, tmp_path):
    objects = Folder(tmp_path / "archive")
    ensure_archive(objects, 7, "2024")
    server = make_server(settings=settings(objects))
    wait_for(lambda: "is the archive of cluster 7" in server.log_path.read_text(), WAIT_S, "the reason is logged")
    assert [path for path, _ in objects.list()] == ["archive.json"]


def test_a_member_that_is_stopped_archives_its_last_batch(make_server, tmp_path):
    objects = Folder(tmp_path / "archive")
    server = make_server(settings=settings(objects, every_s=1))
    wait_for(lambda: Catalog.of(objects.list()).latest() == 1, WAIT_S, "the archive begins")
    with Client(server.endpoint) as client:
        revision = max(client.put("a", number) for number in range(5))
    server.stop()
    wait_for(lambda: Catalog.of(objects.list()).latest() == revision, WAIT_S, "all changes are archived")
