"""Docstrings have contents of their own, and the modules that they name exist."""

from __future__ import annotations

import ast
import re

from tests.tidy.sources import MAY_IMPORT, ROOT, all_modules, modules, nodes_of

ELSEWHERE = re.compile(r"See [\w.`]+(\(\))?\.?")
MODULE = re.compile(r"\w+\.py\b")


def test_no_docstring_only_points_elsewhere() -> None:
    """``@override`` marks a method whose base class describes it. A reference without such a link gets out of date."""
    found = [
        f"{path.relative_to(ROOT)}:{node.lineno}"
        for layer in MAY_IMPORT
        for path in modules(layer)
        for node in nodes_of(path)
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        if ELSEWHERE.fullmatch(str(node.value.value))
    ]
    assert found == []


def test_named_modules_exist() -> None:
    """Renaming a module must not leave its old name in docstrings."""
    names = {path.name for path in all_modules()}
    missing = [
        f"{path.relative_to(ROOT)} names {name}"
        for layer in MAY_IMPORT
        for path in modules(layer)
        for name in MODULE.findall(path.read_text())
        if name not in names
    ]
    assert missing == []
