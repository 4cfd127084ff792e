"""Output of tools: tables, sizes and progress.

Results go to standard output.  Progress goes to standard error, and only if that is a terminal.
"""

from __future__ import annotations

import sys
import time
from typing import TYPE_CHECKING, Protocol, Self

from actcd.core.printable import printable_lines
from actcd.core.sizes import human_size

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

QUIET_S = 0.5
"""Shorter operations show no progress."""
_REDRAW_S = 0.1
_BAR_WIDTH = 30


class Terminal(Protocol):
    """The output for progress."""

    def write(self, text: str, /) -> object:
        """Write *text*."""

    def flush(self) -> object:
        """Flush the output."""

    def isatty(self) -> bool:
        """Return whether it is a terminal."""


class ProgressLine:
    """Shows the progress of a long command on a terminal line, which is removed at the end.  A context manager."""

    def __init__(self, terminal: Terminal | None = None, clock_s: Callable[[], float] = time.monotonic) -> None:
        self._terminal = sys.stderr if terminal is None else terminal
        self._clock_s = clock_s
        self._on = self._terminal.isatty()
        self._began_s = clock_s()
        """When the current stage began."""
        self._due_s = self._began_s + QUIET_S
        self._is_shown = False
        self._what = ""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()

    def clear(self) -> None:
        """Remove the line, so that other output can follow."""
        if self._is_shown:
            self._show("")

    def __call__(self, what: str, count: int, total: int = 0) -> None:
        """Report that *count* of *what* are done, out of *total* if that is known."""
        if not self._on:
            return
        now_s = self._clock_s()
        if what != self._what:
            self._what, self._began_s = what, now_s
        if now_s >= self._due_s:
            self._due_s = now_s + _REDRAW_S
            self._show(progress_line(what, count, total, now_s - self._began_s))

    def _show(self, line: str) -> None:
        from shutil import get_terminal_size  # loads three libraries for compression

        self._is_shown = bool(line)
        width = get_terminal_size().columns - 1  # a wrapped line could not be replaced
        self._terminal.write(f"\r\x1b[K{line[:width]}")
        self._terminal.flush()


def progress_line(what: str, count: int, total: int, elapsed_s: float) -> str:
    """Return a progress bar and the remaining time if *total* is known; otherwise the count and the rate."""
    rate = count / elapsed_s if elapsed_s > 0 else 0.0
    in_bytes = what.startswith("bytes")
    done = human_size(count) + what.removeprefix("bytes") if in_bytes else f"{count:,} {what}"
    speed = f"{human_size(int(rate))}/s" if in_bytes else f"{rate:,.0f}/s"
    if not total:
        return f"{done}, {speed}"
    part = min(count / total, 1.0)
    filled = int(part * _BAR_WIDTH)
    line = f"[{'#' * filled}{'.' * (_BAR_WIDTH - filled)}] {part:4.0%}  {done}"
    return f"{line}, {speed}, {max(total - count, 0) / rate:.0f} s left" if rate > 0 else line


def table(names: Sequence[str], rows: Sequence[Sequence[str]], left: Sequence[int] = ()) -> str:
    """Return a table in etcdctl's format.

    Columns are aligned to the right, except for those with an index in *left*.
    """
    widths = [max([len(name), *(len(row[at]) for row in rows)]) for at, name in enumerate(names)]
    line = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    head = "|" + "|".join(f" {name:^{width}} " for name, width in zip(names, widths, strict=True)) + "|"
    body = [
        "|"
        + "|".join(
            f" {value:{'<' if at in left else '>'}{width}} "
            for at, (value, width) in enumerate(zip(row, widths, strict=True))
        )
        + "|"
        for row in rows
    ]
    return "\n".join((line, head, line, *body, line))


def shown_on(stream: Terminal, text: str) -> str:
    """Return *text* with escapes if *stream* is a terminal, because it may quote keys, values and names of others."""
    return printable_lines(text) if stream.isatty() else text


def put_line(text: str) -> None:
    """Print *text* and a newline."""
    sys.stdout.write(f"{shown_on(sys.stdout, text)}\n")


def put_message(text: str) -> None:
    """Print *text* and a newline on standard error."""
    sys.stderr.write(f"{shown_on(sys.stderr, text)}\n")


def put_warnings(*texts: str) -> None:
    """Print each of *texts* as a warning on standard error."""
    for text in texts:
        put_message(f"Warning: {text}")
