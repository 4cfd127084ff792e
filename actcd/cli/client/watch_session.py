"""`actcd watch --interactive`: watches that are typed line by line, and run beside each other."""

from __future__ import annotations

import os
import sys
from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import EXIT_INVALID_INPUT, CommandError, report
from actcd.cli.client.quoting import QuotingError, split
from actcd.cli.command import BadArguments
from actcd.cli.parser import HelpWanted, read
from actcd.cli.tools.output import put_line
from actcd.inputs.files import read_lines

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.cli.client.watch import PrintedWatch
    from actcd.cli.command import Command, Invocation
    from actcd.client.blocking.workers import Workers

PROGRESS: Final = "progress"


def run_session(command: Command, create: Callable[[Invocation], PrintedWatch], workers: Workers) -> None:
    """Read lines from standard input until its end, and follow each watch on a thread of its own.

    A line is the word ``watch`` with the arguments of *command*, or ``progress``, which requests a notification
    of each watch's progress.  Invalid lines are reported and skipped.  A watch exists before the next line is read.
    """
    running: list[PrintedWatch] = []
    for raw in read_lines(sys.stdin.buffer, "standard input"):
        try:
            words = split(os.fsdecode(raw).strip())
            if words == [PROGRESS]:
                _request_progress(running.copy())
            elif words[:1] == ["watch"]:
                asked = read(command, words[1:])
                if isinstance(asked, HelpWanted):
                    put_line(asked.text)
                else:
                    printed = create(asked[1])
                    running.append(printed)
                    workers.start(partial(_follow, printed, running), "watch")
            else:
                report(f"Invalid command {' '.join(words)} (watch and progress supported)")
        except (BadArguments, CommandError, QuotingError) as error:
            report(f"Invalid command {os.fsdecode(raw).strip()} ({error})")
        sys.stdout.flush()
    raise CommandError("error reading watch request line: EOF", EXIT_INVALID_INPUT)


def _request_progress(running: list[PrintedWatch]) -> None:
    for each in running:
        each.watch.expect_progress()
    if running:
        running[-1].watch.request_progress()  # all watches share one stream


def _follow(printed: PrintedWatch, running: list[PrintedWatch]) -> None:
    try:
        printed.follow()
    except CommandError as error:
        report(str(error))
    finally:
        running.remove(printed)
