"""docs/archive.md: its commands and its program, run in their order."""

from __future__ import annotations

import re
import shlex
import subprocess
from datetime import UTC, datetime

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.cli.client import program
from actcd.services.http.metric_families import FAMILIES
from tests.e2e.harness import LONG_TIMEOUTS, ROOT, actcd, wait_for
from tests.e2e.installation.code_blocks import blocks

pytestmark = pytest.mark.e2e


def test_the_page(make_server, tmp_path, monkeypatch, capsys):
    """A deleted key is restored in each of the ways that the page describes."""
    server, folder = make_server(), tmp_path / "archive"
    monkeypatch.chdir(tmp_path)
    moment = ""

    def here(text):
        """Replace the places and the time of the page by those of this test."""
        text = text.replace("127.0.0.1:2379", server.endpoint).replace("/backup/etcd", str(folder))
        return text.replace("10 minutes ago", moment)

    def run(command):
        words = shlex.split(here(command), comments=True)
        assert words.pop(0) == "actcd"
        assert program.run(words, {"ETCDCTL_ENDPOINTS": server.endpoint, **LONG_TIMEOUTS}) == 0, command
        return capsys.readouterr().out

    shell = [line for block in blocks("archive.md", "sh") for line in block.splitlines()]
    session = re.findall(r"^\$ (.*)$", "".join(blocks("archive.md", "console")), re.MULTILINE)
    recorder = subprocess.Popen([*actcd().command, *shlex.split(here(shell[0]))[1:], "--every=50ms"], cwd=ROOT)
    try:
        with Client(server.endpoint) as client:
            client.put("/config/color", "blue")
            kept = client.put("/config/size", "3")
            wait_for(lambda: Catalog.of(Folder(folder).list()).latest() >= kept, 20.0, "the keys are in the archive")
            now = datetime.now(UTC)
            moment = now.isoformat()
            wait_for(lambda: (datetime.now(UTC) - now).total_seconds() > 0.001, 20.0, "the next millisecond begins")
            client.delete("/config/color")
            last = client.put("/config/last", "x")
            wait_for(lambda: Catalog.of(Folder(folder).list()).latest() >= last, 20.0, "the deletion, too")
            recorder.terminate()  # otherwise the output depends on whether the restored key is archived yet
            assert recorder.wait(20.0) == 0
            printed = {command: run(command) for command in session}
            assert client.get("/config/color").text == "blue"
    finally:
        recorder.terminate()
        recorder.wait(20.0)
    restored, undeleted, written, past, shown, difference = list(printed.values())[1:]
    assert f"revision {kept}" in restored
    assert "+ /config/color\n" in undeleted
    assert "wrote 1 keys" in written
    assert "DELETE" in past
    assert shown == "/config/color\nblue\n"
    assert '- /config/color "blue"' in difference
    exec(here(blocks("archive.md", "python")[0]), {})
    assert "deleted" in capsys.readouterr().out
    for command in shell[1:]:
        run(command)


def test_the_alerts_use_metrics_that_exist():
    names = set(re.findall(r"actcd_archive_\w+", (ROOT / "deploy/chart/alerts/archive.yaml").read_text()))
    assert len(names) == 6
    assert names <= FAMILIES.keys()
