"""`actcd top`: the clients, methods and prefixes that load running members. A thread for each member measures it."""

from __future__ import annotations

import json
import os
import select
import shutil
import sys
import termios
import time
import tty
from contextlib import contextmanager, suppress
from queue import SimpleQueue
from threading import Thread
from typing import TYPE_CHECKING, Final

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported

from actcd.cli.client import top_tables
from actcd.cli.client.du_sources import DENIED, UNIMPLEMENTED
from actcd.cli.client.endpoints import WHOLE_CLUSTER, each_endpoint
from actcd.cli.client.errors import CommandError
from actcd.cli.client.usage_output import FORMAT, SHARED, put_text
from actcd.cli.command import BadArguments, Command
from actcd.cli.option import choice_option, duration_option, number_option
from actcd.cli.signals import interruptible
from actcd.client.methods import methods_in
from actcd.core.printable import printable
from actcd.core.usage.load import DURATION_S_MAX, DURATION_S_MIN, ROWS_MAX
from actcd.proto import usage_pb2
from actcd.proto.usage_pb2 import TopRequest, TopResponse

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.command import Invocation

    Results = dict[str, TopResponse | str]
    """The latest response of each endpoint, or its error."""

TOP: Final = methods_in(usage_pb2)["Top"]
"""Not repeated by the client, because the screen would show old figures for a lost member until the timeout."""
_INTERVAL = duration_option("interval", "Duration of each measurement", 1.0)
_SORT = choice_option("sort", "Order of the rows; in a terminal also the keys t, r and b", tuple(top_tables.ORDERS))
_ROWS = number_option("rows", "Most rows of each table; fewer if the terminal is too small", 10)
_POLL_S: Final = 0.1


def _top(given: Invocation) -> None:
    as_json, interval_s, rows_max = given[FORMAT] == "json", given[_INTERVAL], given[_ROWS]
    if not DURATION_S_MIN <= interval_s <= DURATION_S_MAX:
        raise BadArguments(f"--interval must be from {DURATION_S_MIN:g}s to {DURATION_S_MAX:g}s")
    if not 1 <= rows_max <= ROWS_MAX:
        raise BadArguments(f"--rows must be from 1 to {ROWS_MAX}")
    is_live = sys.stdout.isatty() and not as_json
    members = {client.endpoints[0]: client for client in each_endpoint(given)}
    if not members:
        raise BadArguments("at least one Endpoint is required in client config")
    arrived: SimpleQueue[tuple[str, TopResponse | str]] = SimpleQueue()
    for client in members.values():
        Thread(target=_measure, args=(client, interval_s, arrived, is_live), daemon=True).start()
    with suppress(KeyboardInterrupt):
        results: Results = {}
        while len(results) < len(members):
            results.update([arrived.get()])
        errors = _errors(results)
        if len(errors) < len(members):
            if is_live:
                _show_live(results, arrived, given[_SORT], rows_max)
                return
            tables = {name: rows[:rows_max] for name, rows in _tables(results, given[_SORT]).items()}
            put_text(json.dumps(top_tables.as_json(tables)) if as_json else _once(results, given[_SORT], rows_max))
        if errors:
            raise CommandError("; ".join(errors))


def _measure(
    client: CommandClient, interval_s: float, arrived: SimpleQueue[tuple[str, TopResponse | str]], repeats: bool
) -> None:
    (endpoint,) = client.endpoints
    client.settings = client.settings._replace(timeout_s=client.settings.timeout_s + interval_s)
    while True:
        try:
            with client:
                while True:
                    arrived.put((endpoint, client.call(TOP, TopRequest(duration_s=interval_s))))
                    if not repeats:
                        return
        except CommandError as error:
            arrived.put((endpoint, _explained(str(error))))
        if not repeats:
            return
        time.sleep(interval_s)


def _explained(error: str) -> str:
    if error.startswith(UNIMPLEMENTED):
        return "only a member of actcd measures its load; this is an etcd or a proxy"
    return f"{error} (actcd top needs the role root)" if error.endswith(DENIED) else error


def _errors(results: Results) -> list[str]:
    return [printable(f"{endpoint}: {result}") for endpoint, result in results.items() if isinstance(result, str)]


def _tables(results: Results, order: str) -> top_tables.Tables:
    return top_tables.tables_of([result for result in results.values() if not isinstance(result, str)], order)


def _once(results: Results, order: str, rows_max: int) -> str:
    tables = _tables(results, order)
    return "\n".join([top_tables.summary(tables), *top_tables.lines(tables, rows_max)])


def _show_live(
    results: Results, arrived: SimpleQueue[tuple[str, TopResponse | str]], order: str, rows_max: int
) -> None:
    """Draw the screen after each measurement and each key, until q."""
    put_text("\n" * (shutil.get_terminal_size().lines - 1), end="")  # the earlier output stays in the scrollback
    with interruptible(), _single_keys() as keyboard:
        while True:
            _draw(results, order, rows_max)
            key = ""
            while not key and arrived.empty():
                if select.select(keyboard, [], [], _POLL_S)[0]:
                    key = os.read(keyboard[0], 1).decode("latin-1").lower() or "q"
            if key == "q":
                return
            order = next((each for each in top_tables.ORDERS if each[0] == key), order)
            while not arrived.empty():
                results.update([arrived.get()])


def _draw(results: Results, order: str, rows_max: int) -> None:
    tables = _tables(results, order)
    where = next(iter(results)) if len(results) == 1 else f"{len(results)} members"
    head = [f"{printable(where)}: {top_tables.summary(tables)}", f"by {order} (t time, r requests, b bytes, q quit)"]
    head += _errors(results)
    body = top_tables.lines(tables, rows_max, max(shutil.get_terminal_size().lines - len(head) - 1, 0), bold=True)
    # From the top left, without wrapping; each line is erased before it is written, and then the rest of the screen.
    put_text("\x1b[H\x1b[?7l" + "".join(f"\x1b[K{line}\n" for line in (*head, *body)) + "\x1b[J\x1b[?7h", end="")


@contextmanager
def _single_keys() -> Iterator[list[int]]:
    """Return the keyboard's descriptor, if there is one, which delivers keys without Enter and without echo."""
    if not os.isatty(0):
        yield []
        return
    before = termios.tcgetattr(0)
    tty.setcbreak(0)
    try:
        yield [0]
    finally:
        with suppress(termios.error):  # the terminal was closed
            termios.tcsetattr(0, termios.TCSAFLUSH, before)


COMMANDS = (
    Command(
        "top",
        "Show which users, addresses, methods and prefixes load a member.\n\nIt also shows the most written keys, "
        "watchers with their backlog in revisions, and the limits. CPU is the member's processor time for a row; "
        "--sort time orders by it. Several endpoints are added up. Outside a terminal, and with -w json, it "
        "measures once.",
        _top,
        (),
        (_INTERVAL, _SORT, _ROWS, WHOLE_CLUSTER),
        examples=("actcd top", "actcd top --cluster --sort bytes", "actcd top --interval 10s -w json"),
        shared=SHARED,
    ),
)
