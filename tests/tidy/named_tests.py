"""Finds the tests that a document names."""

from __future__ import annotations

import ast
import re

from tests.tidy.sources import ROOT

NAMED = re.compile(r"`((?:\w+/)+test_\w+\.py)::(test_\w+)`")


def names_in(path: str) -> set[str]:
    """Return the names of the tests in the module at *path*."""
    tree = ast.parse((ROOT / "tests" / path).read_text())
    return {node.name for node in tree.body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
