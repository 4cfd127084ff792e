"""Shared parts of the commands for archives: the archive's place, moments, and errors as the client prints them."""

from __future__ import annotations

import os
import signal
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ArchiveError
from actcd.archive.moments import show_moment
from actcd.archive.reading import Archive
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, EXIT_INTERRUPTED, CommandError
from actcd.cli.tools.commands import Word, number_option, switch, text_option

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.archive.reading import Point
    from actcd.cli.tools.commands import Given

VARIABLE: Final = "ACTCD_ARCHIVE"
URL: Final = Word(
    "URL", f"The archive: a folder, s3://BUCKET/PREFIX, gs:// or az://; by default ${VARIABLE}", optional=True
)
AT = text_option("at", 'A time: "2026-12-23 10:15" (local), an ISO 8601 time, or "10 minutes ago"', "", "TIME")
REVISION = number_option("revision", "A revision; the latest if neither this nor --at is given")
TIMELINE = number_option(
    "timeline", "Look only in this part of the archive, as listed by 'actcd archive list'; by default, in the newest"
)

YES = switch("yes", "Do it. Without this flag, the command only shows what it would do")


def place(given: Given, others: int = 0) -> tuple[str, tuple[str, ...]]:
    """Return the archive's URL, and the *others* words that follow it."""
    words = given.words
    if len(words) > others:
        return words[0], words[1:]
    url = os.environ.get(VARIABLE, "")
    if not url:
        missing = "the archive or the key" if others else "the archive"
        raise CommandError(f"{missing} is missing: give the URL first, or set {VARIABLE}", EXIT_BAD_ARGUMENTS)
    return url, words


def moment(given: Given) -> str | int | None:
    """Return the moment in --at or --revision; None for the latest."""
    if given[AT] and given[REVISION]:
        raise CommandError("--at and --revision exclude each other", EXIT_BAD_ARGUMENTS)
    return given[AT] or given[REVISION] or None


def opened(url: str, given: Given) -> Archive:
    """Open the archive. Raises ArchiveError."""
    return Archive(url, timeline=given[TIMELINE])


def described(point: Point) -> str:
    """Return a state as messages name it."""
    return f"revision {point.revision}{f' of {show_moment(point.time_ms)}' if point.time_ms else ''}"


def warn(point: Point) -> None:
    """Print a note if it is not certain that a time belongs to this revision."""
    if point.clock_jump_ms:
        sys.stderr.write(
            f"note: the writer's clock jumped by {point.clock_jump_ms / 1000:+.0f} s after revision {point.revision}, "
            "so times around it are inexact: prefer --revision\n"
        )
    if point.unsure_until:
        sys.stderr.write(
            f"note: the archive was interrupted at that time: revisions {point.revision + 1} to {point.unsure_until} "
            "may have been made before, too\n"
        )


@contextmanager
def reported(*kinds: type[Exception]) -> Iterator[None]:
    """Turn errors of the archive, of files and of *kinds* into those that the client prints.

    Interruptions raise KeyboardInterrupt inside, so that temporary files are removed.
    """
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    except kinds as error:
        raise CommandError(str(error)) from error
    except ArchiveError as error:
        raise CommandError(str(error)) from error
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}" if error.filename else str(error)) from error
    except KeyboardInterrupt:
        raise CommandError("interrupted", EXIT_INTERRUPTED) from None
    finally:
        signal.signal(signal.SIGINT, before)
