"""`actcd put`, `get`, `del` and `compaction`.  txn.py parses the first three from its lines, too."""

from __future__ import annotations

import os
import shlex
import sys
import time
from typing import TYPE_CHECKING, Final

from actcd.cli.client.calls import calling
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.cli.client.options import COMMAND_TIMEOUT, GLOBAL, client_of, print_options
from actcd.cli.client.printing import print_response
from actcd.cli.command import BadArguments, Command, Word
from actcd.cli.names import has_etcds_name
from actcd.cli.option import choice_option, number_option, switch, text_option
from actcd.cli.tools.output import put_line
from actcd.client.methods import METHODS
from actcd.config.errors import BadValue
from actcd.config.whole_numbers import INT64_MAX, parse_number
from actcd.core.prefixes import prefix_end
from actcd.inputs.files import DATA_BYTES_MAX, read_rest
from actcd.inputs.kinds import Input
from actcd.proto.rpc_pb2 import CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.cli.option import Option

SECOND_THOUGHT_S = 2.0
"""Time to interrupt the deletion of a range under the name etcdctl, as in etcdctl 3.7."""


def _in_any_case(option: Option[str]) -> Option[str]:
    return option._replace(read=lambda text: option.read(text.upper()))


FROM_KEY: Final = b"\0"
"""As the end of a range: all keys from the first one on."""

_KEY: Final = Word("KEY", "The key, any text")
_END: Final = Word("RANGE_END", "All keys from KEY up to before this one", optional=True)

PREFIX = switch("prefix", "All keys that begin with KEY")
FROM_KEY_ON = switch("from-key", "All keys from KEY on")
ALL_KEYS = switch("all-keys", "All keys of the store, instead of KEY")
PREVIOUS = switch("prev-kv", "Also print the previous key and value")
REVISION = number_option("rev", "The revision to read; the latest if not given")

_LEASE = text_option("lease", "The lease to attach the key to, in hexadecimal", "0", "ID")
_IGNORE_VALUE = switch("ignore-value", "Keep the current value of the key")
_IGNORE_LEASE = switch("ignore-lease", "Keep the current lease of the key")

_LIMIT = number_option("limit", "Maximum number of keys; 0 is no limit")
_MIN_CREATE = number_option("min-create-rev", "Only keys that were created at this revision or later")
_MAX_CREATE = number_option("max-create-rev", "Only keys that were created at this revision or earlier")
_MIN_MOD = number_option("min-mod-rev", "Only keys that were last changed at this revision or later")
_MAX_MOD = number_option("max-mod-rev", "Only keys that were last changed at this revision or earlier")
_KEYS_ONLY = switch("keys-only", "Print only keys")
_COUNT_ONLY = switch("count-only", "Only count the keys (with --write-out=fields)")
_VALUES_ONLY = switch("print-value-only", "Print only values (with --write-out=simple)")
_STREAM = switch("stream", "Receive the keys in several messages, by RangeStream")
_ORDER = _in_any_case(choice_option("order", "Order of the keys", ("ASCEND", "DESCEND"), ""))
_SORT_BY = _in_any_case(choice_option("sort-by", "Sort key", ("CREATE", "KEY", "MODIFY", "VALUE", "VERSION"), ""))
CONSISTENCY = choice_option("consistency", "l is linearizable; s may be stale, and needs only one member", ("l", "s"))

_RANGE = switch("range", "Confirm that the second argument is the end of a range, and not a second key")
_PHYSICAL = switch("physical", "Wait until the old revisions are removed from the disk")

_SORT_TARGETS: Final = {
    "": RangeRequest.KEY,
    "KEY": RangeRequest.KEY,
    "CREATE": RangeRequest.CREATE,
    "MODIFY": RangeRequest.MOD,
    "VALUE": RangeRequest.VALUE,
    "VERSION": RangeRequest.VERSION,
}


def key_range(given: Invocation, at: int = 0) -> tuple[bytes, bytes]:
    """Return the key and range_end that the flags, and the words from index *at* on, describe."""
    key, end = os.fsencode(given.word(at)), os.fsencode(given.word(at + 1))
    if given[PREFIX] and given[FROM_KEY_ON]:
        raise CommandError("`--prefix` and `--from-key` cannot be set at the same time, choose one", EXIT_BAD_ARGUMENTS)
    if not (given[PREFIX] or given[FROM_KEY_ON]):
        return key, end
    if len(given.words) > at + 1:
        raise CommandError(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set", EXIT_BAD_ARGUMENTS
        )
    if given[FROM_KEY_ON] or not key:
        return key or b"\0", FROM_KEY
    return key, prefix_end(key)


