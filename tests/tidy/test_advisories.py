"""Every published weakness of etcd has tests, and these tests exist."""

from __future__ import annotations

from tests.tidy.named_tests import NAMED, names_in
from tests.tidy.sources import ROOT

DOCUMENT = ROOT / "docs" / "internals" / "advisories.md"


def rows() -> dict[str, list[tuple[str, str]]]:
    """Return the tests in each row of the table, by its ids."""
    lines = [line for line in DOCUMENT.read_text().splitlines() if line.startswith("| ")]
    cells = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]
    assert all(len(row) == 4 for row in cells), "four columns"
    return {row[0]: NAMED.findall(row[3]) for row in cells}


def test_every_row_names_existing_tests() -> None:
    """After a test is renamed or deleted, the table must not keep its old name."""
    table = rows()
    assert [ids for ids, named in table.items() if not named] == []
    tests = {path: names_in(path) for path in {path for named in table.values() for path, _ in named}}
    missing = [
        f"{ids}: {path}::{test}" for ids, named in table.items() for path, test in named if test not in tests[path]
    ]
    assert missing == []


def test_every_reference_is_checked() -> None:
    """The check above would not see a misspelt reference."""
    text = DOCUMENT.read_text()
    assert text.count("::") == sum(len(named) for named in rows().values())
