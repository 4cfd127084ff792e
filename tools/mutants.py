"""`make mutants`: runs mutmut on the copy of the source in the working directory, and prints the survivors."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final

import libcst as cst
from libcst import matchers as m
from mutmut.__main__ import cli
from mutmut.configuration import config
from mutmut.mutation.data import SourceFileMutationData
from mutmut.mutation.diff_apply import get_diff_for_mutant
from mutmut.mutation.mutators import mutation_operators
from mutmut.stats import status_by_exit_code

PATHS: Final = [Path("actcd", name.removeprefix("actcd/")) for name in os.environ["FILES"].split()]
TESTS, FUNCTIONS = os.environ["TESTS"].split(), os.environ["FUNCTIONS"].split()
OPPOSITES: Final = {"any": "all", "all": "any", "min": "max", "max": "min"}
STEP: Final = m.Expr(m.Call() | m.Yield()) | m.Raise() | m.Del() | m.AugAssign() | m.Assign([m.AssignTarget(~m.Name())])
PROPERTY: Final = r"@(\w*property)\n    def (\w+)", r"\2 = \1(lambda self: self.get_\2())\n    def get_\2"


def mistakes(node: Any) -> Iterator[Any]:
    """Yield the mutants that mutmut lacks: opposites, half a condition, one iteration, and missing or swapped steps."""
    if m.matches(node, m.Name()) and node.value in OPPOSITES:
        yield cst.Name(OPPOSITES[node.value])
    if m.matches(node, m.BooleanOperation()):
        yield from (cst.parse_expression(f"({cst.Module([]).code_for_node(half)})") for half in (node.left, node.right))
    if m.matches(node, m.While() | m.For()):
        yield node.with_deep_changes(node.body, body=[*node.body.body, cst.parse_statement("break")])
    if m.matches(node, STEP):
        yield cst.Pass()
    lines = node.body if m.matches(node, m.IndentedBlock()) else []
    for at in range(len(lines) - 1):
        if all(m.matches(line, m.SimpleStatementLine([m.Expr(m.Call())])) for line in lines[at : at + 2]):
            yield node.with_changes(body=[*lines[:at], lines[at + 1], lines[at], *lines[at + 2 :]])


mutation_operators.append((cst.CSTNode, "mistakes", mistakes))  # outside main, because mutmut's workers need these, too
config().only_mutate = [str(path) for path in PATHS]
has_folder = any(Path(name).is_dir() for name in TESTS)
config().pytest_add_cli_args_test_selection = [*TESTS, "-m", "not long"] if has_folder else TESTS
# Parallel runs of pytest delete each other's temporary files in a shared folder, which would count as a kill.
os.register_at_fork(after_in_child=lambda: os.environ.update(PYTEST_DEBUG_TEMPROOT=mkdtemp(dir=Path.cwd())))

if __name__ == "__main__":
    wrong = [str(path) for path in PATHS if not (path.is_file() and path.resolve().is_relative_to(Path.cwd()))]
    wrong = wrong or [name for name in FUNCTIONS if not any(f"def {name}(" in path.read_text() for path in PATHS)]
    if wrong or not PATHS or not TESTS:
        raise SystemExit(f"no such module or function: {', '.join(wrong)}" if wrong else "FILES and TESTS are needed")
    for path in PATHS:  # mutmut skips decorated functions
        path.write_text(re.sub(*PROPERTY, path.read_text().replace("@override", "")))
    cli(["run", *(f"*{name}__mutmut_*" for name in FUNCTIONS or [""])], standalone_mode=False)
    for path in PATHS:
        (data := SourceFileMutationData(path=path)).load()
        results = {name: status_by_exit_code[code] for name, code in data.exit_code_by_key.items() if code is not None}
        for name in (missed := [name for name, result in results.items() if result != "killed"]):
            print(f"\n{name}: {results[name]}", *get_diff_for_mutant(name, path=path).splitlines()[3:], sep="\n")
        print(f"\n{path}: {len(missed)} of {len(results)} mutants were not killed")
