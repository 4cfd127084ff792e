"""Benchmarks start their members as users do. A fork would have another start time, and its parent's memory."""

import subprocess
import sys

from tests.e2e.forked import USUAL, may_fork
from tests.e2e.harness import ROOT


def test_members_are_forked_in_tests_but_not_by_a_tool_that_imports_pytest():
    tool = "import pytest; from tests.e2e.forked import USUAL, may_fork; print(may_fork(USUAL))"
    assert may_fork(USUAL)
    assert subprocess.check_output([sys.executable, "-c", tool], cwd=ROOT, text=True) == "False\n"
