"""tests/ stays a place that a newcomer can enter."""

import re

from tests.tidy.sources import ROOT

TESTS = ROOT / "tests"


def test_the_readme_lists_exactly_the_folders():
    listed = re.findall(r"^\| `(\w+)/`", (TESTS / "README.md").read_text(), re.MULTILINE)
    assert set(listed) == {path.parent.name for name in ("__init__.py", "go.mod") for path in TESTS.glob(f"*/{name}")}


def test_shared_modules_are_in_a_folder():
    assert {path.name for path in TESTS.glob("*.py")} == {"__init__.py", "conftest.py"}


def test_nothing_imports_from_a_module_of_tests():
    importing = re.compile(r"^\s*(from|import) tests\b.*\btest_", re.MULTILINE)
    paths = [*TESTS.rglob("*.py"), *(ROOT / "tools").rglob("*.py")]
    assert [path for path in paths if importing.search(path.read_text())] == []
