"""Finds the statements, functions and exception handlers that never ran."""

from __future__ import annotations

import ast
from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Sequence

KINDS: Final = ("statements", "functions", "handlers")


class Place(NamedTuple):
    """A statement, function or handler, with the text of its first line."""

    kind: str
    file: str
    line: int
    text: str
    has_run: bool


def _is_declaration(node: ast.AST) -> bool:
    match node:
        case ast.Expr(ast.Constant()) | ast.Global() | ast.Nonlocal() | ast.AnnAssign(value=None):
            return True
        case ast.If(ast.Name("TYPE_CHECKING")) | ast.Raise(ast.Name("NotImplementedError")):
            return True
    return False


def _statements(node: ast.AST) -> Iterator[ast.stmt]:
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr) and not _is_declaration(child):
            if isinstance(child, ast.stmt):
                yield child
            yield from _statements(child)


def places(file: str, source: str, executed_lines: Container[int]) -> Iterator[Place]:
    """Yield the places of a file. Only the body of a handler counts, because any exception runs its first line."""
    texts = source.split("\n")

    def place(kind: str, line: int, body: Sequence[ast.stmt]) -> Place:
        lines = (line for each in body for line in range(each.lineno, (each.end_lineno or each.lineno) + 1))
        return Place(kind, file, line, texts[line - 1].strip(), any(line in executed_lines for line in lines))

    for node in _statements(ast.parse(source)):
        yield place("statements", node.lineno, [node])
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and (body := list(_statements(node))):
            yield place("functions", node.lineno, body)
        if isinstance(node, ast.Try | ast.TryStar):
            yield from (place("handlers", each.lineno, each.body) for each in node.handlers)


def missed(found: Sequence[Place], kind: str) -> str:
    """List the places of a *kind* that never ran."""
    return "".join(
        f"{each.file}:{each.line}: {each.text}\n" for each in found if each.kind == kind and not each.has_run
    )


def table(found: Sequence[Place]) -> str:
    """Count the places that never ran, for each folder of the package."""
    counts = Counter(
        (folder, each.kind, each.has_run)
        for each in found
        for folder in ("/".join(each.file.split("/")[:-1][:2]), "all")
    )
    rows = [f"{'never ran':18}" + "".join(f"{kind:>18}" for kind in KINDS)]
    for folder in sorted({folder for folder, _, _ in counts}):
        pairs = [(counts[folder, kind, False], counts[folder, kind, True]) for kind in KINDS]
        rows.append(f"{folder:18}" + "".join(f"{never:9} of {never + ran:5}" for never, ran in pairs))
    return "\n".join(rows)
