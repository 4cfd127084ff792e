"""The base of the values that every put creates. Compiled, such a class costs a fifth of a named tuple."""

from __future__ import annotations

from typing import override

from mypy_extensions import mypyc_attr


@mypyc_attr(acyclic=True)
class Value:
    """An immutable object that equals those of its class with equal fields."""

    __slots__ = ()

    def fields(self) -> tuple[object, ...]:
        """Return the arguments of the constructor."""
        raise NotImplementedError

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Value) and type(self) is type(other) and self.fields() == other.fields()

    @override
    def __hash__(self) -> int:
        return hash(self.fields())

    @override
    def __repr__(self) -> str:
        return f"{type(self).__name__}{self.fields()}"
