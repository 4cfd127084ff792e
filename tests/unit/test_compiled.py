"""The compiled hot path: its list of modules is valid, and it never replaces sources that have changed."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from typing import TYPE_CHECKING

import pytest

from actcd.compiled import _RUNTIME_USERS, PACKAGES, ROOT, library_path
from tests.tidy.sources import EXCEPTIONS, MAY_IMPORT
from tools import compiled, hazard_samples, hazards
from tools.compiled import build_in_background, build_lock, missing_requirement, sources

if TYPE_CHECKING:
    from pathlib import Path


def test_the_list_names_modules_that_are_there() -> None:
    """A renamed module would break every build, and everything would run as plain Python."""
    assert [source for source in sources() if not (ROOT.parent / source).exists()] == []


def test_the_library_depends_on_all_imported_packages() -> None:
    """The library contains constants and types of imported modules, so a change in those must invalidate it, too."""
    imported = {name for package in PACKAGES for name in MAY_IMPORT[package]}
    imported |= {name for folder, name in EXCEPTIONS if folder.split("/")[0] in PACKAGES}
    assert imported | {source.split("/")[1] for source in sources()} <= set(PACKAGES)


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """Return a copy of the packages that the library is made from, with an empty file as the library."""
    (tmp_path / "actcd").mkdir()
    for module in ROOT.glob("*.py"):
        shutil.copy(module, tmp_path / "actcd")
    for package in (*PACKAGES, "daemon"):
        shutil.copytree(ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__", "*.so"))
        (tmp_path / "actcd" / package).symlink_to(f"../{package}")
    (tmp_path / "tools").symlink_to(compiled.ROOT / "tools")
    library_path(tmp_path / "actcd").touch()
    return tmp_path


@pytest.mark.parametrize("edited", ["core/types.py", "core/errors.py", "proto/rpc_pb2.py"])
def test_an_edited_source_has_no_library(tree: Path, edited: str) -> None:
    """An edit disables the library even if the file's size and times are unchanged.

    Undoing the edit enables it again.
    """
    path = tree / edited
    text, times = path.read_text(), path.stat()
    path.write_text(text.replace("a", "b", 1))
    os.utime(path, ns=(times.st_atime_ns, times.st_mtime_ns))
    assert not library_path(tree / "actcd").exists()
    path.write_text(text)
    assert library_path(tree / "actcd").exists()


def test_a_renamed_source_disables_the_library(tree: Path) -> None:
    """Checking out another commit adds and removes sources."""
    (tree / "core" / "types.py").rename(tree / "core" / "names.py")
    assert not library_path(tree / "actcd").exists()


def run(program: str, tree: Path) -> str:
    """Run *program* with the packages of *tree* and return its output."""
    environment = {name: value for name, value in os.environ.items() if name != "ACTCD_PURE"}
    environment["XDG_CACHE_HOME"] = str(tree / "cache")  # otherwise a library of an earlier run would be used
    command = [sys.executable, "-c", program]
    return subprocess.run(command, cwd=tree, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.mark.long
@pytest.mark.skipif(bool(missing_requirement()), reason=missing_requirement())
@pytest.mark.extended
def test_the_library_is_used(tree: Path) -> None:
    """Only two modules are compiled, to save time. The remains of an interrupted build do no harm."""
    pytest.importorskip("mypyc", reason="the extra 'compile' is not installed")
    library_path(tree / "actcd").unlink()
    (tree / "build" / "compiled" / "sources").mkdir(parents=True)
    made = run(
        "from pathlib import Path; from tools import compiled; compiled.MODULES.clear();"
        " compiled.MODULES['core'] = 'tuples types'; print(compiled.build(Path.cwd()))",
        tree,
    )
    assert made == f"{library_path(tree / 'actcd')}\n"
    assert list((tree / "build").iterdir()) == []
    program = (
        "from actcd import compiled; compiled.use_compiled(); import actcd.core.tuples, actcd.core.types;"
        " print(*sorted(compiled.compiled_modules()))"
    )
    assert run(program, tree) == "actcd.core.tuples actcd.core.types\n"
    same_loader = "; print(actcd.core.types.__loader__ is actcd.core.types.__spec__.loader)"
    assert run(program + same_loader, tree).endswith("True\n"), "Python 3.15 warns of another one in each traceback"


def build(tree, change="pass"):
    """Build a library of two modules after a *change* of the tools, and return the exit code."""
    pytest.importorskip("mypyc", reason="the extra 'compile' is not installed")
    library_path(tree / "actcd").unlink()
    program = (
        "from pathlib import Path; from tools import compiled; compiled.MODULES.clear();"
        f" compiled.MODULES['core'] = 'tuples types'; compiled.build.__defaults__ = (Path.cwd(),); {change};"
        " print(compiled.main('build'))"
    )
    return int(run(program, tree).split()[-1])


@pytest.mark.long
@pytest.mark.skipif(bool(missing_requirement()), reason=missing_requirement())
@pytest.mark.extended
def test_only_an_edit_that_changes_the_machine_code_is_compiled(tree, capfd):
    """The compiled module contains a constant of an interpreted one, so an edit of that constant must take effect."""
    limits, tuples = tree / "core" / "edited.py", tree / "core" / "tuples.py"
    source = tuples.read_text() + "from actcd.core.edited import LIMIT\ndef limit() -> int:  # a\n    return LIMIT\n"
    program = (
        "from actcd import compiled; compiled.use_compiled(); from actcd.core import tuples;"
        " print(tuples.limit(), tuples.__name__ in compiled.compiled_modules())"
    )

    def units_compiled(limit, comment, more=""):
        limits.write_text(f"from typing import Final\nLIMIT: Final = {limit}\n{more}")
        tuples.write_text(source.replace("# a\n", comment))
        library_path(tree / "actcd").touch()
        assert build(tree) == 0
        assert run(program, tree) == f"{limit} True\n"
        return capfd.readouterr().err.count("compiled unit")

    all_units = units_compiled(1, "# a\n")
    assert units_compiled(1, "# another comment\n", "def interpreted() -> None: ...\n") == 0
    assert units_compiled(2, "# a\n") == 1 < all_units


@pytest.mark.parametrize("probe", hazards.PROBES)
def test_interpreted_code_passes_the_probes(probe):
    assert probe(hazard_samples)


@pytest.mark.long
@pytest.mark.skipif(bool(missing_requirement()), reason=missing_requirement())
@pytest.mark.extended
def test_compiled_objects_expose_no_freed_memory(tree: Path) -> None:
    assert build(tree) == 0
    hazards.probe(library_path(tree / "actcd"))


@pytest.mark.extended
@pytest.mark.skipif(bool(missing_requirement()), reason=missing_requirement())
@pytest.mark.parametrize(
    ("correction", "name"),
    [("without_reuse", "reused generators"), ("attribute_stores.store_before_release", "replaced attributes")],
)
def test_a_library_that_fails_a_probe_is_not_installed(tree, capfd, correction, name):
    """If this fails with a new mypyc, the correction is no longer needed."""
    assert build(tree, f"compiled.{correction} = str") == 1
    assert not library_path(tree / "actcd").exists()
    assert f"{compiled.PLAIN}: compiled code fails the probe of {name}" in capfd.readouterr().err


@pytest.mark.extended
def test_code_that_cannot_be_compiled_is_reported(tree: Path) -> None:
    """`make compilable` names the place, without a build."""
    pytest.importorskip("mypyc", reason="the extra 'compile' is not installed")
    with (tree / "core" / "tuples.py").open("a") as edited:
        edited.write("for _ in ():\n    with open(''):\n        break\n")
    program = (
        "from pathlib import Path; from tools import compiled; compiled.MODULES.clear();"
        " compiled.MODULES['core'] = 'tuples'; compiled.check(Path.cwd())"
    )
    checked = subprocess.run([sys.executable, "-c", program], cwd=tree, capture_output=True, text=True, check=False)
    assert checked.returncode == 1
    assert "core/tuples.py" in checked.stderr
    assert "break inside try/finally block is unimplemented" in checked.stderr


def test_a_second_start_does_not_disturb_the_compiler(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise each start would overwrite the progress log of the first build, and wait for its end."""
    monkeypatch.setattr(compiled, "ROOT", tmp_path)
    monkeypatch.setattr(subprocess, "Popen", None)
    (tmp_path / "actcd" / "daemon").mkdir(parents=True)
    log = tmp_path / "build" / "compiled.log"
    log.parent.mkdir()
    log.write_text("2 of 4")
    with build_lock(tmp_path):
        build_in_background()
    assert log.read_text() == "2 of 4"


