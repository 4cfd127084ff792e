"""The output and the exit code of `make test`."""

import os
import re
import subprocess
import sys

import pytest

from tests.support.suites import TESTS

MAKEFILE = """
good: ; echo '=== 5 passed, 1 skipped, 9 deselected in 1.00s ==='
bad: ; echo '=== 1 failed, 2 passed in 77.01s (0:01:17) ==='; false
empty: ; false
tidy: ; echo all is tidy
untidy: ; echo a line is too long; false
"""


@pytest.mark.parametrize(
    ("arguments", "code", "totals"),
    [
        ("good good -- tidy", 0, "10 passed, 2 skipped; ok: tidy, good, good"),
        ("bad good -- tidy", 1, "1 failed, 7 passed, 1 skipped; ok: tidy, good; FAILED: bad"),
        ("good -- untidy tidy", 1, "5 passed, 1 skipped; ok: tidy, good; FAILED: untidy"),
        ("empty -- tidy", 1, "no tests ran; ok: tidy; FAILED: empty"),
    ],
)
def test_the_last_line_has_the_totals_and_names_each_failure(tmp_path, arguments, code, totals):
    (tmp_path / "Makefile").write_text(MAKEFILE)
    command = [sys.executable, "-m", "tools.checks", *arguments.split()]
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(TESTS.parent)}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, re.sub(r" in \d+s", "", done.stdout.splitlines()[-1])) == (code, totals)
    assert ("9 deselected" in done.stdout) == ("good" in arguments)
    assert ("a line is too long" in done.stdout) == ("untidy" in arguments)
    assert "all is tidy" not in done.stdout
