"""Compile the hot path, restart a killed member, and run the suites fast and e2e, on each installed version of Python.

    python -m tools.pythons [PYTHON...] [-- OPTION...]    on these versions or interpreters, with options for pytest

The oldest Python gets the oldest wheels that pyproject.toml allows, also of the extras; the other gets the newest,
whatever constraints.txt says.  The environments are kept in build/pythons/ for the next run.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

ROOT: Final = Path(__file__).resolve().parents[1]
FOLDER: Final = ROOT / "build" / "pythons"
MINORS: Final = (14, 15)
STEPS: Final = (("-m", "tools.compiled", "build"), ("tools/try_installed.py",))
PYTEST: Final = ("-m", "pytest", "-q", "--dist", "worksteal")
SUITES: Final = (("-n", "2", "--suite=fast"), ("-n", "5", "--suite=e2e"))
UV: Final = str(Path(sys.executable).with_name("uv"))


def candidates() -> Iterable[Path]:
    """Return possible interpreters: those on the path, then those of pyenv, newest first."""
    for minor in MINORS:
        if found := shutil.which(f"python3.{minor}"):
            yield Path(found)
    versions = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv")) / "versions"
    yield from sorted(versions.glob("3.*/bin/python"), reverse=True)


def version_of(python: Path) -> str:
    """Return an interpreter's version, such as 3.14; empty if it does not run, like some shims of pyenv."""
    command = [str(python), "-c", "import sys; print('%d.%d' % sys.version_info[:2])"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def one_of_each(pythons: Iterable[Path]) -> dict[str, Path]:
    """Return the first interpreter of each version that actcd supports, the oldest version first."""
    found: dict[str, Path] = {}
    for python in pythons:
        found.setdefault(version_of(python), python)
    return {name: found[name] for minor in MINORS if (name := f"3.{minor}") in found}


def interpreter(name: str, installed: Mapping[str, Path]) -> Path:
    """Return the interpreter that *name* means: an *installed* version, such as 3.14, or a program."""
    if found := installed.get(name) or shutil.which(name):
        return Path(found)
    raise SystemExit(f"Python {name} is not installed: it is neither on the path, nor a version of pyenv")


def users_extras() -> list[str]:
    """Return the extras that users install.  The others have our tools, in versions of our choice."""
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    return sorted(extras.keys() - {"compile", "dev", "test"})


def install(version: str, python: Path, *, oldest: bool) -> str:
    """Create the environment of a *version*, with the *oldest* or newest dependencies; return its interpreter."""
    folder = FOLDER / version
    made = str(folder / "bin" / "python")
    if not folder.exists():
        subprocess.run([UV, "venv", "--quiet", "--python", str(python), str(folder)], check=True)
    options = ["--upgrade"]
    if oldest:
        lowest = str(FOLDER / "oldest.txt")
        asked = ["--resolution", "lowest-direct", "--python", made, "pyproject.toml", "--output-file", lowest]
        asked += [f"--extra={name}" for name in users_extras()]
        subprocess.run([UV, "pip", "compile", "--quiet", "--only-binary=:all:", *asked], cwd=ROOT, check=True)
        options = ["--constraint", lowest]
    command = [
        UV,
        "pip",
        "install",
        "--quiet",
        "--python",
        made,
        *options,
        "--editable",
        ".[compile,test]",
        "hatchling",
        "pip",
        "uv",
    ]
    subprocess.run(command, cwd=ROOT, env={**os.environ, "ACTCD_PURE": "1"}, check=True)
    return made


def main(arguments: Sequence[str]) -> int:
    """Run the tests on each Python; return 1 if a test failed, or if there is no Python."""
    end = [*arguments, "--"].index("--")
    named, options = arguments[:end], arguments[end + 1 :]
    steps = [*STEPS, *((*PYTEST, *suite, *options) for suite in SUITES)]
    installed = one_of_each(candidates())
    pythons = one_of_each([interpreter(name, installed) for name in named]) if named else installed
    failed = []
    for version, python in pythons.items():
        oldest = version == f"3.{MINORS[0]}"
        print(f"Python {version} ({python}), {'oldest' if oldest else 'newest'} dependencies", flush=True)
        made = install(version, python, oldest=oldest)
        codes = [subprocess.run([made, *step], cwd=ROOT, check=False).returncode for step in steps]
        if any(codes):
            failed.append(version)
    print(f"tested on: {', '.join(pythons) or 'none'}; failed on: {', '.join(failed) or 'none'}")
    return int(bool(failed) or not pythons)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