ANOTHER_RUNTIME = """
import ctypes, librt.strings
version = ctypes.CFUNCTYPE(ctypes.c_int)(lambda: 999)
table, name = (ctypes.c_void_p * 2)(*[ctypes.cast(version, ctypes.c_void_p)] * 2), b"librt.strings._C_API"
ctypes.pythonapi.PyCapsule_New.restype = ctypes.py_object
librt.strings._C_API = ctypes.pythonapi.PyCapsule_New(table, name, None)
"""
"""Lets librt report another version of its binary interface."""


@pytest.mark.long
@pytest.mark.skipif(bool(missing_requirement()), reason=missing_requirement())
@pytest.mark.extended
def test_a_library_for_another_librt_is_left_alone(tree: Path) -> None:
    """An upgrade of librt, which mypy depends on, must not keep a member from starting."""
    assert build(tree, "compiled.MODULES['core/wire'] = 'varint'") == 0
    program = (
        "from actcd import compiled; compiled.use_compiled(); from actcd.core.wire.varint import varint;"
        " print(varint(1 << 14).hex(), compiled.compiled_modules(), compiled.faults)"
    )
    assert run(program, tree) == "808001 ['actcd.core.wire.varint'] []\n"
    assert run(ANOTHER_RUNTIME + program, tree).startswith("808001 [] ['ABI version conflict for librt.strings")


def test_each_part_of_librt_is_checked_before_its_use() -> None:
    def parts_in(paths):
        return {part for path in paths for part in re.findall(r"from librt\.(\w+)", (ROOT.parent / path).read_text())}

    assert parts_in(sources()) == parts_in(f"{name.replace('.', '/')}.py" for name in _RUNTIME_USERS)


def test_a_library_that_cannot_be_loaded_is_left_alone(tree: Path) -> None:
    """After a power failure the file may be empty. The member runs from its sources, and the log says why."""
    program = (
        "from actcd import compiled; compiled.use_compiled(); import actcd.core.types;"
        " print(compiled.compiled_modules(), compiled.faults)"
    )
    said = run(program, tree)
    assert said.startswith("[] ['")
    assert str(library_path(tree / "actcd")) in said


def test_the_library_is_named_after_its_python_version() -> None:
    """Two virtual environments of one checkout may have different versions of Python."""
    assert library_path(ROOT).name.endswith(EXTENSION_SUFFIXES[0])