def strict_key_range(given: Invocation, at: int = 0) -> tuple[bytes, bytes]:
    """Like key_range(), for deletions and permissions.  An empty word may be a variable that is not set."""
    if given[ALL_KEYS]:
        if len(given.words) > at or given[PREFIX] or given[FROM_KEY_ON]:
            raise CommandError("--all-keys excludes KEY, --prefix and --from-key", EXIT_BAD_ARGUMENTS)
        return b"\0", FROM_KEY
    if not given.words[at:]:
        raise BadArguments("KEY or --all-keys is needed")
    found = key_range(given, at)
    if has_etcds_name() or all(given.words[at:]):
        return found
    if given.word(at):
        reason = "the end of the range is empty: leave it out for one key, or write --from-key for all later keys"
    else:
        reason = f"the {'prefix' if given[PREFIX] else 'key'} is empty: if all keys are meant, write --all-keys instead"
    raise CommandError(reason, EXIT_BAD_ARGUMENTS)


def hexadecimal(text: str, what: str, bits: int = 63) -> int:
    """Return the id in *text*, a hexadecimal number of *bits* bits.  Raises CommandError, which calls it *what*."""
    try:
        found = int(text, 16)
    except ValueError:
        found = -1
    if not 0 <= found < 1 << bits:
        raise CommandError(f"bad {what} ({text!r}), expecting ID in Hex", EXIT_BAD_ARGUMENTS)
    return found


def put_request(given: Invocation, *, from_input: bool = True) -> PutRequest:
    """Return the PutRequest of the command line.

    If there is no value, and *from_input* permits it, the value is read from standard input.
    """
    ignore_value = given[_IGNORE_VALUE]
    if ignore_value and len(given.words) > 1:
        raise CommandError("put command needs only 1 argument when 'ignore-value' is set", EXIT_BAD_ARGUMENTS)
    value = os.fsencode(given.word(1))
    if len(given.words) == 1 and not ignore_value:
        value = read_rest(sys.stdin.buffer, "standard input", DATA_BYTES_MAX) if from_input else b""
        if not value:
            raise CommandError("put command needs 1 argument and input from stdin or 2 arguments", EXIT_BAD_ARGUMENTS)
    return PutRequest(
        key=os.fsencode(given.word(0)),
        value=value,
        lease=hexadecimal(given[_LEASE], "lease ID"),
        prev_kv=given[PREVIOUS],
        ignore_value=ignore_value,
        ignore_lease=given[_IGNORE_LEASE],
    )


def range_request(given: Invocation) -> RangeRequest:
    """Return the RangeRequest of the command line."""
    if given[_KEYS_ONLY] and given[_COUNT_ONLY]:
        raise CommandError(
            "`--keys-only` and `--count-only` cannot be set at the same time, choose one", EXIT_BAD_ARGUMENTS
        )
    key, end = key_range(given)
    orders = {"": RangeRequest.NONE, "ASCEND": RangeRequest.ASCEND, "DESCEND": RangeRequest.DESCEND}
    return RangeRequest(
        key=key,
        range_end=end,
        limit=given[_LIMIT],
        revision=given[REVISION],
        sort_order=orders[given[_ORDER]],
        sort_target=_SORT_TARGETS[given[_SORT_BY]],
        serializable=given[CONSISTENCY] == "s",
        keys_only=given[_KEYS_ONLY],
        count_only=given[_COUNT_ONLY],
        min_create_revision=given[_MIN_CREATE],
        max_create_revision=given[_MAX_CREATE],
        min_mod_revision=given[_MIN_MOD],
        max_mod_revision=given[_MAX_MOD],
    )


def delete_request(given: Invocation) -> DeleteRangeRequest:
    """Return the DeleteRangeRequest of the command line."""
    key, end = strict_key_range(given)
    if _is_unconfirmed_range(given) and not has_etcds_name():
        raise CommandError(
            f"this would delete {_range_text(given)}: add --range if that is meant; "
            "otherwise delete each key by itself, and put a key with a space in quotes",
            EXIT_BAD_ARGUMENTS,
        )
    return DeleteRangeRequest(key=key, range_end=end, prev_kv=given[PREVIOUS])


