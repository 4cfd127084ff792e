"""Loads the compiled modules of the hot path, if they exist, from a single library (see tools/compiled.py).

The name of the library contains a digest of its sources.  If the sources have changed, no library has the right name,
and the Python modules are used.  So edited code always takes effect, without a comparison of file times.
"""

from __future__ import annotations

import os
import sys
from functools import cache
from hashlib import blake2b
from importlib import import_module
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, ModuleSpec
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from types import ModuleType

ROOT: Final = Path(__file__).parent
"""Directory of the package actcd."""
PACKAGES: Final = ("actors", "client", "core", "files", "inputs", "net", "proto", "services", "storage", "wal")
"""The sources of the library: the packages of compiled modules, and all packages that they may import."""

GROUP: Final = "actcd"
"""Name of mypyc's group of modules in the library."""

INIT: Final = "init_"
"""Prefix of the functions that create modules: that of ``a.b`` is ``init_a___b``."""

_RUNTIME_USERS: Final = ("actcd.core.mvcc.index.row_block", "actcd.core.wire.varint")
"""For each part of librt that the library uses, a module that imports it, and no other compiled module."""

PLAIN_MARK: Final = "actcd/plain.txt"
"""Marks a wheel that was built with ACTCD_PURE. pip and uv cache a commit's wheel without regard to the variable."""
_PLAIN_WHEEL: Final = (
    "this installation was built with ACTCD_PURE=1, or taken from the cache of such a build: install it again with "
    "pip's --force-reinstall --no-cache-dir or uv's --reinstall --no-cache, or set ACTCD_PURE=1 for the start, too"
)


def library_path(root: Path) -> Path:
    """Return the path of the library for the sources of the package *root*, whether it exists or not."""
    digest = blake2b(digest_size=8)
    for package in PACKAGES:
        for path in _sources(os.path.join(root, package)):  # noqa: PTH118 - takes half the time of Path, at each start
            with open(path, "rb", buffering=0) as source:  # noqa: PTH123 - see above
                digest.update(source.read())
    return root / "daemon" / f"hot_path-{digest.hexdigest()}{EXTENSION_SUFFIXES[0]}"


def _sources(folder: str) -> Iterator[str]:
    for entry in sorted(os.scandir(folder), key=lambda entry: entry.name):
        if entry.name.endswith(".py"):
            yield entry.path
        elif entry.name != "__pycache__" and entry.is_dir():
            yield from _sources(entry.path)


@cache
def use_compiled() -> None:
    """Load the modules of the hot path from the library from now on.  Call it before any of them is imported.

    The Python modules are used instead if there is no library for these sources, if ACTCD_PURE is set, or if one of
    them is imported already, because compiled modules depend on each other.
    """
    if os.environ.get("ACTCD_PURE"):
        return
    path = library_path(ROOT)
    if not path.exists():  # hides errors: the sources run instead
        if (ROOT.parent / PLAIN_MARK).exists():  # hides errors: it only selects a warning
            faults.append(_PLAIN_WHEEL)
        return
    try:
        compiled = Compiled(path)
    except ImportError as error:  # built for another machine, or truncated by a power failure
        faults.append(str(error))
        return
    if compiled.modules.isdisjoint(sys.modules):
        sys.meta_path.insert(0, compiled)
        _check_runtime(compiled)


def _check_runtime(compiled: Compiled) -> None:
    """Stop using the library if the installed librt has another binary interface than the one it was compiled for."""
    for name in sorted(compiled.modules.intersection(_RUNTIME_USERS)):
        try:
            import_module(name)
        except ValueError as error:
            sys.meta_path.remove(compiled)
            sys.modules.pop(name, None)
            faults.append(f"{error}: install actcd again")
            return


faults: Final[list[str]] = []
"""Unexpected reasons why the library is not in use.  They are logged later, when there is a logger."""


def compiled_modules() -> list[str]:
    """Return the names of the compiled modules in use."""
    return [
        name for finder in sys.meta_path if isinstance(finder, Compiled) for name in finder.modules & sys.modules.keys()
    ]


class Compiled:
    """An import hook for the modules of the library at *path*.  Raises ImportError if that cannot be loaded."""

    def __init__(self, path: Path) -> None:
        """Load the library, without running any of its modules."""
        self._path = str(path)
        name = f"{GROUP}__mypyc"
        sys.modules[name] = made = self._load(name)  # where its modules look for it
        self.modules = {name.removeprefix(INIT).replace("___", ".") for name in vars(made) if name.startswith(INIT)}

    def _load(self, name: str) -> ModuleType:
        """Return the module *name* of the library, or the library itself."""
        made = ExtensionFileLoader(name, self._path).create_module(ModuleSpec(name, None, origin=self._path))
        assert made is not None
        sys.modules.pop(name, None)
        return made

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:  # noqa: ARG002 - Python's interface
        """Return the spec of the module *name* if the library contains it."""
        return ModuleSpec(name, self, origin=self._path) if name in self.modules else None  # type: ignore[arg-type]  # by its methods

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the module, whose code has run by then."""
        return self._load(spec.name.replace(".", "___"))

    def exec_module(self, module: ModuleType) -> None:
        """Name the loader of its spec in the module. Python 3.15 warns of another one when it formats a traceback."""
        module.__loader__ = self  # type: ignore[assignment]  # by its methods
