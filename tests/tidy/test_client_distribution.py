"""The distribution actcd-client contains all that its modules import."""

import ast
import runpy
import shutil
import sys
import tomllib
import zipfile

import pytest

from tests.tidy.sources import PACKAGE, ROOT, _running, parsed

FOLDER = ROOT / "packaging" / "client"
LIBRARIES = {"google", "hpack", "dns", "cryptography", "torch"}
"""Its dependencies, its extra, and the program that loads its backend."""


def test_its_modules_import_only_each_other_and_its_dependencies():
    pytest.importorskip("hatchling")
    patterns = runpy.run_path(str(FOLDER / "hatch_build.py"))["MODULES"]
    paths = {path for pattern in patterns for path in PACKAGE.glob(pattern) if path.suffix == ".py"}
    missing = set()
    for path in paths:
        for node in _running(parsed(path)):
            names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom):
                names = [node.module, *(f"{node.module}.{alias.name}" for alias in node.names)]
            for name in names:
                top = name.partition(".")[0]
                module = ROOT.joinpath(*name.split(".")).with_suffix(".py")
                is_left_out = module.exists() and module not in paths
                if is_left_out or top not in {"actcd", *LIBRARIES, *sys.stdlib_module_names}:
                    missing.add(f"{path.relative_to(ROOT)} imports {name}")
    assert len(paths) > 50
    assert missing == set()


def test_its_wheel_from_the_source_package_of_actcd_equals_that_from_the_repository(tmp_path):
    sdist, wheel = (pytest.importorskip(f"hatchling.builders.{name}") for name in ("sdist", "wheel"))
    for file in sdist.SdistBuilder(str(ROOT)).recurse_included_files():
        copy = tmp_path / "source" / file.distribution_path
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file.path, copy)

    def content(folder):
        [path] = wheel.WheelBuilder(str(folder)).build(directory=str(tmp_path), versions=["standard"])
        with zipfile.ZipFile(path) as built:
            return {each.filename: each.CRC for each in built.infolist()}

    assert content(tmp_path / "source/packaging/client") == content(FOLDER)


def test_it_has_the_version_of_actcd():
    ours, whole = (tomllib.loads((each / "pyproject.toml").read_text())["project"] for each in (FOLDER, ROOT))
    assert ours["version"] == whole["version"]
    assert ours["requires-python"] == whole["requires-python"].partition(",")[0], "only the server has an upper bound"
