"""Finds the places where two texts differ. Pure.

The texts are split at a part that both have, and so on for each half. That takes about linear time for values of
megabytes, with or without lines, where difflib takes quadratic time. The texts are always equal between the places,
but a place may be longer than necessary.
"""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

GAP_MIN: Final = 20
"""Equal characters between two places. Closer differences are one place."""
_FRACTIONS: Final = sorted((0.05 + 0.9 * (step * 0.618 % 1) for step in range(24)), key=lambda each: abs(each - 0.5))
"""Where in a text a common part is sought. Their distances differ, so that they meet different parts of equal lines."""


class Place(NamedTuple):
    start: int
    """In the first text."""
    old: str
    new: str


def differences(old: str, new: str, start: int = 0) -> Iterator[Place]:
    """Yield the places whose replacement turns *old*, which begins at *start*, into *new*."""
    head = _equal_count(old, new)
    old, new, start = old[head:], new[head:], start + head
    tail = _equal_count(reversed(old), reversed(new))
    old, new = old[: len(old) - tail], new[: len(new) - tail]
    if common := _common_part(old, new):
        old_at, new_at, length = common
        yield from differences(old[:old_at], new[:new_at], start)
        yield from differences(old[old_at + length :], new[new_at + length :], start + old_at + length)
    elif old or new:
        yield Place(start, old, new)


def _equal_count(first: Iterable[str], second: Iterable[str]) -> int:
    count = 0
    for one, other in zip(first, second, strict=False):
        if one != other:
            break
        count += 1
    return count


def _common_part(old: str, new: str) -> tuple[int, int, int] | None:
    """Return where a part begins in both texts, and its length.

    Values repeat themselves, so a part that each text has only once is preferred. Of any other, the nearest occurrence
    is taken.
    """
    short, long = sorted((old, new), key=len)
    parts = _parts_in(short, long)
    if not (first := next(parts, None)):
        return None
    unique = (each for each in chain([first], parts) if _is_unique(each[1], short) and _is_unique(each[1], long))
    at, part = next(unique, first)
    found = (long.find(part, at), long.rfind(part, 0, at + len(part)))
    other_at = min((each for each in found if each >= 0), key=lambda each: abs(each - at))
    return (at, other_at, len(part)) if short is old else (other_at, at, len(part))


def _is_unique(part: str, text: str) -> bool:
    return text.find(part, text.find(part) + 1) < 0


def _parts_in(short: str, long: str) -> Iterator[tuple[int, str]]:
    """Yield some parts of *short* that are in *long*, each with its start. The first ones are near the middle."""
    if len(short) < GAP_MIN:
        return
    for fraction in _FRACTIONS:
        at, length = int((len(short) - GAP_MIN) * fraction), GAP_MIN
        while at + length <= len(short) and (part := short[at : at + length]) in long:
            yield at, part
            length *= 2
