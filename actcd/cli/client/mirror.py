"""`actcd make-mirror`: copy the keys of one cluster to another one continuously."""

from __future__ import annotations

import math
import os
import sys
import time
from contextlib import closing, suppress
from functools import partial
from itertools import groupby
from threading import Thread
from typing import TYPE_CHECKING, Final

from actcd.cli.client.connection import Settings, password_of
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CallError, CommandError
from actcd.cli.client.lasting import LastingClient, lasting_settings
from actcd.cli.client.options import GLOBAL
from actcd.cli.client.read_ahead import READ_AHEAD_BYTES_MAX, ReadAhead
from actcd.cli.client.watch import why_ended
from actcd.cli.tools.commands import Command, Word, number_option, switch, text_option
from actcd.cli.tools.output import put_line
from actcd.client.blocking.response_watch import ResponseWatch
from actcd.client.blocking.retries import Retries
from actcd.client.cursor import Watched
from actcd.client.errors import EtcdError
from actcd.client.items import interval
from actcd.client.methods import RANGE, REPEATABLE_TXN
from actcd.inputs.kinds import Input
from actcd.proto.kv_pb2 import Event
from actcd.proto.rpc_pb2 import (
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
    WatchResponse,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.tools.commands import Invocation

TELL_EVERY_S: Final = 30.0
_KEYS_PER_READ: Final = 1000

_PREFIX = text_option("prefix", "Copy only keys with this prefix", kind=Input.PREFIX)
_DEST_PREFIX = text_option("dest-prefix", "Replacement of the prefix at the destination")
_NO_DEST_PREFIX = switch("no-dest-prefix", "Remove the prefix at the destination")
_REVISION = number_option("rev", "Copy only changes from this revision on, not the existing keys")
_MAX_OPS = number_option("max-txn-ops", "Maximum number of changes in a transaction", 128)
_CACERT = text_option("dest-cacert", "As --cacert, for the destination", "", "FILE", kind=Input.READ_PATH)
_CERT = text_option("dest-cert", "As --cert, for the destination", "", "FILE", kind=Input.READ_PATH)
_KEY = text_option("dest-key", "As --key, for the destination", "", "FILE", kind=Input.READ_PATH)
_INSECURE = switch("dest-insecure-transport", "As --insecure-transport, for the destination", default=True)
_USER = text_option("dest-user", "As --user, for the destination", "", "NAME[:PASSWORD]", kind=Input.PASSWORD)
_PASSWORD = text_option("dest-password", "As --password, for the destination", kind=Input.PASSWORD)


def _destination(given: Invocation, like: Settings) -> Settings:
    return Settings(
        endpoints=given.words,
        cacert=given[_CACERT],
        cert=given[_CERT],
        key=given[_KEY],
        insecure_transport=given[_INSECURE],
        user=given[_USER],
        password=password_of(given[_USER], given[_PASSWORD], "Destination Password: ", "--dest-password"),
        dial_timeout_s=like.dial_timeout_s,
        command_timeout_s=like.command_timeout_s,
        keepalive_time_s=like.keepalive_time_s,
        # There is no other endpoint, and waiting for a write is safer than repeating it.
        keepalive_timeout_s=max(like.keepalive_timeout_s, like.command_timeout_s),
        proxy_from_environment=like.proxy_from_environment,
    )


def _mirror(given: Invocation) -> None:
    if given[_NO_DEST_PREFIX] and given[_DEST_PREFIX]:
        reason = "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one"
        raise CommandError(reason, EXIT_BAD_ARGUMENTS)
    prefix, most, count = os.fsencode(given[_PREFIX]), given[_MAX_OPS] or 1, 0
    there = b"" if given[_NO_DEST_PREFIX] else os.fsencode(given[_DEST_PREFIX]) or prefix

    def tell() -> None:
        while True:
            time.sleep(TELL_EVERY_S)
            put_line(str(count))
            sys.stdout.flush()

    Thread(target=tell, daemon=True).start()
    settings = lasting_settings(given)
    with LastingClient(settings) as source, LastingClient(_destination(given, settings)) as destination:
        source.connect(source.connections.calls)
        writer = destination.connections.calls
        with suppress(CallError):  # the destination may start later, before the first change
            destination.connect(writer)
        retries = Retries(writer, "the write to the destination")
        with closing(ReadAhead(_responses(source, prefix, given[_REVISION]), source.connections.workers)) as responses:
            for response in responses:
                destination.connect(writer)
                for _, changes in groupby(response.events, lambda event: event.kv.mod_revision):
                    written = [_written(each, there + each.kv.key.removeprefix(prefix)) for each in changes]
                    for at in range(0, len(written), most):  # a repeated write leaves the same values
                        retries.persist(
                            partial(writer.call, REPEATABLE_TXN, TxnRequest(success=written[at : at + most]))
                        )
                    count += len(written)


def _responses(source: LastingClient, prefix: bytes, revision: int) -> Iterator[WatchResponse]:
    """Yield a response for each existing key, and then those of a watch.

    With *revision* 2 or more, yield only the events from that revision on.  Raises CommandError and EtcdError.
    """
    key, end = interval(None, prefix)
    connections, checked = source.connections, source.settings.checked_response
    retries = Retries(connections.calls, "the read of the source")
    request = RangeRequest(key=key, range_end=end, limit=_KEYS_PER_READ)
    source.settings.check_request(request)
    if revision < 2:
        more = True
        while more:  # without a timeout, because a page can have a gigabyte
            page = checked(retries.persist(partial(connections.call, RANGE, request, timeout_s=math.inf)))
            yield from (WatchResponse(events=[Event(kv=kv)]) for kv in page.kvs)
            request.revision = request.revision or page.header.revision
            if more := page.more:
                request.key = page.kvs[-1].key + b"\0"
        revision = request.revision + 1
    watch = ResponseWatch(connections, Watched(key, end), revision)
    try:
        retries.persist(watch.start)
        yield from map(checked, watch)
    except EtcdError as error:
        raise CommandError(why_ended(watch, error)) from error


def _written(event: Event, key: bytes) -> RequestOp:
    if event.type == Event.DELETE:
        return RequestOp(request_delete_range=DeleteRangeRequest(key=key))
    return RequestOp(request_put=PutRequest(key=key, value=event.kv.value))


MAKE_MIRROR = Command(
    "make-mirror",
    "Copy keys and their later changes to another cluster, until the command is interrupted.\n\nThe copies have no "
    "leases. The number of written changes is printed every 30 seconds. The command waits while either cluster is "
    f"unavailable, and reads up to {READ_AHEAD_BYTES_MAX >> 20} MiB ahead of the destination.\n\nA mirror that starts "
    "again copies the existing keys, so the destination keeps keys that were deleted meanwhile. Remove them there, "
    "or continue with --rev.",
    _mirror,
    (Word("DESTINATION", "A member of the other cluster, HOST:PORT"),),
    (
        _PREFIX,
        _DEST_PREFIX,
        _NO_DEST_PREFIX,
        _REVISION,
        _MAX_OPS,
        _CACERT,
        _CERT,
        _KEY,
        _INSECURE,
        _USER,
        _PASSWORD,
    ),
    examples=("actcd make-mirror 10.1.0.1:2379 --prefix=users/ --dest-prefix=copy/users/",),
    shared=GLOBAL,
)
COMMANDS: Final = (MAKE_MIRROR,)
