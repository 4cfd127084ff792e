"""Archives in a container of Azurite, the emulator of Azure Storage, which `make test-archive` installs."""

import hmac
import os
import random
import subprocess
from base64 import b64encode
from contextlib import closing, suppress
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from actcd import Client
from actcd.archive.buckets.objects import open_objects
from actcd.archive.errors import ColdObject, ObjectExists, ObjectsError
from actcd.archive.format.catalog import Catalog
from actcd.archive.timelines.identity import read_identity
from actcd.archive.writing.jobs import maintain
from tests.e2e.archive.commands import reaches
from tests.e2e.archive.recordings import assert_equal, recording
from tests.e2e.harness import ROOT, reserve_port, wait_for
from tests.support.listings import assert_lists_in_pages

PROGRAM = ROOT / "build" / "azurite" / "node_modules" / ".bin" / "azurite-blob"
ACCOUNT, SECRET = "tester", b"tester-secret"
WAIT_S = 60.0

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.archive,
    pytest.mark.long,
    pytest.mark.skipif(not PROGRAM.exists(), reason="there is no Azurite: make test-archive"),
]


def send(port, path, query, more=None):
    """Return the status of a PUT for which obstore has no request; 0 without a connection."""
    headers = {**(more or {}), "x-ms-version": "2023-11-03"}
    lines = "".join(f"{name}:{value}\n" for name, value in sorted(headers.items()))
    signed = "PUT" + "\n" * 12 + f"{lines}/{ACCOUNT}/{ACCOUNT}/{path}\n{query.replace('=', ':')}"
    signature = b64encode(hmac.digest(SECRET, signed.encode(), "sha256")).decode()
    headers["authorization"] = f"SharedKey {ACCOUNT}:{signature}"
    with suppress(OSError), closing(HTTPConnection("127.0.0.1", port, timeout=WAIT_S)) as connection:
        connection.request("PUT", f"/{ACCOUNT}/{path}?{query}", headers=headers)
        return connection.getresponse().status
    return 0


def move_to_archive_tier(options, paths):
    port = urlsplit(options["endpoint"]).port
    for path in paths:
        assert send(port, f"backups/etcd/{path}", "comp=tier", {"x-ms-access-tier": "Archive"}) == 200


@pytest.fixture
def options(tmp_path):
    """Start Azurite with the container `backups`, and give obstore's settings for it."""
    key = b64encode(SECRET).decode()
    with reserve_port() as reserved:
        port = reserved.getsockname()[1]
        command = [PROGRAM, "--blobHost", "127.0.0.1", "--blobPort", str(port), "--disableTelemetry", "--silent"]
        environment = {**os.environ, "AZURITE_ACCOUNTS": f"{ACCOUNT}:{key}"}
        with subprocess.Popen([*command, "--inMemoryPersistence"], cwd=tmp_path, env=environment) as process:
            try:
                wait_for(lambda: send(port, "backups", "restype=container") == 201, WAIT_S, "Azurite has a container")
                yield {"endpoint": f"http://127.0.0.1:{port}/{ACCOUNT}", "account_name": ACCOUNT, "account_key": key}
            finally:
                process.kill()


def test_a_container_holds_the_state_of_the_source(options, make_server):
    """The base is large enough to be uploaded in parts."""
    objects, server, chance = open_objects("az://backups/etcd", options=options), make_server(), random.Random(1)
    with Client(server.endpoint) as client:
        for number in range(7):
            client.put(f"large/{number}", chance.randbytes(1 << 20))
        with recording(server, objects):
            for number in range(2):
                client.put("a", number)
                wait_for(lambda: Catalog.of(objects.list()).latest() == client.revision(), WAIT_S, "it is archived")
    assert_equal(server, objects)
    assert "writer.json" not in dict(objects.list())
    objects.delete(["missing"])
    with pytest.raises(ObjectExists):
        objects.put_new("archive.json", b"{}")


def test_writers_go_on_when_the_small_objects_are_in_the_archive_tier(options, make_server, monkeypatch):
    """The first time, a writer is running. The second time, none is, and the lock and the copies are moved, too."""
    monkeypatch.setattr(maintain, "ROUND_S", 0.2)
    objects, server = open_objects("az://backups/etcd", options=options), make_server()
    descriptors = ["archive.json", "0001/timeline.json", "0001/members.json"]

    def has(*paths):
        wait_for(lambda: set(paths) <= dict(objects.list()).keys(), WAIT_S, f"{paths} exist")

    with Client(server.endpoint) as client:
        with recording(server, objects):
            reaches(objects, client.put("a", 1))
            has(*descriptors)
            owner_id = read_identity(objects).owner_id
            move_to_archive_tier(options, descriptors)
            with pytest.raises(ColdObject):
                objects.put("archive.json", b"{}")
            has(*(f"{path}.copies/000001" for path in descriptors))
            reaches(objects, client.put("a", 2))
        move_to_archive_tier(options, [path for path, _ in objects.list() if ".json" in path])
        with recording(server, objects) as (writer, _):
            reaches(objects, client.put("a", 3))
            has("archive.json.copies/000002", "0001/members.json.copies/000002")
            assert writer.status().failure_count == 0
    assert read_identity(objects).owner_id == owner_id
    assert_equal(server, objects)


def test_a_refused_request_names_the_remedy(options):
    with pytest.raises(ObjectsError, match="its bucket does not exist"):
        open_objects("az://missing/x", options=options).get("archive.json")
    wrong = open_objects("az://backups/x", options={**options, "account_key": b64encode(b"wrong").decode()})
    for request in (wrong.list, lambda: wrong.get("a"), lambda: wrong.put("a", b"")):
        with pytest.raises(ObjectsError, match=r"^az://backups/x refuses access: check the credentials: .*$"):
            request()


def test_objects_are_listed_in_pages(options):
    assert_lists_in_pages(open_objects("az://backups/etcd", options=options))
