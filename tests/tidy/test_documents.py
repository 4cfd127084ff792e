"""Documents name only files and texts that exist, and keep to their lengths. test_links.py checks their links."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from tests.tidy.named_tests import NAMED, names_in
from tests.tidy.sources import MAY_IMPORT, ROOT, modules

if TYPE_CHECKING:
    from pathlib import Path

BASES = (ROOT, ROOT / "tests")
"""Folders that paths in documents are relative to."""

DOCUMENTS = [*ROOT.glob("[!C]*.md"), ROOT / "CONTRIBUTING.md", *(ROOT / "docs").rglob("*.md")]
"""All documents except CHANGELOG.md, which describes the past."""

PATH = re.compile(r"`((?:[\w.-]+/)+[\w.-]*\.(?:py|md|yaml|txt|proto|service))(?:::\w+)?`")


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda document: document.name)
def test_paths_exist(document: Path) -> None:
    """Moving a module must not leave its old path in documents."""
    text = document.read_text()
    missing = [
        path for path in PATH.findall(text) if "NAME" not in path and not any((base / path).exists() for base in BASES)
    ]
    assert missing == []


@pytest.mark.parametrize(
    ("pattern", "words_max"), [("README.md", 1200), ("ARCHITECTURE.md", 2000), ("docs/*.md", 46_000)]
)
def test_documents_that_are_read_whole_stay_short(pattern: str, words_max: int) -> None:
    """Tables for look-up belong in docs/reference/, and rare cases in docs/internals/. Words count as for `wc -w`."""
    assert sum(len(path.read_text().split()) for path in ROOT.glob(pattern)) <= words_max


def test_the_page_of_actors_names_every_actor() -> None:
    source = "".join(path.read_text() for layer in ("actors", "daemon", "proxy") for path in modules(layer))
    actors = set(re.findall(r"^class (\w+)\(NodeActor\[", source, re.MULTILINE)) - {"ExtensionActor"}
    assert actors
    assert actors - set(re.findall(r"\w+", (ROOT / "docs/internals/actors.md").read_text())) == set()


def test_the_texts_and_names_that_operators_search_for_exist() -> None:
    """The errors and log messages of the troubleshooting guide, and the metrics, events and settings of other pages."""
    source = "".join(path.read_text() for layer in MAY_IMPORT for path in modules(layer))
    pages = ["troubleshooting", "monitoring", "maintenance", "sizing"]
    pages += ["reference/monitoring", "reference/maintenance", "internals/resources"]
    guides = "".join((ROOT / "docs" / f"{name}.md").read_text() for name in pages)
    first_cells = re.findall(r"^\| `[^|]+", guides.partition("## Timeouts")[0], re.MULTILINE)
    texts = re.findall(r"`([^`]+)`", "".join(first_cells))
    names = re.findall(r"`((?:actcd|etcd)_\w+|[a-z]+(?:-[a-z]+)+)`", guides)
    composed = {"alarm:NOSPACE", "alarm:CORRUPT", "connection refused", "certificate expired"}  # or by the system
    assert texts
    assert names
    assert [each for each in {*texts, *names} - composed if each not in source] == []


def test_only_the_pages_of_upgrades_name_earlier_releases() -> None:
    """The benchmark is exempt, because it says which release it has measured."""
    _, *earlier = re.findall(r"^## (\d\S*)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    release = re.compile(rf"(?<![\d.])({'|'.join(map(re.escape, earlier))})\b")
    pages = [*ROOT.glob("docs/*.md"), *ROOT.glob("docs/reference/*.md")]
    naming = {path.stem for path in pages if release.search(path.read_text())}
    assert naming - {"benchmark"} == {"upgrading"}


def test_each_use_of_a_librarys_internals_names_a_test_that_exists() -> None:
    lines = (ROOT / "docs/internals/library-internals.md").read_text().splitlines()
    named = [NAMED.findall(line) for line in lines if line.startswith("| ")][1:]
    assert all(named)
    assert [test for row in named for path, test in row if test not in names_in(path)] == []
