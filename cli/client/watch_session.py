"""`actcd watch --interactive`: watches that are typed line by line, and run beside each other."""

from __future__ import annotations

import os
import sys
from threading import Thread
from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import EXIT_INVALID_INPUT, CommandError
from actcd.cli.client.options import client_of
from actcd.cli.client.quoting import QuotingError, split
from actcd.cli.tools.commands import BadArguments, HelpWanted, read
from actcd.cli.tools.output import put_line
from actcd.proto.rpc_pb2 import WatchProgressRequest, WatchRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.tools.commands import Command, Invocation

    Follow = Callable[[Invocation, CommandClient], None]

PROGRESS: Final = "progress"


def run_session(given: Invocation, command: Command, follow: Follow) -> None:
    """Read lines from standard input until its end, and *follow* each watch on a thread of its own.

    A line is the word ``watch`` with the arguments of *command*, or ``progress``, which requests a notification
    of each watch's progress.  Invalid lines are reported and skipped.
    """
    clients: list[CommandClient] = []
    while raw := sys.stdin.buffer.readline():
        try:
            words = split(os.fsdecode(raw).strip())
            if words == [PROGRESS]:
                for client in clients:
                    client.send(WatchRequest(progress_request=WatchProgressRequest()))
            elif words[:1] == ["watch"]:
                asked = read(command, words[1:])
                if isinstance(asked, HelpWanted):
                    put_line(asked.text)
                else:
                    Thread(target=_reported, args=(follow, asked[1].with_defaults(given), clients), daemon=True).start()
            else:
                _report(f"Invalid command {' '.join(words)} (watch and progress supported)")
        except (BadArguments, CommandError, QuotingError) as error:
            _report(f"Invalid command {os.fsdecode(raw).strip()} ({error})")
        sys.stdout.flush()
    raise CommandError("error reading watch request line: EOF", EXIT_INVALID_INPUT)


def _reported(follow: Follow, given: Invocation, clients: list[CommandClient]) -> None:
    try:
        with client_of(given) as client:
            clients.append(client)
            follow(given, client)
    except CommandError as error:
        _report(str(error))


def _report(text: str) -> None:
    sys.stderr.write(f"{text}\n")
    sys.stderr.flush()
