"""Reports of the progress of long work. Commands show them on a terminal, and members log them."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


ReportProgress = Callable[[str, int, int], None]
"""Is called often, with the stage, the amount done in it, and its total, or 0 if that is unknown.

The name of a stage begins with its unit, as in "bytes read" or "rows deleted".
"""

_ITEMS_PER_REPORT: Final = 100


def ignore_progress(_stage: str, _done: int, _total: int) -> None:
    pass


def counted[T](items: Iterable[T], progress: ReportProgress, stage: str, total: int = 0) -> Iterator[T]:
    """Yield *items*, and report their number."""
    for count, item in enumerate(items, 1):
        yield item
        if not count % _ITEMS_PER_REPORT:
            progress(stage, count, total)
