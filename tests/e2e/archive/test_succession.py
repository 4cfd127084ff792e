"""The day after a restore: which cluster continues an archive, and which timeline is the default."""

import shutil

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines.lineage import ChoiceNeeded
from actcd.archive.writing import takeover
from actcd.archive.writing.jobs import maintain
from actcd.cli.client import program
from tests.e2e.archive.commands import copy_of, reaches, run
from tests.e2e.archive.recordings import WAIT_S, recording
from tests.e2e.harness import LONG_TIMEOUTS, actcd, running, wait_for

pytestmark = pytest.mark.e2e


@pytest.fixture
def objects(tmp_path, monkeypatch):
    monkeypatch.setattr(maintain, "ROUND_S", 0.2)
    monkeypatch.setattr(takeover, "_HANDOVER_S", 0.0)
    return Folder(tmp_path / "archive")


def record(server, objects, keys, timeline):
    with Client(server.endpoint) as client, recording(server, objects):
        reaches(objects, 1, timeline)
        reaches(objects, [client.put(key, "x") for key in keys][-1], timeline)


def empty(server):
    server.kill()
    shutil.rmtree(server.data_dir)
    server.start()


def test_the_base_of_a_store_that_is_compacted_at_its_last_revision_is_intact(make_server, objects):
    server = make_server(actcd())
    with Client(server.endpoint) as client:
        revision = [client.put("color", number) for number in range(5)][-1]
    assert (
        program.run(["compaction", str(revision), "--physical", f"--endpoints={server.endpoint}"], LONG_TIMEOUTS) == 0
    )
    with recording(server, objects):
        reaches(objects, revision)
    assert run("verify", objects.url, f"--endpoints={server.endpoint}") == 0


@pytest.mark.extended
@pytest.mark.parametrize("flags", [(), ("--bump-revision=1000", "--mark-compacted")])
def test_a_restore_that_skips_an_empty_start_is_the_default(flags, make_server, objects, tmp_path, capsys):
    server = make_server(actcd())
    record(server, objects, "abc", 1)
    repaired = copy_of(server, objects.url, tmp_path / "repaired", *flags)
    record(server, objects, "d", 1)
    empty(server)
    record(server, objects, "z", 2)
    with running(repaired):
        with Client(repaired.endpoint) as client:
            client.put("e", "x")
        record(repaired, objects, "f", 3)
    assert [each.key for each in Archive(objects).range()] == list("abcef")
    assert run("verify", objects.url) == run("history", objects.url, "d") == 0
    assert "use --timeline 1 or --timeline 2" in capsys.readouterr().err


@pytest.mark.extended
def test_an_empty_start_raises_an_alert_until_it_is_adopted(make_server, objects):
    server = make_server(actcd())
    record(server, objects, "abc", 1)
    empty(server)
    with recording(server, objects) as (writer, _):
        wait_for(lambda: writer.status().needs_choice, WAIT_S, "the alert fires")
        with pytest.raises(ChoiceNeeded):
            Archive(objects).point()
        assert run("adopt", objects.url, f"--endpoints={server.endpoint}") == 0
        wait_for(lambda: not writer.status().needs_choice, WAIT_S, "the alert ends")
    assert Archive(objects).point().timeline == 2


@pytest.mark.extended
def test_another_cluster_adopts_an_archive_only_after_the_first_has_stopped(make_server, objects, capsys):
    first, second = make_server(actcd()), make_server(actcd())
    with recording(first, objects), Client(first.endpoint) as client:
        reaches(objects, client.put("a", "x"))
        assert run("adopt", objects.url, f"--endpoints={second.endpoint}") == 1
        assert "stop it first" in capsys.readouterr().err
    assert run("adopt", objects.url, f"--endpoints={second.endpoint}") == 0
    record(second, objects, "b", 2)
    assert [each.key for each in Archive(objects).range()] == ["b"]
    assert Archive(objects, timeline=1).get("a")
    assert run("base", objects.url, f"--endpoints={first.endpoint}") == 1