def _is_unconfirmed_range(given: Invocation) -> bool:
    return len(given.words) > 1 and not given[_RANGE]


def _range_text(given: Invocation) -> str:
    first, end = map(shlex.quote, given.words)
    return f"all keys from {first} up to before {end}"


def _get(given: Invocation) -> None:
    options = print_options(given)._replace(values_only=given[_VALUES_ONLY])
    if given[_COUNT_ONLY] and options.how != "fields":
        raise CommandError("--count-only is only for `--write-out=fields`", EXIT_BAD_ARGUMENTS)
    if options.values_only and options.how != "simple":
        raise CommandError("print-value-only is only for `--write-out=simple`", EXIT_BAD_ARGUMENTS)
    request = range_request(given)
    with client_of(given) as client:
        if given[_STREAM]:
            response, method = RangeResponse(), METHODS["RangeStream"]
            for chunk in client.stream(method, request, last=True, timeout_s=given[COMMAND_TIMEOUT]):
                response.MergeFrom(chunk.range_response)
        else:
            response = client.call(METHODS["Range"], request)
        print_response(response, options)


def _delete(given: Invocation) -> None:
    options, request = print_options(given), delete_request(given)
    if _is_unconfirmed_range(given):  # under the name etcdctl
        sys.stderr.write(
            f"Warning: {_range_text(given)} will be deleted in {SECOND_THOUGHT_S:g} seconds, "
            "unless you interrupt this command; --range deletes them immediately\n"
        )
        time.sleep(SECOND_THOUGHT_S)
    with client_of(given) as client:
        print_response(client.call(METHODS["DeleteRange"], request), options)


def _compact(given: Invocation) -> None:
    text = given.word(0)
    try:
        revision = parse_number(text, -INT64_MAX)
    except BadValue as error:
        raise CommandError(f"{text!r} is not a revision: {error}") from None
    with client_of(given) as client:
        client.call(METHODS["Compact"], CompactionRequest(revision=revision, physical=given[_PHYSICAL]))
    put_line(f"compacted revision {text}")


PUT = Command(
    "put",
    "Set the value of a key.\n\nWithout VALUE, the value is read from standard input. Put '--' before a key or value "
    "that begins with a dash.",
    calling(METHODS["Put"], put_request),
    (_KEY, Word("VALUE", "The value, any text", optional=True)),
    (_LEASE, PREVIOUS, _IGNORE_VALUE, _IGNORE_LEASE),
    examples=(
        "actcd put greeting hello",
        "actcd put config < config.json",
        "actcd put seen now --lease=694d7a2bd0f5f31a",
    ),
    shared=GLOBAL,
)
GET = Command(
    "get",
    "Print a key and its value, or those in a range.",
    _get,
    (_KEY, _END),
    (
        *(PREFIX, FROM_KEY_ON, REVISION, _LIMIT, _KEYS_ONLY, _COUNT_ONLY, _VALUES_ONLY, _ORDER, _SORT_BY, CONSISTENCY),
        *(_MIN_CREATE, _MAX_CREATE, _MIN_MOD, _MAX_MOD, _STREAM),
    ),
    examples=(
        "actcd get greeting",
        "actcd get --prefix users/ --keys-only --limit=10",
        "actcd get greeting --rev=2 -w json",
    ),
    shared=GLOBAL,
)
DELETE = Command(
    "del",
    "Delete a key or a range, and print the number of deleted keys.",
    _delete,
    (_KEY._replace(optional=True), _END),
    (PREFIX, FROM_KEY_ON, ALL_KEYS, PREVIOUS, _RANGE),
    examples=("actcd del greeting", "actcd del --prefix users/", "actcd del --range users/a users/n"),
    shared=GLOBAL,
)
COMPACTION = Command(
    "compaction",
    "Remove the history before a revision. `compact` is the same command.",
    _compact,
    (Word("REVISION", "The oldest revision that can still be read afterwards", kind=Input.NUMBER),),
    (_PHYSICAL,),
    examples=("actcd compaction 1234",),
    shared=GLOBAL,
)
COMMANDS: Final = (PUT, GET, DELETE, COMPACTION)
