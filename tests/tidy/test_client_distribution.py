"""The distribution actcd-client contains all that its modules import."""

import ast
import runpy
import sys
import tomllib

import pytest

from tests.tidy.test_layers import ROOT, _running, parsed

FOLDER = ROOT / "packaging" / "client"
LIBRARIES = {"google", "hpack", "dns", "cryptography", "torch"}
"""Its dependencies, its extra, and the program that loads its backend."""


def test_its_modules_import_only_each_other_and_its_dependencies():
    pytest.importorskip("hatchling")
    patterns = runpy.run_path(str(FOLDER / "hatch_build.py"))["MODULES"]
    paths = {path for pattern in patterns for path in ROOT.glob(pattern) if path.suffix == ".py"}
    missing = set()
    for path in paths:
        for node in _running(parsed(path)):
            names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom):
                names = [node.module, *(f"{node.module}.{alias.name}" for alias in node.names)]
            for name in names:
                top = name.partition(".")[0]
                module = ROOT.joinpath(*name.split(".")).with_suffix(".py").resolve()
                is_left_out = module.exists() and module not in paths
                if is_left_out or top not in {"actcd", *LIBRARIES, *sys.stdlib_module_names}:
                    missing.add(f"{path.relative_to(ROOT)} imports {name}")
    assert len(paths) > 50
    assert missing == set()


def test_it_has_the_version_of_actcd():
    ours, whole = (tomllib.loads((each / "pyproject.toml").read_text())["project"] for each in (FOLDER, ROOT))
    assert [ours[name] for name in ("version", "requires-python")] == [whole["version"], whole["requires-python"]]
