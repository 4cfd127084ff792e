"""`actcd watch`: print events, and continue at another member after a failure, without gaps or duplicates."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import time
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from actcd.cli.client import connection
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, EXIT_INTERRUPTED, CallError, CommandError
from actcd.cli.client.kv import FROM_KEY_ON, PREFIX, PREVIOUS, REVISION, key_range
from actcd.cli.client.options import GLOBAL, client_of, print_options
from actcd.cli.client.printing import print_response
from actcd.cli.client.quoting import quote
from actcd.cli.client.watch_session import run_session
from actcd.cli.tools.commands import Command, Word, switch
from actcd.cli.tools.output import put_line
from actcd.core.watch_position import WatchPosition
from actcd.proto.rpc_pb2 import WatchCreateRequest, WatchRequest

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.tools.commands import Invocation
    from actcd.proto.rpc_pb2 import WatchResponse

RETRY_S: Final = 0.5
_COMPACTED: Final = "etcdserver: mvcc: required revision has been compacted"
KEY_VARIABLE: Final = "ETCDCTL_WATCH_KEY"
END_VARIABLE: Final = "ETCDCTL_WATCH_RANGE_END"
_INTERACTIVE = replace(switch("interactive", "Read watches from standard input, one a line"), short="i")
_PROGRESS = switch("progress-notify", "Print progress notifications with the current revision")


def _watch(given: Invocation) -> None:
    if given[_INTERACTIVE]:
        run_session(given, replace(WATCH, shared=()), _follow)
    with client_of(given) as client:
        _follow(given, client)


def _follow(given: Invocation, client: CommandClient) -> None:
    options = print_options(given)
    given = with_words(given, os.environ)
    key, end = key_range(given)
    create = WatchCreateRequest(
        key=key,
        range_end=end,
        start_revision=given[REVISION],
        prev_kv=given[PREVIOUS],
        progress_notify=given[_PROGRESS],
    )
    for answer in events(client, create):
        if answer.canceled:
            sys.stderr.write(f"watch was canceled ({why_canceled(answer)})\n")
            break
        if answer.events:
            print_response(answer, options)
            if given.program:
                _run_for_each(answer, given.program)
        else:
            put_line(f"progress notify: {answer.header.revision}")
            sys.stdout.flush()
    raise CommandError("watch is canceled by the server", EXIT_INTERRUPTED)


def with_words(given: Invocation, environ: Mapping[str, str]) -> Invocation:
    """Return *given* with the key and range end from the environment, if the command line has none."""
    key = environ.get(KEY_VARIABLE, "")
    if bool(key) == bool(given.words):
        found = " (found conflicting environment key)" if key else ""
        raise CommandError(f"bad number of arguments{found}", EXIT_BAD_ARGUMENTS)
    end = environ.get(END_VARIABLE, "")
    return given if given.words else given.with_words((key, end) if end else (key,))


def why_canceled(answer: WatchResponse) -> str:
    """Return the reason in the last response of a watcher."""
    return _COMPACTED if answer.compact_revision else answer.cancel_reason


def _run_for_each(answer: WatchResponse, program: Sequence[str]) -> None:
    """Run *program* for each event of *answer*, one after the other.  Raises CommandError if it fails."""
    for event in answer.events:
        told = {
            "ETCD_WATCH_REVISION": str(answer.header.revision),
            "ETCD_WATCH_EVENT_TYPE": quote(event.EventType.Name(event.type).encode()),
            "ETCD_WATCH_KEY": quote(event.kv.key),
            "ETCD_WATCH_VALUE": quote(event.kv.value),
        }
        try:
            subprocess.run(program, env={**os.environ, **told}, check=True)  # noqa: S603 - chosen by the user
        except (OSError, subprocess.CalledProcessError) as error:
            raise CommandError(f"command {shlex.join(program)} error ({error})") from error


def events(client: CommandClient, create: WatchCreateRequest) -> Iterator[WatchResponse]:
    """Yield the responses of a watcher, over any number of streams.  The last one cancels it.

    Raises CallError if no member is reachable at the start, or later for errors that a retry cannot solve.
    """
    created, position = False, WatchPosition(create.start_revision)
    while True:
        try:
            for answer in client.stream(connection.WATCH, WatchRequest(create_request=create)):
                if answer.created and not answer.canceled:
                    created = True
                else:
                    yield answer
                if answer.canceled:
                    return
                position.take(answer)
                create.start_revision = position.next_revision
        except CallError as error:
            if not (created and error.may_pass):
                raise
        client.switch_endpoint()
        time.sleep(RETRY_S)


WATCH = Command(
    "watch",
    "Print changes of a key or a range until the command is interrupted.\n\nStarts with the next change, or with the "
    "revision --rev if that is not compacted.",
    _watch,
    (
        Word("KEY", "The key, any text; if missing, ETCDCTL_WATCH_KEY and _RANGE_END have the range", optional=True),
        Word("RANGE_END", "All keys from KEY up to before this one", optional=True),
    ),
    (PREFIX, FROM_KEY_ON, REVISION, PREVIOUS, _PROGRESS, _INTERACTIVE),
    examples=("actcd watch greeting", "actcd watch --prefix users/ --rev=100 -w json"),
    shared=GLOBAL,
    runs_program="Program to run for each event, which it gets in ETCD_WATCH_REVISION, _EVENT_TYPE, _KEY and _VALUE",
)
COMMANDS: Final = (WATCH,)
