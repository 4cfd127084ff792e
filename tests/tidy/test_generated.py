"""Generated files are current, and a reader can see that they are generated."""

import re

from tests.tidy.sources import ROOT
from tools.generate import documents

NOTICE = re.compile(r"(#|<!--) Generated from .+ by `.+`; do not edit\.")


def marked():
    """Return the files that .gitattributes marks as generated."""
    patterns = re.findall(r"^/(\S+) +linguist-generated$", (ROOT / ".gitattributes").read_text(), re.MULTILINE)
    found = {pattern: set(ROOT.glob(pattern)) for pattern in patterns}
    assert [pattern for pattern, paths in found.items() if not paths] == []
    return set().union(*found.values())


def has_notice(path):
    with path.open(errors="replace") as file:
        return bool(NOTICE.match(file.readline()))


def test_generated_documents_are_current():
    stale = [str(path.relative_to(ROOT)) for path, text in documents().items() if path.read_text() != text]
    assert stale == [], "run: make generate"


def test_a_file_is_marked_if_and_only_if_its_first_line_says_that_it_is_generated():
    folders = {path.parent for path in {*marked(), *documents()}}
    with_notice = {path for folder in folders for path in folder.iterdir() if path.is_file() and has_notice(path)}
    assert with_notice == {path for path in marked() if path.suffix != ".json"}
