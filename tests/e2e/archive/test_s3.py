"""Archives in an S3 bucket: no write is lost that was acknowledged more than a second before all disks fail."""

import asyncio
import os
import random
import shutil
import signal
import subprocess
import threading
import time
import urllib.request
from contextlib import ExitStack, suppress

import pytest

from actcd import AsyncClient, Client
from actcd.archive.buckets.objects import open_objects
from actcd.archive.errors import ObjectsError
from actcd.client import EtcdError
from actcd.proto import rpc_pb2 as rpc
from tests.e2e import releases
from tests.e2e.archive.restores import restore
from tests.e2e.client import connect
from tests.e2e.harness import ACTCD, ROOT, Server, actcd, reserve_port, running, wait_for
from tests.e2e.s3 import S3Server, needs_s3
from tests.support.listings import assert_lists_in_pages

pytestmark = [pytest.mark.e2e, pytest.mark.archive, pytest.mark.long, needs_s3]

URL = "s3://backups/etcd"
LOSS_S = 1.0
"""Changes reach the archive within this time."""
WAIT_S = 60.0


@pytest.fixture
def bucket(tmp_path):
    server = S3Server(tmp_path / "s3")
    try:
        server.start()
        yield server
    finally:
        server.close()


class Writes:
    """A thousand writes a second, each of another key. Those that fail are not repeated."""

    def __init__(self, endpoint):
        self.acknowledged = []
        """Numbers of the keys, and when the response came."""
        self._attempt_count = 0
        self._endpoint = endpoint
        self._stopping = False
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()))

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stopping = True
        self._thread.join()

    def wait_for_successes(self, count):
        goal = len(self.acknowledged) + count
        wait_for(lambda: len(self.acknowledged) >= goal, WAIT_S, f"{count} more writes have succeeded")

    def wait_for_attempts(self, count):
        goal = self._attempt_count + count
        wait_for(lambda: self._attempt_count >= goal, WAIT_S, f"{count} more writes have succeeded or failed")

    async def _run(self):
        async with AsyncClient(self._endpoint, timeout=1, connect_timeout=1) as client:
            await asyncio.gather(*(self._write(client, first) for first in range(20)))

    async def _write(self, client, number):
        while not self._stopping:
            due_s = time.monotonic() + 0.02
            with suppress(EtcdError):
                await client.put(f"w/{number}", number)
                self.acknowledged.append((number, time.monotonic()))
            number += 20
            self._attempt_count += 1
            await asyncio.sleep(max(due_s - time.monotonic(), 0))


def lag_s(port):
    """Return by how much the archive is behind; infinity if it is not written."""
    with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=5) as page:
        found = {line.partition("{")[0]: line.rpartition(" ")[2] for line in page.read().decode().splitlines()}
        if float(found.get("actcd_archive_writer", 0)):
            return float(found["actcd_archive_lag_seconds"])
    return float("inf")


class InMember:
    """actcd, which records itself."""

    def __init__(self, folder, environment):
        options = {"to": URL, "work-dir": str(folder)}
        settings = {"extensions": [{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}]}
        self.server = Server(actcd(), folder / "member", settings, environment=environment)
        self.server.start()

    @property
    def metrics_port(self):
        return self.server.client_port

    def kill_recorder(self):
        """Kill the process that writes the archive."""
        for process in children_of(self.server.pid):
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)

    def restart_recorder(self):
        """Do nothing: the extension does it."""

    def close(self):
        """End the recording."""
        self.kill_recorder()


