"""`actcd txn`: a transaction from standard input.

The format of the lines is etcdctl's: three parts, each followed by an empty line.  Here the last of these is optional.
"""

from __future__ import annotations

import os
import re
import sys
from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import EXIT_INVALID_INPUT, CommandError
from actcd.cli.client.kv import DELETE, GET, PUT, delete_request, put_request, range_request
from actcd.cli.client.options import GLOBAL, client_of, print_options
from actcd.cli.client.printing import print_response
from actcd.cli.client.quoting import QuotingError, split, unquote
from actcd.cli.command import BadArguments, Command
from actcd.cli.names import has_etcds_name
from actcd.cli.option import switch
from actcd.cli.parser import HelpWanted, read
from actcd.cli.tools.output import put_line
from actcd.client.methods import METHODS
from actcd.inputs.files import read_lines
from actcd.proto.rpc_pb2 import Compare, RequestOp, TxnRequest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.command import Invocation

_INTERACTIVE = switch("interactive", "Print the name of each part before it is read")._replace(short="i")
_COMPARE: Final = re.compile(r'(\w+)\(\s*("(?:[^"\\]|\\.)*")\)\s*(\S+)\s+("(?:[^"\\]|\\.)*")')
_RESULTS: Final = {"=": Compare.EQUAL, "!=": Compare.NOT_EQUAL, ">": Compare.GREATER, "<": Compare.LESS}
_TARGETS: Final = {
    **dict.fromkeys(("ver", "version"), (Compare.VERSION, "version", 10)),
    **dict.fromkeys(("c", "create"), (Compare.CREATE, "create_revision", 10)),
    **dict.fromkeys(("m", "mod"), (Compare.MOD, "mod_revision", 10)),
    "lease": (Compare.LEASE, "lease", 16),
    **dict.fromkeys(("val", "value"), (Compare.VALUE, "value", 0)),
}
"""The target, its field and the base of its numbers (0: a string), by name."""

_REQUESTS: Final = {command.name: command._replace(shared=()) for command in (PUT, GET, DELETE)}
"""The requests that a line can contain.  Flags for the connection and the output apply to the whole command."""


def parse_compare(line: str) -> Compare:
    """Return the comparison in *line*, such as ``mod("key") > "0"``.  Raises CommandError."""
    found = _COMPARE.fullmatch(line)
    if found is None or found[3] not in _RESULTS:
        raise CommandError(f"malformed comparison: {line}", EXIT_INVALID_INPUT)
    if found[1] not in _TARGETS:
        raise CommandError(f"malformed comparison: {line} (unknown target {found[1]})", EXIT_INVALID_INPUT)
    target, field, base = _TARGETS[found[1]]
    try:
        key, value = unquote(found[2]), unquote(found[4])
        against = {field: int(value, base) if base else value}
        return Compare(result=_RESULTS[found[3]], target=target, key=key, **against)  # type: ignore[arg-type]  # by name
    except ValueError as error:
        raise CommandError(f"invalid txn compare request: {line}", EXIT_INVALID_INPUT) from error


def parse_request(line: str) -> RequestOp:
    """Return the put, get or del in *line*, with the flags of that command.  Raises CommandError."""
    try:
        name, *arguments = split(line)
        if name not in _REQUESTS:
            raise CommandError(f"invalid txn request: {line}", EXIT_INVALID_INPUT)
        asked = read(_REQUESTS[name], arguments)
    except (BadArguments, QuotingError) as error:
        raise CommandError(f"invalid txn request: {line} ({error})", EXIT_INVALID_INPUT) from error
    if isinstance(asked, HelpWanted):
        raise CommandError(f"invalid txn request: {line}", EXIT_INVALID_INPUT)
    match name:
        case "put":
            return RequestOp(request_put=put_request(asked[1], from_input=False))
        case "get":
            return RequestOp(request_range=range_request(asked[1]))
        case _:
            return RequestOp(request_delete_range=delete_request(asked[1]))


def _part(title: str, *, interactive: bool, is_last: bool = False) -> Iterator[str]:
    """Yield the lines up to the next empty one.

    If there is none, raise CommandError, because the input may be truncated.  The last part may also end with the
    input after a whole line, except at a terminal, where Ctrl-D cancels.
    """
    if interactive:
        put_line(f"{title}:")
        sys.stdout.flush()
    raw = b"\n"
    for raw in read_lines(sys.stdin.buffer, "standard input"):
        line = os.fsdecode(raw).strip()
        if not line:
            return
        yield line
    if not (is_last and raw.endswith(b"\n")) or sys.stdin.isatty():
        raise CommandError(f"the input ends within the {title}: an empty line must follow them", EXIT_INVALID_INPUT)


def read_transaction(*, interactive: bool) -> TxnRequest:
    """Return the transaction in standard input.  Raises CommandError."""
    request = TxnRequest(
        compare=[parse_compare(line) for line in _part("compares", interactive=interactive)],
        success=[parse_request(line) for line in _part("success requests (get, put, del)", interactive=interactive)],
        failure=[
            parse_request(line)
            for line in _part("failure requests (get, put, del)", interactive=interactive, is_last=True)
        ],
    )
    is_typed = interactive or sys.stdin.isatty()  # such an input does not end with the transaction
    if not (is_typed or has_etcds_name()) and any(map(bytes.strip, read_lines(sys.stdin.buffer, "standard input"))):
        raise CommandError(
            "the input goes on after its third part: put exactly one empty line between the parts", EXIT_INVALID_INPUT
        )
    return request


def _txn(given: Invocation) -> None:
    options, request = print_options(given), read_transaction(interactive=given[_INTERACTIVE])
    with client_of(given) as client:
        print_response(client.call(METHODS["Txn"], request), options)


TXN = Command(
    "txn",
    "Execute a transaction: some requests if all conditions are true, otherwise others.\n\nStandard input has three "
    "parts: comparisons, requests if all of them are true, and requests if not. An empty line ends each part, and is "
    "optional after the last. Comparisons are of value, version, create, mod and lease, with =, !=, < and >; requests "
    "are put, get and del with their flags.",
    _txn,
    (),
    (_INTERACTIVE,),
    examples=("""printf 'value("a") = "1"\\n\\nput a 2\\n\\nget a\\n\\n' | actcd txn""",),
    shared=GLOBAL,
)
COMMANDS: Final = (TXN,)
