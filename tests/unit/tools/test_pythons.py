"""The Python versions of `make test-pythons`."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tools.pythons import candidates, interpreter, main, one_of_each

if TYPE_CHECKING:
    from pathlib import Path


def fake_python(folder: Path, name: str, says: str) -> Path:
    """Return a program that prints a version, like Python, or fails, like a shim for a version that is not selected."""
    path = folder / name
    path.write_text(f"#!/bin/sh\n{f'echo {says}' if says else 'exit 127'}\n")
    path.chmod(0o755)
    return path


def test_one_of_each_version_is_taken(tmp_path: Path) -> None:
    """The oldest comes first. Unsupported versions and programs that do not run are skipped."""
    versions = {"shim": "", "newest": "3.15", "old": "3.13", "first": "3.14", "second": "3.14"}
    pythons = [fake_python(tmp_path, name, says) for name, says in versions.items()]
    found = one_of_each(pythons)
    assert list(found.items()) == [("3.14", tmp_path / "first"), ("3.15", tmp_path / "newest")]


def test_a_version_that_is_not_installed_fails_before_any_test(tmp_path, monkeypatch):
    fake_python(tmp_path, "python3.14", "3.14")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PYENV_ROOT", str(tmp_path))
    installed, program = one_of_each(candidates()), tmp_path / "python3.14"
    assert interpreter("3.14", installed) == interpreter(str(program), installed) == program
    with pytest.raises(SystemExit, match=r"3\.15 is not installed"):
        main(["3.14", "3.15"])
