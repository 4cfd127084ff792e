"""Checks whether this machine can build plyvel, the binding of LevelDB, for a Python that has no wheel of it.

An installer would fail with pages of the compiler's output, or install a module that cannot be imported.  Uses only the
standard library, because it runs before anything is installed.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import sysconfig
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

WHEELS_MAX: Final = (3, 14)
"""The newest Python for which a build of plyvel has wheels."""

PROBE: Final = """
#include <Python.h>
#include <leveldb/comparator.h>
struct Order : leveldb::Comparator { ~Order(); };
Order::~Order() {}
static PyModuleDef module = {PyModuleDef_HEAD_INIT, "probe"};
PyMODINIT_FUNC PyInit_probe() { return PyModule_Create(&module); }
"""
"""Like plyvel, it extends a class of LevelDB.  That needs -fno-rtti if LevelDB was built so, as Homebrew's is."""

HOMEBREW: Final = (
    'brew install leveldb && export CPPFLAGS="-fno-rtti -I$(brew --prefix)/include" LDFLAGS="-L$(brew --prefix)/lib"'
)


def advice() -> str:
    """Return a line that says what to install before plyvel; empty if nothing is missing."""
    is_installed = Path(sysconfig.get_path("platlib"), "plyvel").is_dir()
    if sys.version_info[:2] <= WHEELS_MAX or is_installed or can_build():
        return ""
    version, with_wheels = "{}.{}".format(*sys.version_info), "{}.{}".format(*WHEELS_MAX)
    headers = "" if Path(sysconfig.get_path("include"), "Python.h").exists() else f" python{version}-dev"
    return (
        f"On Python {version}, actcd needs a C++ compiler and LevelDB's headers: "
        f"on Debian, run `apt install g++ libleveldb-dev{headers}`; with Homebrew, run `{HOMEBREW}`. "
        f"Or use Python {with_wheels}, which needs neither: `uv python install {with_wheels}` installs it."
    )


def can_build() -> bool:
    """Whether a module that uses LevelDB can be compiled and imported, with the settings that setuptools reads."""
    default, *linking = shlex.split(sysconfig.get_config_var("LDCXXSHARED"))
    flags = (
        os.environ.get("CXXFLAGS", sysconfig.get_config_var("CFLAGS")),
        sysconfig.get_config_var("CCSHARED"),
        os.environ.get("CPPFLAGS", ""),
        os.environ.get("LDFLAGS", ""),
    )
    compiler = [*shlex.split(os.environ.get("CXX", default)), *linking, *shlex.split(" ".join(flags))]
    commands = (
        [*compiler, f"-I{sysconfig.get_path('include')}", "probe.cpp", "-lleveldb", "-o", "probe.so"],
        [sys.executable, "-c", "import sys; sys.path.insert(0, '.'); import probe"],
    )
    with TemporaryDirectory() as folder:
        Path(folder, "probe.cpp").write_text(PROBE, "utf-8")
        try:
            for command in commands:
                subprocess.run(command, cwd=folder, capture_output=True, check=True)
        except OSError, subprocess.CalledProcessError:
            return False
    return True
