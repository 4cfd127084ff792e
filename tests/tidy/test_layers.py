"""Imports point in one direction, and the core is pure."""

from __future__ import annotations

import ast
from functools import cache
from graphlib import TopologicalSorter
from typing import TYPE_CHECKING

import pytest

from actcd.core import errors
from actcd.services.errors import CODES
from tests.tidy.sources import EXCEPTIONS, MAY_IMPORT, PACKAGE, ROOT, _running, all_modules, modules, nodes_of, parsed
from tools import genclient

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


IMPURE = {
    "asyncio",
    "logging",
    "os",
    "pathlib",
    "queue",
    "selectors",
    "signal",
    "socket",
    "ssl",
    "subprocess",
    "threading",
    "time",
}
"""Standard modules that would make a decision depend on more than its arguments."""


def imports(path: Path) -> set[str]:
    """Return the packages that the module at *path* imports at run time, not only for type checking."""
    found: set[str] = set()
    for node in _running_imports(path):
        if isinstance(node, ast.Import):
            found |= {alias.name.removeprefix("actcd.").split(".")[0] for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module is not None:
            names = [alias.name for alias in node.names] if node.module == "actcd" else [node.module]
            found |= {name.removeprefix("actcd.").split(".")[0] for name in names}
    return found


def named_imports(path: Path) -> Iterator[str]:
    """Yield the names of all imports in the module at *path*."""
    for node in nodes_of(path):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module or ""


@cache
def _running_imports(path: Path) -> list[ast.Import | ast.ImportFrom]:
    return [node for node in _running(parsed(path)) if isinstance(node, ast.Import | ast.ImportFrom)]


@pytest.mark.parametrize("layer", sorted(MAY_IMPORT))
def test_imports_point_one_way(layer: str) -> None:
    """A module imports only layers below its own, so that the lower ones can be read without the upper ones."""
    wrong = []
    for path in modules(layer):
        module = str(path.relative_to(PACKAGE))
        for name in imports(path) & MAY_IMPORT.keys() - {layer} - MAY_IMPORT[layer]:
            if any(module.startswith(place) and name == target for place, target in EXCEPTIONS):
                continue
            wrong.append(f"{module} imports {name}")
    assert wrong == []


@pytest.mark.long
def test_all_imports_go_through_the_package() -> None:
    """Applications that embed actcd may have their own `core` or `config`.

    A module with two names would be loaded twice.
    """
    wrong = [
        f"{path.relative_to(ROOT)} imports {name}"
        for path in all_modules()
        for name in named_imports(path)
        if name.split(".")[0] in MAY_IMPORT
    ]
    assert wrong == []


def test_the_package_has_all_folders() -> None:
    """The folder actcd/ is the installed package. Five of its folders are links to the top level."""
    assert {path.parent.name for path in PACKAGE.glob("*/__init__.py")} == MAY_IMPORT.keys()
    links = {path.name: path.resolve() for path in PACKAGE.iterdir() if path.is_symlink()}
    assert links == {name: ROOT / name for name in ("actors", "config", "proto", "services", "wal")}
    assert links.keys() <= {line.removeprefix("!") for line in (ROOT / ".dockerignore").read_text().split()}


def test_modules_of_messages_import_each_other_without_circles() -> None:
    """Imports for type checking count, too. A message that would close a circle belongs in common.py."""
    graph = {f"actcd.actors.messages.{path.stem}": set(named_imports(path)) for path in modules("actors/messages")}
    assert set(TopologicalSorter(graph).static_order()) >= graph.keys()


def test_the_modules_that_run_extensions_import_each_other_without_circles() -> None:
    """Imports for type checking count, too, and so do circles through the modules of messages."""
    graph = {
        f"actcd.actors.{package}.{path.stem}": set(named_imports(path))
        for package in ("extensions", "messages")
        for path in modules(f"actors/{package}")
    }
    assert set(TopologicalSorter(graph).static_order()) >= graph.keys()


def test_the_packages_of_the_archive_import_one_way() -> None:
    """Writers and readers share the packages below them, and do not know each other."""
    levels = {"format": 0, "buckets": 1, "timelines": 2, "reading": 3, "writing": 3}
    wrong = [
        f"{path.relative_to(ROOT)} imports {name}"
        for package, level in levels.items()
        for path in modules(f"archive/{package}")
        for name in named_imports(path)
        if (other := name.removeprefix("actcd.archive.").split(".")[0]) != package and levels.get(other, -1) >= level
    ]
    assert wrong == []


def test_imports_at_run_time_form_no_circle() -> None:
    """Imports within functions count, too: they hide a circle, but do not remove it."""
    paths = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
        for layer in MAY_IMPORT
        for path in modules(layer)
    } | {f"actcd.{path.stem}".removesuffix(".__init__"): path for path in PACKAGE.glob("*.py")}

    def imported(path: Path) -> Iterator[str | None]:
        for node in _running_imports(path):
            for alias in node.names:
                if isinstance(node, ast.Import):
                    yield alias.name
                else:
                    yield name if (name := f"{node.module}.{alias.name}") in paths else node.module

    graph = {name: paths.keys() & imported(path) for name, path in paths.items()}
    assert any(graph.values())
    assert set(TopologicalSorter(graph).static_order()) == graph.keys()


def test_unit_tests_mirror_the_source() -> None:
    """The tests of a module are in the folder of the same path below tests/unit."""
    unit = ROOT / "tests" / "unit"
    folders = {path.parent.relative_to(unit) for path in unit.rglob("test_*.py")}
    assert [
        folder for folder in folders if not (PACKAGE / folder / "__init__.py").exists() and folder.parts[0] != "tools"
    ] == []


def test_core_is_pure() -> None:
    """The core uses no clock, thread, file or socket, so that a seed can replay a whole cluster."""
    wrong = [
        f"{path.relative_to(ROOT)} imports {name}"
        for path in modules("core")
        for name in sorted(imports(path) & IMPURE)
    ]
    assert wrong == []


def test_the_client_decides_without_io() -> None:
    """What the client sends next is decided apart from sockets and clocks, so that both of its forms behave alike."""
    impure = IMPURE - {"os"}  # an endpoint may stand in the environment
    drivers = {"forks.py", "log.py", "snapshot_file.py", "srv.py", "tls.py", "wire.py"}
    decisions = [path for path in (PACKAGE / "client").glob("*.py") if path.name not in drivers]
    assert [f"{path.name} imports {name}" for path in decisions for name in imports(path) & impure] == []
    assert decisions


def test_the_blocking_client_is_that_of_asyncio() -> None:
    """A mistake that is mended in one form must not stay in the other."""
    there = {path.name: path.read_text() for path in genclient.MADE.glob("*.py") if path.name != "__init__.py"}
    assert there == genclient.made(), "run: make generate"


def test_every_error_has_a_status() -> None:
    """Every error for clients is in the single table of codes."""
    named = {each for each in vars(errors).values() if isinstance(each, type) and issubclass(each, errors.EtcdError)}
    assert named - {errors.EtcdError} == CODES.keys()
