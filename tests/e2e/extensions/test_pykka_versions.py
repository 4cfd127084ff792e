"""The contract with Pykka holds for the oldest and the newest version that pyproject.toml allows."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.e2e.harness import ROOT
from tests.e2e.installation.installer import uv

pytestmark = [pytest.mark.e2e, pytest.mark.extended, pytest.mark.long]


@pytest.mark.parametrize("resolution", ["lowest", "highest"])
def test_the_contract_holds(resolution, tmp_path):
    dependencies = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    (pykka,) = (each for each in dependencies if each.startswith("pykka"))
    options = ("--python", sys.executable, "--target", str(tmp_path), "--no-deps", "--resolution", resolution)
    installed = uv("pip", "install", *options, pykka)
    assert installed.returncode == 0, installed.stderr
    files = [str(Path(__file__).with_name(name)) for name in ("test_pykka_contract.py", "test_cooperation.py")]
    program = f"""
import pykka, pytest, sys
assert pykka.__file__.startswith({str(tmp_path)!r})
sys.exit(pytest.main(["-q", "-p", "no:cacheprovider", *{files}]))
"""
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    tested = subprocess.run(
        [sys.executable, "-c", program], cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )
    assert tested.returncode == 0, tested.stdout + tested.stderr
