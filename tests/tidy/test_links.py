"""Links to the manual lead to an existing page and heading: those in documents, and those in the source."""

import re
from functools import cache

import pytest

from tests.tidy.sources import ROOT

DOCUMENTS = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]
LINK = re.compile(r"\]\((?!https?:)([^)\s]+)\)")
CODE = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)

SOURCES = ("actcd", "actors", "config", "deploy", "examples", "packaging", "services", "tests", "tools", "wal")
TEXT_SUFFIXES = {".py", ".js", ".html", ".json", ".yaml", ".tpl", ".txt", ".toml", ".md", ".service", ".sh"}
MENTION = re.compile(r"(?<![\w/])docs/[\w/-]+\.md(?:#[\w-]+)?")


@cache
def sections(page):
    """Return the text below each heading of *page*, by the heading's anchor. The empty anchor has the whole page."""
    text = page.read_text()
    without_code = CODE.sub(lambda block: " " * len(block[0]), text)
    headings = list(re.finditer(r"^(#+) (.+)", without_code, re.MULTILINE))
    found = {"": text}
    for heading in headings:
        later = (each for each in headings if each.start() > heading.start() and len(each[1]) <= len(heading[1]))
        end = next((each.start() for each in later), len(text))
        found.setdefault(anchor_of(heading[2]), text[heading.end() : end])
    return found


def anchor_of(heading):
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def exists(origin, link):
    """Return whether *link* leads anywhere from the file or folder *origin*."""
    path, _, anchor = link.partition("#")
    folder = origin if origin.is_dir() else origin.parent
    target = (folder / path).resolve() if path else origin
    return target.exists() and (not anchor or anchor in sections(target))


def source_files():
    yield from (ROOT / name for name in ("Containerfile", "Makefile", "pyproject.toml"))
    for folder in SOURCES:
        paths = (ROOT / folder).rglob("*")
        yield from (path for path in paths if path.suffix in TEXT_SUFFIXES and "node_modules" not in path.parts)


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda document: str(document.relative_to(ROOT)))
def test_each_link_of_a_document_has_its_file_and_heading(document):
    links = LINK.findall(CODE.sub("", document.read_text()))
    assert [link for link in links if not exists(document, link)] == []


def test_each_page_that_the_source_names_exists():
    """Errors, log lines, alerts, the chart, sample files and docstrings name pages by their path in the repository."""
    mentions = {(link, path.relative_to(ROOT)) for path in source_files() for link in MENTION.findall(path.read_text())}
    assert {path.parts[0] for _, path in mentions} >= {"config", "deploy", "Containerfile"}
    assert sorted((link, str(path)) for link, path in mentions if not exists(ROOT, link)) == []
