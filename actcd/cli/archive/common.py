"""Shared parts of the commands for archives: the archive's place, moments, and errors as the client prints them."""

from __future__ import annotations

import os
import signal
import sys
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache
from typing import TYPE_CHECKING, Final

from actcd.archive.buckets.objects import open_objects
from actcd.archive.buckets.places import read_place
from actcd.archive.errors import ArchiveError
from actcd.archive.format.encryption import IDENTITY_VARIABLE
from actcd.archive.moments import read_moment, show_moment
from actcd.archive.reading.archive import Archive, date_of
from actcd.archive.timelines.retention import Policy
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, EXIT_INTERRUPTED, CommandError
from actcd.cli.command import Word
from actcd.cli.option import Option, number_option, switch
from actcd.cli.tools.output import put_message
from actcd.config.errors import BadValue
from actcd.files.errors import error_text
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.reading.points import Point
    from actcd.cli.command import Invocation

VARIABLE: Final = "ACTCD_ARCHIVE"
_ENDING_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def filled_option(
    name: str, meaning: str, placeholder: str, *, is_needed: bool = False, kind: Input = Input.TEXT
) -> Option[str]:
    """Return an option with a text that must not be empty, as that of a shell variable that is not set would be."""

    def read(text: str) -> str:
        if not text:
            raise BadValue("it is empty")
        return text

    return Option(name, read, "", meaning, placeholder, is_needed=is_needed, kind=kind)


URL: Final = Word(
    "URL",
    f"The archive: a folder, s3://BUCKET/PREFIX, gs:// or az://; by default ${VARIABLE}",
    optional=True,
    kind=Input.PLACE,
)
AT = filled_option("at", 'A time such as "2026-12-23 10:15" (local), "yesterday 9:30" or "1h30m ago"', "TIME")
BEFORE_DELETE = filled_option("before-delete", "The state just before this key was last deleted", "KEY")
REVISION = number_option("revision", "A revision; the latest if neither this nor --at is given")
TIMELINE = number_option(
    "timeline", "Look only in this part of the archive, as listed by 'actcd archive list'; by default, in the newest"
)
IDENTITY = filled_option(
    "identity",
    f"The file with the secret key of an encrypted archive; by default ${IDENTITY_VARIABLE}",
    "FILE",
    kind=Input.READ_PATH,
)
_KEPT = Policy()
KEEP_FLAGS: Final = (
    number_option("keep-days", "Days for which every change is kept; 0: for ever", int(_KEPT.detail)),
    number_option("keep-hourly-days", "Days for which a state of each hour is kept", int(_KEPT.hourly)),
    number_option("keep-daily-days", "Days for which a state of each day is kept", int(_KEPT.daily)),
    number_option("keep-weekly-days", "Days for which a state of each week is kept; 0: for ever"),
)
"""The options of retention, in the order of the fields of Policy."""
YES = switch("yes", "Do it. Without this flag, the command only shows what it would do")


def place(given: Invocation, others: int = 0) -> tuple[str, tuple[str, ...]]:
    """Return the archive's URL, and the *others* words that follow it."""
    words = given.words
    if len(words) > others:
        return checked_url(words[0]), words[1:]
    url = os.environ.get(VARIABLE, "")
    if not url:
        missing = "the archive or the key" if others else "the archive"
        raise CommandError(f"{missing} is missing: give the URL first, or set {VARIABLE}", EXIT_BAD_ARGUMENTS)
    return checked_url(url), words


def checked_url(text: str) -> str:
    """Return the URL that *text* means. Raises CommandError."""
    try:
        return read_place(text).url
    except ArchiveError as error:
        raise CommandError(str(error)) from error


def moment(given: Invocation) -> datetime | int | None:
    """Return the moment in --at or --revision; None for the latest. Raises BadMoment."""
    if given[AT] and given[REVISION]:
        raise CommandError("--at and --revision exclude each other", EXIT_BAD_ARGUMENTS)
    return time_in(given[AT]) if given[AT] else given[REVISION] or None


def time_in(text: str) -> datetime:
    """Return the time in *text*, and print how it was read. Raises BadMoment."""
    time_ms = read_moment(text, datetime.now(UTC))
    print_note(f'"{" ".join(text.split())}" is {show_moment(time_ms)}')
    return date_of(time_ms)


def other_timelines(archive: Archive) -> str:
    """Return a note on the timelines that the history of a key leaves out; empty if there are none."""
    read = archive.newest().number
    flags = " or ".join(f"--timeline {each.number}" for each in archive.timelines if each.number != read)
    return flags and f"only timeline {read} was read. For the changes of the others, use {flags}"


def objects_at(url: str) -> Objects:
    """Open the place of an archive, and warn if that is unsafe. Raises ArchiveError."""
    objects = open_objects(url, for_service=True, on_wait=print_note)
    if objects.open_endpoint:
        sys.stderr.write(
            f"warning: {objects.open_endpoint} is reached without TLS: others can read and change the data\n"
        )
    return objects


def opened(url: str, given: Invocation) -> Archive:
    """Open the archive. Raises ArchiveError."""
    archive = Archive(objects_at(url), timeline=given[TIMELINE], identity=given[IDENTITY])
    archive.listing.command = given.command_line
    archive.listing.warn = cache(print_note)
    return archive


def print_note(text: str) -> None:
    put_message(f"note: {text}")


def described(point: Point) -> str:
    """Return a state as messages name it."""
    made = f" of {show_moment(point.time_ms)}" if point.time_ms else ""
    return f"revision {point.revision}{made} in timeline {point.timeline}"


@contextmanager
def reported(*kinds: type[Exception]) -> Iterator[None]:
    """Turn errors of the archive, of files and of *kinds* into those that the client prints.

    Signals that end the process raise KeyboardInterrupt inside, so that temporary files are removed.
    """
    caught = [each for each in _ENDING_SIGNALS if each == signal.SIGINT or signal.getsignal(each) != signal.SIG_IGN]
    before = {each: signal.signal(each, signal.default_int_handler) for each in caught}
    try:
        yield
    except kinds as error:
        raise CommandError(str(error)) from error
    except ArchiveError as error:
        raise CommandError(str(error)) from error
    except OSError as error:
        raise CommandError(error_text(error)) from error
    except KeyboardInterrupt:
        raise CommandError("interrupted", EXIT_INTERRUPTED) from None
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
