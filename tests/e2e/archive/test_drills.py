"""Scenarios with real members and writers that take too long for `make test-all`. Run by `make test-archive`."""

import shutil
import subprocess
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from random import Random

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines.lineage import ChoiceNeeded
from actcd.archive.timelines.retention import Policy
from actcd.archive.timelines.writer_lock import read_claim
from actcd.archive.writing.jobs import maintain
from tests.e2e import releases
from tests.e2e.archive.commands import copy_of, run
from tests.e2e.archive.recordings import MemoryBucket, recording
from tests.e2e.harness import ACTCD, ROOT, Server, actcd, running, wait_for

pytestmark = [pytest.mark.e2e, pytest.mark.archive, pytest.mark.long]

WAIT_S = 90.0


def settings(objects, **options):
    return {
        "extensions": [{"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": objects.url, **options}}]
    }


def reaches(objects, revision, timeline=1):
    def holds():
        return any(
            each.number == timeline and each.latest() >= revision for each in Catalog.of(objects.list()).timelines
        )

    wait_for(holds, WAIT_S, f"revision {revision} is in timeline {timeline}")


def metric(server, name):
    lines = server.page("/metrics")[1].decode().splitlines()
    return next((float(each.split()[-1]) for each in lines if each.startswith(f"actcd_archive_{name}{{")), None)


def lose_disk(server, objects, **options):
    server.kill()
    shutil.rmtree(server.data_dir)
    server.settings = settings(objects, **options)


def test_a_member_loses_its_disk_three_times(make_server, tmp_path):
    """A member without data restores its archive, or starts empty on request. It then chooses no timeline by itself."""
    objects = Folder(tmp_path / "archive")
    server = make_server(settings=settings(objects, restore_on_start=True, start_anew=True))
    with Client(server.endpoint) as client:
        reaches(objects, client.put("a", "precious"))
    lose_disk(server, objects, restore_on_start=True, restore_bump_revision=1000)
    server.start(WAIT_S)
    with Client(server.endpoint) as client:
        assert client.put("b", "later") == 1003
    reaches(objects, 1003, timeline=2)
    assert [each.key for each in Archive(objects).range()] == ["a", "b"]
    lose_disk(server, objects, start_anew=True)
    server.start()
    with Client(server.endpoint) as client:
        reaches(objects, client.put("c", "new"), timeline=3)
    with pytest.raises(ChoiceNeeded):
        Archive(objects).point()
    lose_disk(server, objects, restore_on_start=True)
    assert server.launch().wait(WAIT_S) == 1
    assert "timeline 3 is not known to have begun with a restore" in server.log_tail()
    assert f"--data-dir={server.data_dir} " in server.log_tail()


def test_a_store_of_one_key_restores_itself_again_and_again(make_server, tmp_path):
    """Its log is longer than its history, so only its member knows of the restore."""
    objects = Folder(tmp_path / "archive")
    server = make_server(settings=settings(objects))
    for timeline in (1, 2, 3):
        # Entries before the writer's start can make a second restore look like an old disk
        # (docs/reference/archive.md).
        reaches(objects, timeline, timeline)
        with Client(server.endpoint) as client:
            assert client.put("a", "x") == timeline + 1
            for _ in range(100):
                client.grant_lease(60)
        reaches(objects, timeline + 1, timeline)
        wait_for(lambda at=timeline: read_claim(objects, at).progress.position.log_index > 100, WAIT_S, "a long log")
        lose_disk(server, objects, restore_on_start=True, restore_bump_revision=0)
        server.start(WAIT_S)


def test_a_drill_with_the_configuration_of_production_is_never_the_default(make_server, tmp_path):
    """Also after production has ended, when its timeline would be the default of the real restore."""
    objects = Folder(tmp_path / "archive")
    production = make_server(settings=settings(objects))
    with Client(production.endpoint) as client:
        reaches(objects, client.put("owner", "production"))
        copy = copy_of(production, objects.url, tmp_path / "copy")
        copy.settings = {**copy.settings, **settings(objects)}
        with running(copy), Client(copy.endpoint) as other:
            other.put("owner", "drill")
            reaches(objects, 1, timeline=2)
            reaches(objects, client.put("order", "paid"))
            wait_for(lambda: metric(production, "needs_choice"), 2 * WAIT_S, "the alert fires")
            production.stop()
    with pytest.raises(ChoiceNeeded, match="two stores"):
        Archive(objects).point()
    production.start()
    assert run("adopt", objects.url, f"--endpoints={production.endpoint}") == 0
    assert [each.text for each in Archive(objects).range()] == ["paid", "production"]


