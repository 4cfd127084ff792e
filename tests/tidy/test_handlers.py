"""No actor drops a message by accident."""

import ast

import pytest

from tests.tidy.sources import ROOT, modules, parsed

OPEN_TYPES = {"object", "Any"}
"""Annotations that are no union, so that mypy cannot count their cases. Extensions have them."""


def silent_matches(tree):
    """Yield the line of each match on a typed parameter `message` whose last case does not pass all others on."""
    for function in ast.walk(tree):
        if not isinstance(function, ast.FunctionDef):
            continue
        types = [ast.unparse(each.annotation) for each in function.args.args if each.arg == "message"]
        if not types or OPEN_TYPES & set(types[0].split(" | ")):
            continue
        for match in ast.walk(function):
            if isinstance(match, ast.Match) and ast.unparse(match.subject) == "message":
                last = ast.unparse(match.cases[-1])
                if not (last.startswith("case _:") and "(message)" in last):
                    yield match.lineno


def test_each_match_on_messages_ends_with_assert_never_or_another_handler():
    paths = [path for layer in ("actors", "archive", "daemon", "proxy") for path in modules(layer)]
    paths = [path for path in paths if "match message:" in path.read_text()]
    assert paths
    assert [f"{path.relative_to(ROOT)}:{line}" for path in paths for line in silent_matches(parsed(path))] == []


@pytest.mark.parametrize(
    ("last", "lines"), [("B(): take(message)", [2]), ("_: pass", [2]), ("_: assert_never(message)", [])]
)
def test_a_silent_match_is_found(last, lines):
    source = f"def handle(message: A | B):\n match message:\n  case A(): pass\n  case {last}"
    assert list(silent_matches(ast.parse(source))) == lines
