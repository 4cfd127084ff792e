"""The suites in examples/ pass as users run them: alone, with the fixtures of the plugin."""

import subprocess
import sys

import pytest

from tests.e2e.harness import ROOT

pytestmark = pytest.mark.e2e


@pytest.mark.extended
def test_the_examples_pass() -> None:
    """Python examples only; `make examples` runs those in other languages."""
    suites = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "examples"]
    ended = subprocess.run(suites, cwd=ROOT, capture_output=True, text=True, timeout=110.0, check=False)
    assert ended.returncode == 0, ended.stdout
