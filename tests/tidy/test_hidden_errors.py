"""No code takes a failing disk or a lack of permission for a missing file."""

import ast

import pytest

from tests.tidy.sources import MAY_IMPORT, PACKAGE, ROOT, modules

METHODS = {"exists", "is_file", "is_dir", "is_symlink", "is_socket", "is_fifo", "is_char_device", "is_block_device"}
FUNCTIONS = {"os.F_OK", *(f"os.path.{name}" for name in ("exists", "lexists", "isfile", "isdir", "islink"))}
MARK = "hides errors: "
"""Begins the reason why that does no harm, in a comment on the same line or the one before."""


def hiding_lines(source):
    """Yield the numbers of the lines that hide errors without a reason."""
    lines = ["", *source.splitlines()]
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Attribute(ast.Name("entry"), "is_file" | "is_dir")):  # os.DirEntry raises them
                continue
            case ast.Call(ast.Attribute(attr=name), []) if name in METHODS:
                pass
            case ast.Attribute(attr=name) if name in {"glob", "rglob"} or (
                name.startswith(("is", "exists", "lexists", "F_OK")) and ast.unparse(node) in FUNCTIONS
            ):
                pass
            case _:
                continue
        before = lines[node.lineno - 1].lstrip()
        if MARK not in lines[node.lineno] and not before.startswith(f"# {MARK}"):
            yield node.lineno


@pytest.mark.long
def test_the_source_asks_for_files_with_functions_that_raise_errors():
    """They are in actcd/files/status.py."""
    paths = [*PACKAGE.glob("*.py"), *(path for layer in MAY_IMPORT for path in modules(layer))]
    assert [f"{path.relative_to(ROOT)}:{line}" for path in paths for line in hiding_lines(path.read_text())] == []


def test_the_check_finds_each_form():
    found = ["a.exists()", "a.is_dir(follow_symlinks=False)", "a.glob(b)", "map(os.path.isfile, a)", "f(a, os.F_OK)"]
    allowed = ["fs.exists(a)", "exists(a)", f"a.exists()  # {MARK}b", f"# {MARK}b", "a.exists()"]
    assert sorted(hiding_lines("\n".join([*allowed, *found]))) == [6, 7, 8, 9, 10]
