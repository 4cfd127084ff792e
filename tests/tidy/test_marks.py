"""Marks alone decide where a test runs, and no test is left out silently."""

import json
import re
import subprocess
import sys

from tests.support.go_skips import unexpected_skips
from tests.support.suites import FAST, TESTS, suite_of

SKIPPING = """
import pytest
def test_listed(): pytest.skip("this Python builds plyvel from source")
def test_in_the_body(): pytest.skip("no curl")
@pytest.mark.skipif(True, reason="no root")
def test_by_a_mark(): pass
"""


def test_a_suite_with_more_prerequisites_takes_the_test():
    assert suite_of({"long"}) == FAST
    assert suite_of({"e2e", "extended"}) == "extended"
    assert suite_of({"e2e", "extended", "reference"}) == "reference"


def test_each_test_of_the_smoke_list_exists():
    """After a test was renamed or moved, tests/smoke.txt must follow. pytest checks the parameters at each run."""
    entries = [line.partition("[")[0].split("::") for line in (TESTS / "smoke.txt").read_text().splitlines()]
    assert [name for path, name in entries if f"def {name}(" not in (TESTS.parent / path).read_text()] == []


def test_no_file_name_hides_tests():
    helpers = [path for path in TESTS.rglob("*.py") if not path.name.startswith("test_")]
    assert [path for path in helpers if re.search(r"^(async )?def test_", path.read_text(), re.MULTILINE)] == []


def test_unlisted_skips_fail_a_strict_run(tmp_path):
    (tmp_path / "test_functions.py").write_text(SKIPPING)
    (tmp_path / "test_module.py").write_text("import pytest; pytest.importorskip('absent', reason='no module')")
    command = [
        sys.executable,
        "-m",
        "pytest",
        "--disable-plugin-autoload",
        "-p",
        "tests.support.skips",
        "--strict-skips",
    ]
    command += ["--continue-on-collection-errors", tmp_path]
    done = subprocess.run(command, cwd=TESTS.parent, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert set(re.findall(r"\nunexpected skip: (.*)", done.stdout)) == {"no curl", "no root", "no module"}
    assert "1 skipped" in done.stdout


def test_unlisted_skips_of_go_are_found():
    cacher = "k8s.io/apiserver/pkg/storage/cacher"
    events = [
        {"Action": "skip", "Package": "without/tests"},
        {"Action": "pass", "Package": cacher, "Test": "TestWatch"},
        {"Action": "skip", "Package": cacher, "Test": "TestLists/Snapshot=true/List/old"},
        {"Action": "skip", "Package": cacher, "Test": "TestLists"},
    ]
    assert unexpected_skips(map(json.dumps, events)) == [f"{cacher} TestLists"]
