"""The tests that are left out with grpcio have their reasons in the manual."""

from pathlib import Path

from tests.support.grpcio_differences import EXCLUDED

ROOT = Path(__file__).parents[2]


def test_each_exclusion_names_a_row_and_a_test():
    page = (ROOT / "docs" / "grpcio.md").read_text()
    tests = "".join(path.read_text() for path in (ROOT / "tests" / "e2e").rglob("test_*.py"))
    assert [row for row in EXCLUDED if f"\n| {row} | " not in page] == []
    assert [name for row in EXCLUDED.values() for name in row if f"def {name.partition('[')[0]}(" not in tests] == []
