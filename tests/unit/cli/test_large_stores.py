"""Commands on a store with more files than the soft limit allows: they work, and show their progress."""

import os
import re
import resource
import sys
from pathlib import Path

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.cli.client import program
from actcd.cli.tools import output, programs
from actcd.storage.bbolt.export import export
from tests.support.archives import Source

pytestmark = pytest.mark.long

FILES_COUNT = 120
SPARE_DESCRIPTORS = 40


def run(line):
    name, *words = line.split()
    return program.run([name, *words], {}) if name == "archive" else programs.run(programs.TOOLS[name], words)


@pytest.fixture
def many_files(tmp_path, monkeypatch):
    """An archive, a snapshot and two data directories of one store. Each revision takes a record file."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("actcd.storage.records.log.SEGMENT_SIZE_BYTES", 1000)
    source = Source(Folder(tmp_path / "archive"))
    for number in range(FILES_COUNT):
        source.write((b"%d" % number, os.urandom(1000)))
    source.save()
    export(source.store.view(), Path("snapshot"), with_hash=True)
    assert run("snapshot restore snapshot --data-dir ours") == 0
    assert run("migrate --to etcd --data-dir ours --output-dir etcds") == 0


@pytest.fixture
def low_limit(many_files):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (len(list(Path("/dev/fd").iterdir())) + SPARE_DESCRIPTORS, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.usefixtures("low_limit")
@pytest.mark.parametrize(
    ("line", "stages"),
    [
        ("snapshot status snapshot", "hashed read"),
        ("snapshot restore snapshot --data-dir new", "hashed imported indexed"),
        ("snapshot save new --data-dir ours", "copied written hashed"),
        ("snapshot save new --data-dir ours --without-log", "copied written hashed"),
        ("archive restore archive --data-dir new", "checked read written indexed"),
        ("migrate --to etcd --data-dir ours", "indexed written checked"),
        ("migrate --to actcd --data-dir etcds", "imported indexed"),
        ("hashkv ours", "indexed hashed"),
        ("hashkv snapshot", "hashed imported indexed"),
        ("defrag --data-dir ours", "cleaned"),
    ],
)
def test_a_command_succeeds_and_shows_a_bar_for_each_stage(line, stages, monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.setattr(output, "QUIET_S", 0.0)
    monkeypatch.setattr(output, "_REDRAW_S", 0.0)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    assert run(line) == 0
    printed = capsys.readouterr()
    shown = re.findall(r"% [^\r]*? ([a-z]+)[,\r]", printed.err)
    assert list(dict.fromkeys(shown)) == stages.split()
    assert "\r" not in printed.out
