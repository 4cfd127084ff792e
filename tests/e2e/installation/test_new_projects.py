"""Installers resolve actcd in a new project, beside the newest versions of its dependencies. Needs an index."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from tests.e2e.harness import ROOT
from tools.leveldb_binding import WHEELS_MAX

pytestmark = [pytest.mark.e2e, pytest.mark.extended, pytest.mark.timeout(600)]

UV = Path(sys.executable).with_name("uv")
PIP = (sys.executable, "-m", "pip")
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
NEEDED = [each for each in map(Requirement, PROJECT["dependencies"]) if not each.marker or each.marker.evaluate()]


def run(folder, *command, **options):
    environment = {name: value for name, value in os.environ.items() if name != "VIRTUAL_ENV"}
    environment |= {"ACTCD_PURE": "1", "UV_PYTHON": sys.executable, "POETRY_VIRTUALENVS_IN_PROJECT": "1"}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def newest(tmp_path):
    """The newest dependencies. Programs do not choose a build of plyvel, and Pykka has a tested bound."""
    names = "\n".join(each.name for each in NEEDED if not each.name.startswith(("plyvel", "pykka")))
    pins = run(tmp_path, UV, "pip", "compile", "--no-deps", "--no-header", "--no-annotate", "-", input=names)
    run(tmp_path, UV, "init", "--bare", "--no-workspace", "--name", "shop")
    return pins.replace("==", ">=").split()


def test_uv(tmp_path, newest):
    run(tmp_path, UV, "add", "--no-sync", *newest, f"actcd @ {ROOT.as_uri()}")
    assert 'name = "actcd"' in (tmp_path / "uv.lock").read_text()


def test_pip(tmp_path, newest):
    assert " actcd-" in run(tmp_path, *PIP, "install", "--dry-run", "--ignore-installed", *newest, ROOT)


def test_poetry(tmp_path, newest):
    run(tmp_path, UV, "tool", "run", "poetry", "add", "--lock", "--python", "<3.16", *newest, ROOT)
    assert 'name = "actcd"' in (tmp_path / "poetry.lock").read_text()


@pytest.mark.skipif(sys.version_info[:2] > WHEELS_MAX, reason="this Python builds plyvel from source")
def test_an_old_glibc_needs_no_compiler(tmp_path):
    platforms = [f"--platform=manylinux{each}_x86_64" for each in ("2014", "_2_17", "_2_24", "_2_28")]
    run(tmp_path, *PIP, "download", "--only-binary=:all:", *platforms, *map(str, NEEDED))
    assert list(tmp_path.glob("caio-*.whl"))