def test_the_members_of_a_cluster_take_turns_in_one_timeline(tmp_path):
    """The last one starts when the archive has data already. Then each writer's member is killed."""
    objects = Folder(tmp_path / "archive")
    members = [Server(actcd(), tmp_path / name, name=name) for name in "abc"]
    cluster = ",".join(each.config()["initial-cluster"] for each in members)
    with ExitStack() as stack:
        for each in members:
            each.settings = {**settings(objects), "initial-cluster": cluster}
            stack.callback(each.close)
        for each in members[:2]:
            each.launch()
        client = stack.enter_context(Client([each.endpoint for each in members], timeout=WAIT_S))
        reaches(objects, client.put("a", "first"))
        members[2].start(WAIT_S)
        for number in range(3):
            wait_for(lambda: all(metric(each, "timeline") == 1 for each in members), WAIT_S, "all know the timeline")
            writer = next(each for each in members if read_claim(objects, 1).name.startswith(f"{each.name}-"))
            writer.kill()
            other = next(each for each in members if each is not writer)
            wait_for(other.is_ready, WAIT_S, "there is a leader")
            with Client(other.endpoint, timeout=WAIT_S) as direct:
                reaches(objects, direct.put("a", number))
            writer.start(WAIT_S)
        wait_for(lambda: all(metric(each, "failing_jobs") == 0 for each in members), WAIT_S, "no job fails")
        assert run("verify", objects.url, f"--endpoints={members[0].endpoint}") == 0
    assert len(Catalog.of(objects.list()).timelines) == 1


@pytest.mark.skipif(not Path("/proc/self/status").exists(), reason="memory is read from /proc")
@pytest.mark.parametrize("maker", [actcd, pytest.param(releases.etcd, marks=pytest.mark.reference)])
def test_catching_up_needs_little_memory(maker, make_server, tmp_path):
    objects, server, chance = Folder(tmp_path / "archive"), make_server(maker()), Random(1)
    with Client(server.endpoint, timeout=WAIT_S) as client:
        with recording(server, objects):
            reaches(objects, client.put("a", 1))
        revision = max(client.put("blob", chance.randbytes(1_000_000)) for _ in range(300))
    with subprocess.Popen(
        [*ACTCD, "archive", "run", objects.url, f"--endpoints={server.endpoint}"], cwd=ROOT
    ) as writer:
        try:
            reaches(objects, revision)
            peak_kb = int(Path(f"/proc/{writer.pid}/status").read_text().partition("VmHWM:")[2].split()[0])
        finally:
            writer.terminate()
    print(f"{peak_kb // 1000} MB")
    assert peak_kb < 300_000


def test_steady_writes_cost_no_uploads_of_the_lock(make_server):
    class Counting(MemoryBucket):
        uploads = Counter()  # noqa: RUF012

        def _upload(self, path, data, mode):
            self.uploads[path.split("/")[-1] if path.endswith(".json") else "segment"] += 1
            super()._upload(path, data, mode)

    objects, server = Counting(), make_server()
    with Client(server.endpoint) as client, recording(server, objects):
        while objects.uploads["segment"] < 300:
            client.put("a", 1)
        assert objects.uploads["writer.json"] <= 3


def test_a_writer_prunes_on_request(make_server, monkeypatch):
    monkeypatch.setattr(maintain, "ROUND_S", 0.02)
    objects, server = MemoryBucket(), make_server()

    def is_pruned():
        client.put("a", "value")
        bases = objects.catalog.newest.bases
        return bases and first not in bases

    with Client(server.endpoint) as client:
        with recording(server, objects):
            reaches(objects, 1)
        (first,) = objects.catalog.newest.bases
        with recording(server, objects, base_every_s=0.1, prune=Policy(*[1 / 86_400] * 4)):
            wait_for(is_pruned, WAIT_S, "the first base is removed")
    assert Archive(objects).get("a").text == "value"