class Beside:
    """etcd 3.7 with `actcd archive run`."""

    def __init__(self, folder, environment):
        self.server = Server(releases.etcd(), folder / "member")
        self.server.start()
        self._folder = folder
        self._environment = environment
        self._reservation = reserve_port()
        self.restart_recorder()

    @property
    def metrics_port(self):
        return self._reservation.getsockname()[1]

    def kill_recorder(self):
        self._process.kill()
        self._process.wait()

    def restart_recorder(self):
        command = (*ACTCD, "archive", "run", "--endpoints", self.server.endpoint, "--to", URL)
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(
                (*command, "--metrics", f"127.0.0.1:{self.metrics_port}"),
                cwd=ROOT,
                env={**os.environ, **self._environment},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def close(self):
        self.kill_recorder()
        self._reservation.close()


def children_of(pid):
    """Return the process ids of a process' children."""
    found = subprocess.run(["ps", "-o", "pid=", "--ppid", str(pid)], capture_output=True, text=True, check=False)
    return [int(each) for each in found.stdout.split()]


@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", [InMember, pytest.param(Beside, marks=pytest.mark.reference)])
def test_no_write_is_lost_when_all_disks_fail(kind, bucket, tmp_path, monkeypatch):
    """Except for those of the last second; also if the member, the recorder and the bucket were killed before."""
    chance = random.Random(7)
    with ExitStack() as stack:
        recorded = kind(tmp_path, bucket.environment)
        stack.callback(recorded.server.close)
        stack.callback(recorded.close)
        with Writes(recorded.server.endpoint) as writes:
            hashes = []
            for kill, restart in (
                (recorded.server.kill, recorded.server.start),
                (bucket.kill, bucket.start),
                (recorded.kill_recorder, recorded.restart_recorder),
                (recorded.server.kill, recorded.server.start),
            ):
                writes.wait_for_successes(chance.randint(750, 1500))
                kill()
                if kill == recorded.server.kill:
                    writes.wait_for_attempts(chance.randint(20, 40))
                else:
                    writes.wait_for_successes(chance.randint(200, 2000))
                restart()
                hashes += hashes_of(recorded.server, chance, 5)
            wait_for(lambda: lag_s(recorded.metrics_port) < LOSS_S, WAIT_S, "the archive has caught up")
            writes.wait_for_successes(2000)  # more than may be lost
            end_s = time.monotonic()
            recorded.kill_recorder()
            recorded.server.kill()
        shutil.rmtree(recorded.server.data_dir)
        for name, value in bucket.environment.items():
            monkeypatch.setenv(name, value)
        with running(restore(URL, (tmp_path / "again", recorded.server.program))) as server:
            with Client(server.endpoint) as client:
                found = {item.key for item in client.range(prefix="w/", keys_only=True)}
            expected = {f"w/{number}" for number, at_s in writes.acknowledged if at_s < end_s - LOSS_S}
            lost_s = max(
                (end_s - at_s for number, at_s in writes.acknowledged if f"w/{number}" not in found), default=0
            )
            print(f"{len(writes.acknowledged)} writes; those of the last {lost_s:.2f} s are lost")
            assert expected - found == set()
            assert len(expected) > 3000
            with connect(server.endpoint) as stubs:
                for revision, hash_ in hashes:
                    assert stubs.maintenance.HashKV(rpc.HashKVRequest(revision=revision)).hash == hash_


def hashes_of(server, chance, count):
    """Return HashKV of *server* at random revisions."""
    with connect(server.endpoint) as stubs:
        last = stubs.kv.Range(rpc.RangeRequest(key=b"w")).header.revision
        revisions = [chance.randint(2, last) for _ in range(count)]
        return [(each, stubs.maintenance.HashKV(rpc.HashKVRequest(revision=each)).hash) for each in revisions]


def test_a_refused_request_names_the_remedy(bucket):
    """The bucket is missing, or the credentials are wrong."""
    options = {name.lower(): value for name, value in bucket.environment.items()}
    with pytest.raises(ObjectsError, match=r"^s3://missing/x cannot be used: its bucket does not exist\. Create it"):
        open_objects("s3://missing/x", options=options).get("archive.json")
    wrong = open_objects("s3://others/x", options={**options, "aws_secret_access_key": "wrong"})
    for request in (wrong.list, lambda: wrong.get("a"), lambda: wrong.put("a", b"")):
        with pytest.raises(ObjectsError, match=r"^s3://others/x refuses access: check the credentials: Sig"):
            request()
    bucket.kill()
    with pytest.raises(
        ObjectsError, match=r"^s3://others/x cannot be reached: http://127.0.0.1:\d+: Connection refused$"
    ):
        open_objects("s3://others/x", options=options).get("archive.json")


def test_objects_are_listed_in_pages(bucket):
    assert_lists_in_pages(open_objects(URL, options=bucket.options))
