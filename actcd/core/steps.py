"""Long work as a generator, which yields where it may be paused, and returns its result.

Work between two yields is a step. It is short on any input, so that the scheduler (actors/runtime/scheduler.py) can
give the loop back in time. Small requests end in their first step.
"""

from __future__ import annotations

from collections.abc import Generator
from heapq import merge
from io import BytesIO
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, Protocol

from mypy_extensions import mypyc_attr

from actcd.core.gil import allow_switch

if TYPE_CHECKING:
    from collections.abc import Iterable


type Steps[T] = Generator[None, None, T]

ROWS_PER_STEP = 256
"""Reading this many keys takes 0.3 ms, and deleting them 2 ms."""

BYTES_PER_STEP = 1 << 20
"""Reading or copying this much of the values takes up to 1 ms."""

_COMPARISONS_PER_ROW: Final = 16
"""Sorting this many items takes about as long as reading a row."""
_JOINED_STEPS_MAX: Final = 8
"""A single join is the fastest way to copy, and may take this many steps' bytes."""


class Client(Protocol):
    """The call that waits for a job."""

    @property
    def peer(self) -> str:
        """The client's address."""

    @property
    def done(self) -> bool:
        """Whether the result is no longer needed, which cancels the job."""


@mypyc_attr(acyclic=True)
class Meter:
    """Counts the work of the current step."""

    __slots__ = ("_rows_count", "_size_bytes")

    def __init__(self) -> None:
        self._rows_count = 0
        self._size_bytes = 0

    def spend(self, rows_count: int, size_bytes: int = 0) -> None:
        self._rows_count += rows_count
        self._size_bytes += size_bytes

    @property
    def is_full(self) -> bool:
        return self._rows_count >= ROWS_PER_STEP or self._size_bytes >= BYTES_PER_STEP

    def ends_step(self) -> bool:
        """Return True if the caller has to yield now, and begin the next step."""
        if not self.is_full:
            return False
        self._rows_count = self._size_bytes = 0
        return True


def finish[T](steps: Steps[T]) -> T:
    """Run *steps* to their end, and return their result. Only other threads run between them."""
    while True:
        try:
            next(steps)
            allow_switch()
        except StopIteration as stop:
            result: T = stop.value
            return result


def next_rows[T](items: Iterable[T], count_max: int = 0) -> list[T]:
    """Return as many *items* as one step takes, and at most *count_max* unless that is 0."""
    return list(islice(items, min(count_max or ROWS_PER_STEP, ROWS_PER_STEP)))


def next_keys(keys: Iterable[bytes], count_max: int = 0) -> list[bytes]:
    """Return at most *count_max* *keys*, by default a step's number, and stop at a step's bytes: keys can be large."""
    some: list[bytes] = []
    left_bytes = BYTES_PER_STEP
    for key in islice(keys, count_max or ROWS_PER_STEP):
        some.append(key)
        left_bytes -= len(key)
        if left_bytes <= 0:
            break
    return some


def joined(pieces: list[bytes]) -> Steps[bytes]:
    """Return the concatenation of *pieces*. Large ones are freed one by one, because freeing a GiB takes 0.1 s."""
    if size_of(pieces) <= _JOINED_STEPS_MAX * BYTES_PER_STEP:
        return b"".join(pieces)
    whole, meter = BytesIO(), Meter()
    pieces.reverse()
    while pieces:
        meter.spend(1, whole.write(pieces.pop()))
        if meter.ends_step():
            yield
    return whole.getvalue()


def size_of(pieces: list[bytes]) -> int:
    size_bytes = 0
    for piece in pieces:
        size_bytes += len(piece)
    return size_bytes


def sorted_positions(values: list[Any], *, reverse: bool, count_max: int = 0) -> Steps[list[int]]:
    """Return the positions of *values* in the order of a stable sort; only the first *count_max* unless that is 0."""
    value_at, run_length = values.__getitem__, _COMPARISONS_PER_ROW * ROWS_PER_STEP
    runs: list[list[int]] = []
    for first in range(0, len(values), run_length):
        if runs:
            yield
        runs.append(sorted(range(first, min(first + run_length, len(values))), key=value_at, reverse=reverse))
    if len(runs) == 1:
        return runs[0][: count_max or None]
    positions: list[int] = []
    merged = islice(merge(*runs, key=value_at, reverse=reverse), count_max or None)
    while some := next_rows(merged):
        positions += some
        yield
    return positions
