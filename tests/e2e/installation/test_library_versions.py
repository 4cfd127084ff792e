"""The contracts with Pykka and grpcio hold for the oldest and the newest version that pyproject.toml allows.

Only versions with a wheel for this Python count.
"""

import os
import subprocess
import sys
import tomllib

import pytest

from tests.e2e.harness import ROOT
from tests.e2e.installation.installer import uv

pytestmark = [pytest.mark.e2e, pytest.mark.extended, pytest.mark.long]

TESTS = {
    "pykka": ("e2e/extensions/test_pykka_contract.py", "e2e/extensions/test_cooperation.py"),
    "grpc": (
        "contracts/test_grpcio_internals.py",
        "e2e/api/test_engine_conformance.py",
        "e2e/api/test_relay.py",
        "e2e/installation/test_threads_grpcio.py",
        "e2e/security/test_tls.py::test_the_engine_grpcio_uses_the_same_certificates",
    ),
}


@pytest.mark.timeout(600)
@pytest.mark.parametrize("module", TESTS)
@pytest.mark.parametrize("resolution", ["lowest", "highest"])
def test_the_contract_holds(module, resolution, tmp_path):
    dependencies = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    (requirement,) = (each for each in dependencies if each.startswith(module))
    options = ("--python", sys.executable, "--target", str(tmp_path), "--no-deps", "--resolution", resolution)
    installed = uv("pip", "install", "--only-binary=:all:", *options, requirement)
    assert installed.returncode == 0, installed.stderr
    files = [f"tests/{name}" for name in TESTS[module]]
    program = f"""
import {module}, pytest, sys
assert {module}.__file__.startswith({str(tmp_path)!r})
sys.exit(pytest.main(["-q", "-p", "no:cacheprovider", *{files}]))
"""
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    tested = subprocess.run(
        [sys.executable, "-c", program], cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )
    assert tested.returncode == 0, tested.stdout + tested.stderr
