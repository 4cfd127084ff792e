"""Real etcds newer than the 3.5.1 of `harness.real_etcd`: the last of each release, built by `make reference`.

Tests that use them are marked `reference`. `make test-reference` builds the programs and runs them.
"""

import os
import subprocess
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.harness import ROOT, Program

RELEASES: Final = tuple(sorted(path.name for path in (ROOT / "tools/reference").iterdir()))
"""Available releases as `major.minor`, oldest first."""

NEWEST: Final = RELEASES[-1]
PROGRAMS: Final = ("etcd", "etcdctl", "etcdutl")

FOLDER: Final = Path(os.environ.get("ACTCD_REFERENCE", ROOT / "reference"))
"""Contains one folder with programs for each release."""


def missing(*releases: str) -> str:
    """Why tests cannot use the programs of *releases* (all by default); empty if they can."""
    absent = [each for each in releases or RELEASES for name in PROGRAMS if not (FOLDER / each / name).exists()]
    return f"no etcd {', '.join(dict.fromkeys(absent))} in {FOLDER}: make reference" if absent else ""


def tool(name: str, release: str = NEWEST) -> str:
    """Path of `etcd`, `etcdctl` or `etcdutl` of *release*. Raises an AssertionError if it was not built."""
    path = FOLDER / release / name
    assert path.exists(), f"no {path}: make reference; tests that need it are marked so"
    return str(path)


def etcd(release: str = NEWEST) -> Program:
    return Program(f"etcd-{release}", (tool("etcd", release),))


def etcdctl_3_4() -> str:
    """Path of Debian's etcdctl 3.4. Skips the test if it is not installed."""
    path = Path("/usr/bin/etcdctl")
    if not path.exists():
        pytest.skip(f"there is no {path}: install Debian's etcd-client")
    shown = subprocess.run([path, "version"], env={"ETCDCTL_API": "3"}, capture_output=True, text=True, check=False)
    if "etcdctl version: 3.4." not in shown.stdout:
        pytest.skip(f"{path} is not of 3.4: {shown.stdout}")
    return str(path)
