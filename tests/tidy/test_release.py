"""All packages have one version, and a checkout or installation knows its commit."""

import re
import tomllib

import pytest
import yaml

from actcd.release import STAMP, VERSION, commit_of
from tests.e2e.upgrades.released import COMMITS
from tests.tidy.sources import ROOT

SHA = "0123abcd" * 5
ON_MAIN = "ref: refs/heads/main\n"


def test_every_place_has_the_same_version():
    for folder in (ROOT, ROOT / "packaging/client"):
        assert tomllib.loads((folder / "pyproject.toml").read_text())["project"]["version"] == VERSION
    chart = yaml.safe_load((ROOT / "deploy/chart/Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == VERSION
    assert (ROOT / "CHANGELOG.md").read_text().partition("\n## ")[2].startswith(VERSION)


def test_the_tests_of_upgrades_know_each_earlier_release():
    versions = re.findall(r"^## (\d+\.\d+\.\d+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert versions == [VERSION, *reversed(COMMITS)]


def test_the_changelog_has_the_date_and_the_commit_of_each_earlier_release():
    """A rollback installs that commit, because releases have neither tags nor packages."""
    text = (ROOT / "CHANGELOG.md").read_text()
    assert dict(re.findall(r"^## (\S+) - [\d-]{10}\n\nCommit `(\w+)`", text, re.MULTILINE)) == COMMITS


@pytest.mark.parametrize(
    ("files", "commit"),
    [
        ({STAMP: SHA[:8], ".git/HEAD": "f" * 40}, SHA[:8]),
        ({".git/HEAD": SHA}, SHA[:8]),
        ({".git/HEAD": ON_MAIN, ".git/refs/heads/main": SHA}, SHA[:8]),
        ({".git/HEAD": ON_MAIN, ".git/packed-refs": f"# sorted\n{SHA} refs/heads/main\n"}, SHA[:8]),
        ({".git": "gitdir: g/w", "g/w/HEAD": ON_MAIN, "g/w/commondir": "..", "g/refs/heads/main": SHA}, SHA[:8]),
        ({".git/HEAD": ON_MAIN}, "unknown"),
        ({}, "unknown"),
    ],
)
def test_the_commit_is_found_without_git(tmp_path, files, commit):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert commit_of(tmp_path) == commit
