"""Constructs that mypyc has compiled wrongly.  They are part of each library, where tools/hazards.py probes them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tools.hazard_base import Interpreted

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


class Holder:
    """Has attributes that are replaced."""

    def __init__(self) -> None:
        self.value: object = None
        self.pair: tuple[int, object] = (0, None)

    def replace(self, value: object) -> None:
        self.value = value

    def replace_pair(self, value: object) -> None:
        self.pair = (1, value)


class Referred(Interpreted):
    """Has an interpreted base class, like an actor."""

    def __init__(self) -> None:
        self.itself: object = None


def scan(before: object, file: object, after: object) -> Iterator[object]:
    yield None
    yield [before, file, after]


def closure(before: object, file: object, after: object) -> Callable[[], object]:
    return lambda: [before, file, after]
