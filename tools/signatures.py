"""List the public Python API, and find what breaks programs that were written against an earlier list.

    python -m tools.signatures      print the list

Each line is a name, or a name with its parameters. It is made from the imported objects, so it includes lazy imports,
inherited methods, and the fields of named tuples.
"""

from __future__ import annotations

import ast
import dis
import inspect
import os
from enum import EnumType
from importlib import import_module
from inspect import Parameter
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from tools.generated_text import notice

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

MODULES: Final = ("actcd.client", "actcd.archive", "actcd.extension", "actcd.testing", "actcd")
_INTERNAL_PARAMETERS: Final = frozenset(("caller", "connections", "dispatcher", "info", "pages"))
"""A class whose constructor begins with one of these is created only by actcd."""
_PROTOCOLS: Final = frozenset(
    f"__{name}__"
    for name in (
        "aenter",
        "aiter",
        "anext",
        "await",
        "bool",
        "call",
        "enter",
        "getitem",
        "index",
        "iter",
        "len",
        "next",
    )
)


def listed() -> Iterator[str]:
    """Yield the lines of the present API. A class with several names has its members under the first one."""
    seen: set[type] = set()
    for module in map(import_module, MODULES):
        for name in sorted(module.__all__):
            path, found = f"{module.__name__}.{name}", getattr(module, name)
            yield path + _signature(found)
            if isinstance(found, type) and found not in seen:
                seen.add(found)
                yield from (f"{path}.{member}" for member in _members(found))


def _members(kind: type) -> Iterator[str]:
    names: set[str] = set()
    for base in kind.__mro__:
        if base.__module__.startswith("actcd"):
            names |= {*vars(base), *inspect.get_annotations(base)}
            if inspect.isfunction(init := vars(base).get("__init__")):
                names |= {each.argval for each in dis.get_instructions(init) if each.opname == "STORE_ATTR"}
    for name in sorted(names):
        if name in _PROTOCOLS:
            yield name
        elif not name.startswith("_"):
            found = getattr(kind, name, None)
            yield name + (_signature(found) if inspect.isroutine(found) and callable(found) else "")
    if issubclass(kind, BaseException):  # programs catch it by these
        yield from (f"__mro__.{base.__name__}" for base in kind.__mro__[1:] if base not in Exception.__mro__)


def _signature(found: Any) -> str:
    """Return the parameters without their types; empty for what programs do not call."""
    if not (isinstance(found, type) or inspect.isroutine(found)) or isinstance(found, EnumType):
        return ""
    try:
        parameters = list(inspect.signature(found).parameters.values())
    except ValueError:  # inherited from a built-in class
        return ""
    if isinstance(found, type) and parameters and parameters[0].name in _INTERNAL_PARAMETERS:
        return ""
    plain = [each.replace(annotation=Parameter.empty, default=_literal(each.default)) for each in parameters]
    is_awaited = inspect.iscoroutinefunction(inspect.unwrap(found)) or inspect.iscoroutinefunction(found)
    return str(inspect.Signature(plain)) + (" -> awaited" if is_awaited else "")


def _literal(default: object) -> object:
    """Return a default whose text is the same in each process; Ellipsis for others."""
    try:
        return default if default is Parameter.empty else ast.literal_eval(repr(default))
    except SyntaxError, ValueError:
        return ...


class _Parameters(NamedTuple):
    positional: list[str]
    defaults: dict[str, str | None]
    """The default of each parameter; None if it is required. Variable ones are named with `*` and `**`."""
    by_name: set[str]
    is_awaited: bool


def _parsed(signature: str) -> _Parameters:
    (function,) = ast.parse(f"def f({signature}: pass").body
    assert isinstance(function, ast.FunctionDef)
    given = function.args
    positional = [*given.posonlyargs, *given.args]
    values = [*[None] * (len(positional) - len(given.defaults)), *given.defaults, *given.kw_defaults]
    pairs = zip((*positional, *given.kwonlyargs), values, strict=True)
    defaults = {each.arg: None if value is None else ast.unparse(value) for each, value in pairs}
    defaults |= {stars: "" for stars, each in (("*", given.vararg), ("**", given.kwarg)) if each}
    by_name = {each.arg for each in (*given.args, *given.kwonlyargs)}
    return _Parameters([each.arg for each in positional], defaults, by_name, function.returns is not None)


def _is_compatible(old: _Parameters, new: _Parameters) -> bool:
    return (
        new.is_awaited == old.is_awaited
        and (new.positional if "*" in old.defaults else new.positional[: len(old.positional)]) == old.positional
        and new.by_name >= old.by_name
        and all(default in {None, new.defaults.get(name)} for name, default in old.defaults.items())
        and all(default is not None or name in old.defaults for name, default in new.defaults.items())
    )


def breaks(recorded: Iterable[str], present: Iterable[str]) -> Iterator[str]:
    """Yield a message for each *recorded* line that the *present* ones do not keep."""
    signatures = dict(line.partition("(")[::2] for line in present)
    for line in recorded:
        name, _, old = line.partition("(")
        new = signatures.get(name)
        if new is None:
            yield f"{name} is missing"
        elif old not in {"", new} and not (new and _is_compatible(_parsed(old), _parsed(new))):
            yield f"{line} has become {f'({new}' if new else 'an attribute'}"


if __name__ == "__main__":
    os.environ["ACTCD_PURE"] = "1"  # compiled functions have no signatures
    source = f"the API of {import_module('actcd.release').VERSION}"
    print(f"# {notice(source, 'python -m tools.signatures')}", *listed(), sep="\n")
