"""The previous release of actcd, from git's history. It runs as plain Python, with today's dependencies."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.e2e.harness import ROOT, Program

COMMITS = {
    "0.1.0": "a3b54d15",
    "0.2.0": "f3981de1",
    "0.3.0": "63746fae",
    "0.4.0": "ebd0e6bb",
    "0.5.0": "838163ce",
    "0.6.0": "78ba11be",
    "0.7.0": "95ef6866",
    "0.8.0": "24abcce5",
    "0.9.0": "bc0c4c1c",
    "0.10.0": "5be76b3c",
}
"""The commit of each release, oldest first, as in the changelog. Tests run only the last one."""
PREVIOUS_VERSION, PREVIOUS = list(COMMITS.items())[-1]


def folder_of(commit):
    """Return a folder with the source of *commit*. It is kept, so that Python compiles its modules only once."""
    folder = ROOT / "build" / "releases" / commit
    if not folder.exists():
        try:
            archive = subprocess.check_output(["git", "archive", commit, "--", ".", ":!tests", ":!docs"], cwd=ROOT)
        except OSError, subprocess.CalledProcessError:
            pytest.skip(f"git has no commit {commit} here")
        folder.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=folder.parent) as unfinished:
            subprocess.run(["tar", "-xf", "-"], input=archive, cwd=unfinished, check=True)
            with suppress(OSError):  # another worker was faster
                Path(unfinished).rename(folder)
    return folder


def python_of(commit):
    """Return the command of a Python that imports actcd from *commit*."""
    return "env", f"PYTHONPATH={folder_of(commit)}", "ACTCD_PURE=1", sys.executable, "-P"


def release(commit):
    return Program(commit, (*python_of(commit), "-m", "actcd"))
