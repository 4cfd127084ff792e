"""The packages that `pip install` installs: compiled, or plain Python where compiling is not possible."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tarfile
from typing import TYPE_CHECKING

import pytest

from tests.e2e.harness import ROOT, Program, Server, running
from tests.support.samples import sampled
from tools.compiled import missing_requirement, sources

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

pytestmark = pytest.mark.e2e
COMPILE_TIMEOUT_S = 900
"""About a minute on an idle machine, several while other tests run."""


PIP = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]


def install(
    folder: Path, environment: Mapping[str, str], source: str = str(ROOT), *, is_isolated: bool = False
) -> Path:
    """Build a wheel of *source* and install it below *folder*; pip rejects wheels for other Pythons.

    An isolated build fetches its own tools, as for a new user. The others use the same versions from this environment,
    which is several times faster. Only the first build of the same sources compiles them.
    """
    fetch = [*PIP, "download", "--no-deps", "--dest", str(folder / "fetched"), "hatchling"]
    if is_isolated and subprocess.run(fetch, check=False).returncode:
        pytest.skip("pip can fetch nothing here")
    make = [*PIP, "wheel", "--no-cache-dir", "--no-deps", "--wheel-dir", str(folder), source]
    make += [] if is_isolated else ["--no-build-isolation"]
    plain = {name: value for name, value in os.environ.items() if name != "ACTCD_PURE"}
    subprocess.run(make, env={**plain, "PIP_COMPILE": "0", **environment}, check=True)
    (wheel,) = folder.glob("*.whl")
    subprocess.run(
        [*PIP, "install", "--no-compile", "--no-deps", "--target", str(folder / "site"), str(wheel)], check=True
    )
    return wheel


def checkout(_folder: Path) -> str:
    return str(ROOT)


def sdist(folder: Path) -> str:
    """Pack the sources as `python -m build` does. The library, which only fits one Python, is not among them."""
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "sdist", "-d", str(folder)], cwd=ROOT, check=True)
    (packed,) = folder.glob("*.tar.gz")
    with tarfile.open(packed) as archive:
        assert [name for name in archive.getnames() if name.endswith(".so")] == []
    return str(packed)


def git_url(_folder: Path) -> str:
    if not (ROOT / ".git").exists():
        pytest.skip("this is no git repository")
    return f"git+{ROOT.as_uri()}"


def zip_file(folder: Path) -> str:
    """Pack the last commit as a forge does for "Download ZIP"."""
    git_url(folder)
    subprocess.run(["git", "archive", "--prefix=actcd/", "-o", folder / "actcd.zip", "HEAD"], cwd=ROOT, check=True)
    return str(folder / "actcd.zip")


def log_of_start(folder: Path, *environment: str) -> list[dict]:
    """Start the actcd installed below *folder*, and return its log."""
    command = ("env", "-u", "ACTCD_PURE", f"PYTHONPATH={folder / 'site'}", *environment)
    program = Program("actcd", (*command, sys.executable, "-P", "-m", "actcd"))
    with running(Server(program, folder / "server", {"log-level": "info"})) as server:
        lines = [json.loads(line) for line in server.log_path.read_text().splitlines()]
    server.log_path.unlink()
    return lines


def modules_compiled(folder: Path, *environment: str) -> int:
    lines = log_of_start(folder, *environment)
    assert not warnings_of_the_library(lines)
    return next(int(line["compiled_modules"]) for line in lines if line["msg"] == "starting actcd")


def warnings_of_the_library(lines: list[dict]) -> list[str]:
    return [line["error"] for line in lines if line.get("event") == "compiled-modules-unusable"]


@pytest.mark.long
@pytest.mark.timeout(COMPILE_TIMEOUT_S)
@pytest.mark.skipif(bool(missing_requirement()), reason=missing_requirement())
@pytest.mark.parametrize("source", sampled([checkout, sdist, git_url, zip_file], checkout))
def test_every_installation_is_compiled(source: Callable[[Path], str], tmp_path: Path) -> None:
    """From any source, actcd is compiled. It runs as plain Python if ACTCD_PURE is set or a file was edited."""
    wheel = install(tmp_path, {}, source(tmp_path), is_isolated=source is sdist)
    assert "-none-any" not in wheel.name
    assert modules_compiled(tmp_path) == sum("/grpcio/" not in path for path in sources())
    assert modules_compiled(tmp_path, "ACTCD_PURE=1") == 0
    with (tmp_path / "site" / "actcd" / "core" / "types.py").open("a") as edited:
        edited.write("# edited\n")
    assert modules_compiled(tmp_path) == 0


@pytest.mark.extended
def test_a_wheel_is_plain_python_without_a_compiler(tmp_path: Path) -> None:
    """Without a compiler, the wheel is plain Python, which is slower and runs on every machine."""
    assert install(tmp_path, {"CC": "no-such-compiler"}).name.endswith("-py3-none-any.whl")
    assert modules_compiled(tmp_path) == 0


def test_a_wheel_that_was_built_plain_warns_at_a_start_that_does_not_ask_for_that(tmp_path: Path) -> None:
    """An ordinary installation can get this wheel from the cache of pip or uv."""
    install(tmp_path, {"ACTCD_PURE": "1"})
    (warning,) = warnings_of_the_library(log_of_start(tmp_path))
    assert "--no-cache-dir" in warning
    assert modules_compiled(tmp_path, "ACTCD_PURE=1") == 0


EXPOSED = """
import pkgutil, site, sys
known = len(sys.path)
site.addsitedir(sys.argv[1])
import actcd.core, actcd.wal
print(*[module.name for module in pkgutil.iter_modules(sys.path[known:])], actcd.core.__file__, sep="\\n")
"""


def test_an_editable_installation_exposes_only_actcd_under_its_real_path(tmp_path: Path) -> None:
    """Programs have packages called config, services or tests of their own."""
    packed, site = sdist(tmp_path), tmp_path / "site"
    subprocess.run(["tar", "-xzf", packed], cwd=tmp_path, check=True)
    unpacked = tmp_path / packed.removesuffix(".tar.gz")
    command = [*PIP, "install", "--no-build-isolation", "--no-deps", "--target", site, "--editable", unpacked]
    subprocess.run(command, env={**os.environ, "ACTCD_PURE": "1"}, check=True)
    exposed = subprocess.check_output([sys.executable, "-ISc", EXPOSED, site], text=True)
    assert exposed.splitlines() == ["actcd", str(unpacked / "actcd" / "core" / "__init__.py")]
