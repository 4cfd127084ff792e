"""The latest lines of a node's log, without noise, for the report of a failed test."""

from __future__ import annotations

import json
import re
from collections import deque
from itertools import groupby
from typing import TYPE_CHECKING, Final

from actcd.files.status import exists
from actcd.testing.extensions import is_failure, pass_to_logging

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

LINES_MAX: Final = 1000
"""More than a report shows, because many lines are merged into one: a member without a leader logs every second."""

CONFIGURATION: Final = b'"msg":"effective configuration"'
"""In a line of several thousand characters that is logged at each start."""

LONG: Final = re.compile("(.{500}).+")
NUMBER: Final = re.compile(r"\b\d[\d.:]*\b")


class LogTail:
    """A log stream that keeps the latest lines.  For one writer at a time, and readers on any thread."""

    def __init__(self) -> None:
        self.count = 0
        """Number of lines written so far."""
        self.extension_failures: list[bytes] = []
        """The lines about exceptions of extensions."""
        self._lines: deque[bytes] = deque(maxlen=LINES_MAX)

    def write(self, line: bytes, /) -> None:
        """Add one line, a JSON object."""
        self._lines.append(line)
        self.count += 1
        if is_failure(line):
            self.extension_failures.append(line)
        pass_to_logging(line)

    def flush(self) -> None:
        """Do nothing: lines are not buffered."""

    def isatty(self) -> bool:
        """Return False: it is not a terminal."""
        return False

    def since(self, count: int) -> list[str]:
        """Return the lines after the first *count* in readable form, unless they were dropped."""
        lines = list(self._lines)
        return _readable(lines[max(len(lines) - (self.count - count), 0) :])


class LogFile:
    """The log of a node that runs as a process, in the file *path*.  Its methods are those of LogTail."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @property
    def count(self) -> int:
        """Number of lines so far."""
        return len(self._lines())

    def since(self, count: int) -> list[str]:
        """Return the lines after the first *count* in readable form."""
        return _readable(self._lines()[count:])

    @property
    def extension_failures(self) -> list[bytes]:
        return list(filter(is_failure, self._lines()))

    def _lines(self) -> list[bytes]:
        return self.path.read_bytes().splitlines() if exists(self.path) else []


def _readable(lines: Iterable[bytes]) -> list[str]:
    """Return the lines as text.

    Of consecutive lines that differ only in numbers, such as times, only the last one is kept.
    """
    texts = [LONG.sub(r"\1...", _text(line)) for line in lines if CONFIGURATION not in line]
    rows = [list(row) for _, row in groupby(texts, lambda text: NUMBER.sub("", text))]
    return [row[-1] if len(row) == 1 else f"{row[-1]} ({len(row)} times)" for row in rows]


def _text(line: bytes) -> str:
    """Return time, level, event and fields, without date and actor."""
    try:
        fields = json.loads(line)
    except ValueError:  # some output of a process bypasses its logger
        return line.decode(errors="replace")
    time, level, event = fields.pop("ts")[11:23], fields.pop("level"), fields.pop("msg")
    details = " ".join(f"{key}={value}" for key, value in fields.items() if key not in {"caller", "actor"})
    return f"{time} {level:5} {event} {details}".rstrip()
