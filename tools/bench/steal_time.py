"""Reports when the host of a virtual machine withholds its processors, which distorts the longest latencies most."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

NOTED_SHARE_MIN: Final = 0.01
_STEAL_COLUMN: Final = 7


@contextmanager
def noting_steal_time() -> Iterator[None]:
    """Print the stolen share of the processor time during the block, unless it is negligible."""
    stolen_share = watch_steal_time()
    yield
    if (share := stolen_share()) >= NOTED_SHARE_MIN:
        print(f"  the host withheld {share:.0%} of the processor time during these figures (steal time)", flush=True)


def watch_steal_time() -> Callable[[], float]:
    """Return a function that returns the stolen share of the processor time since this call."""
    stolen_before, all_before = _ticks()

    def share() -> float:
        stolen_after, all_after = _ticks()
        return (stolen_after - stolen_before) / max(all_after - all_before, 1)

    return share


def _ticks() -> tuple[int, int]:
    """Return stolen and total ticks of all processors; zeros on systems other than Linux."""
    try:
        ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1 : _STEAL_COLUMN + 2]]
    except FileNotFoundError:
        return 0, 0
    return ticks[_STEAL_COLUMN], sum(ticks)
