"""The advice for a Python that has to build the binding of LevelDB."""

import shutil
import subprocess
import sys
import sysconfig

import pytest

import hatch_build
from tools import install, leveldb_binding

HEADER = "namespace leveldb { struct Comparator { virtual ~Comparator(); }; }"
LIBRARY = "#include <leveldb/comparator.h>\nleveldb::Comparator::~Comparator() {}"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The packages and headers of a Python without a wheel, on a machine without a compiler."""
    monkeypatch.setattr(leveldb_binding, "WHEELS_MAX", (3, sys.version_info.minor - 1))
    monkeypatch.setattr(sysconfig, "get_path", lambda _name: str(tmp_path))
    monkeypatch.setenv("CXX", str(tmp_path / "missing"))
    return tmp_path


def test_one_line_names_the_packages_before_anything_is_installed(folder, capsys):
    (folder / "Python.h").touch()
    assert install.main([str(folder / "nothing")]) == 1
    (line,) = capsys.readouterr().err.splitlines()
    assert "`apt install g++ libleveldb-dev`" in line
    assert "`brew install leveldb " in line
    assert f"use Python 3.{sys.version_info.minor - 1}, which needs neither" in line


def test_missing_headers_of_python_are_named_too(folder):
    assert f"libleveldb-dev python3.{sys.version_info.minor}-dev`" in leveldb_binding.advice()


def test_a_python_with_wheels_needs_nothing(folder, monkeypatch):
    monkeypatch.setattr(leveldb_binding, "WHEELS_MAX", sys.version_info[:2])
    assert leveldb_binding.advice() == ""


def test_an_installed_binding_needs_nothing(folder):
    (folder / "plyvel").mkdir()
    assert leveldb_binding.advice() == ""


@pytest.fixture
def hook(tmp_path, monkeypatch):
    """The hook of a plain build, on a machine that cannot build the binding."""
    (tmp_path / "tools").mkdir()
    (tmp_path / "tools" / "leveldb_binding.py").write_text("def advice(): return 'Install LevelDB.'")
    monkeypatch.setenv("ACTCD_PURE", "1")
    return hatch_build.CompileHook(str(tmp_path), {}, None, None, "", "wheel")


def test_a_build_in_the_target_environment_ends_with_the_advice(hook, tmp_path, monkeypatch):
    """As pip's, which has the build's packages elsewhere."""
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    with pytest.raises(SystemExit, match="Install LevelDB"):
        hook.dependencies()


def test_a_build_in_its_own_environment_gives_the_advice_and_goes_on(hook, monkeypatch):
    """As uv's, which cannot see a binding in the target environment or in uv's cache."""
    said = []
    monkeypatch.setattr(hatch_build, "say", said.append)
    assert hook.dependencies() == []
    assert said == ["Install LevelDB. Ignore this if plyvel is installed already."]


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("c++"), reason="there is no C++ compiler")
def test_a_library_without_type_information_needs_the_flag_of_the_advice(tmp_path, monkeypatch):
    """Such is Homebrew's. plyvel would be built without an error, and fail at its import."""
    (tmp_path / "leveldb").mkdir()
    (tmp_path / "leveldb" / "comparator.h").write_text(HEADER)
    (tmp_path / "library.cpp").write_text(LIBRARY)
    for command in ("c++ -fPIC -fno-rtti -I. -c library.cpp", "ar rcs libleveldb.a library.o"):
        subprocess.run(command.split(), cwd=tmp_path, check=True)
    monkeypatch.setenv("LDFLAGS", f"-L{tmp_path}")
    monkeypatch.setenv("CPPFLAGS", f"-I{tmp_path}")
    assert not leveldb_binding.can_build()
    monkeypatch.setenv("CPPFLAGS", f"-fno-rtti -I{tmp_path}")
    assert leveldb_binding.can_build()
