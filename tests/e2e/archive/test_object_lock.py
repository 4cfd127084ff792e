"""docs/archive-buckets.md: the rules of a bucket with Object Lock, and the way back from delete markers."""

import json
import os
import re
import shlex
import shutil
import subprocess
from contextlib import closing, suppress
from datetime import UTC, datetime

import botocore.session
import pytest

from actcd.archive import Archive, ArchiveError
from tests.e2e.forked import run_command
from tests.e2e.harness import ROOT, wait_for
from tests.e2e.installation.code_blocks import blocks
from tests.e2e.s3 import S3Server, needs_s3
from tests.e2e.seats import PATIENCE_S, Seats

RCLONE = shutil.which("rclone", path=os.pathsep.join((str(ROOT / "build/rclone/bin"), os.environ["PATH"])))
BUCKET, URL, PAGE = "locked", "s3://locked/etcd", "archive-buckets.md"

pytestmark = [
    *(pytest.mark.e2e, pytest.mark.archive, pytest.mark.long, needs_s3),
    pytest.mark.skipif(RCLONE is None, reason="there is no rclone: make test-archive"),
]


@pytest.fixture
def s3(tmp_path, monkeypatch):
    """A client of a server with a locked bucket. The environment has the keys for it."""
    with closing(S3Server(tmp_path / "s3")) as server:
        server.start()
        endpoint = server.environment["AWS_ENDPOINT"]
        for name in [each for each in os.environ if each.startswith(("AWS_", "RCLONE_"))]:
            monkeypatch.delenv(name)
        more = {"RCLONE_S3_ENDPOINT": endpoint, "AWS_EC2_METADATA_DISABLED": "true"}
        for name, value in (server.environment | more).items():
            monkeypatch.setenv(name, value)
        with closing(botocore.session.Session().create_client("s3", "us-east-1", endpoint_url=endpoint)) as client:
            client.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
            lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 30}}}
            client.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=lock)
            yield client


def is_archived(key):
    with suppress(ArchiveError):
        return Archive(URL).get(key)
    return False


def next_second():
    """Wait for the next second and return it: S3's times have no fractions."""
    began = datetime.now(UTC).replace(microsecond=0)
    wait_for(lambda: datetime.now(UTC).replace(microsecond=0) > began, PATIENCE_S, "the next second begins")
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def test_an_archive_behind_delete_markers_and_new_versions_is_restored_as_the_page_says(s3, tmp_path):
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration=json.loads(blocks(PAGE, "json")[0]))
    options = {"to": URL, "restore-on-start": True, "start-anew": True}
    settings = {"extensions": [{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}]}
    with closing(Seats(tmp_path, settings)) as seats:
        seat = seats["a"]
        seats.found("a")
        with seats.client() as client:
            client.put("/orders/tea", "paid")
        wait_for(lambda: is_archived("/orders/tea"), PATIENCE_S, "the key is archived")
        seat.stop()
        shutil.rmtree(seat.data_dir)
        moment = next_second()
        next_second()
        for each in s3.list_objects_v2(Bucket=BUCKET)["Contents"]:
            s3.delete_object(Bucket=BUCKET, Key=each["Key"])
        with pytest.raises(ArchiveError, match="contains no archive"):
            Archive(URL)

        del options["start-anew"]
        seats.write_list("a")
        seat.launch()
        seat.wait_for_log("restore-on-start finds no archive")
        options["start-anew"] = True
        seats.write_list("a")
        seats.complete()
        with seats.client() as client:
            client.put("/empty", "start")
        wait_for(lambda: is_archived("/empty"), PATIENCE_S, "an empty cluster has written over the archive")

        _find_the_time, *steps = blocks(PAGE, "sh", "Get a deleted archive back")
        script = "".join(steps)
        script = re.sub(r"2026\S+", moment, script).replace("backups", BUCKET)
        copy, verify, restore = map(shlex.split, script.replace("rescued", str(tmp_path / "rescued")).splitlines())
        subprocess.run([RCLONE, *copy[1:]], check=True, timeout=PATIENCE_S)
        restore += ["--yes", f"--config-file={seat.file}"]
        refused = run_command(restore[1:], dict(os.environ), PATIENCE_S)
        (from_cluster,) = re.findall(r"--from-cluster=\w+", refused.stderr)
        for command in (verify, [*restore, from_cluster]):
            done = run_command(command[1:], dict(os.environ), PATIENCE_S)
            assert done.returncode == 0, done
        assert seats.values("a") == {"/orders/tea": b"paid"}
