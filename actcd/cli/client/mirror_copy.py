"""The destination of `actcd make-mirror`: the keys that it has, and the writes to it."""

from __future__ import annotations

import math
from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.cli.client.connection import error_text
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.cli.client.quoting import quote
from actcd.cli.names import has_etcds_name
from actcd.client.blocking.lease import grant, revoke
from actcd.client.blocking.retries import Retries
from actcd.client.drivers.blocking import now
from actcd.client.errors import PermissionDenied, RequestTooLarge
from actcd.client.items import interval
from actcd.client.methods import PUT, RANGE, REPEATABLE_TXN, TIME_TO_LIVE
from actcd.client.paging import pages_of
from actcd.client.recipes import is_bid
from actcd.core.prefixes import is_stray_cursor
from actcd.core.restores import BUMP, REVISIONS_PER_S
from actcd.proto import rpc_pb2 as rpc
from actcd.proto.kv_pb2 import Event

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from google.protobuf.message import Message

    from actcd.cli.client.connection import CommandClient
    from actcd.client.methods import Method
    from actcd.proto.kv_pb2 import KeyValue

_KEYS_PER_READ: Final = 1000
_PROBE_TTL_S: Final = 600
"""The TTL of the lease that shows whether two addresses lead to one store.  It must outlast an outage of the source."""
_REPEATABLE_PUT: Final = PUT._replace(repeatable=True)
"""A repeated write of a mirror leaves the same values."""


class MirrorCopy:
    """The keys below *there* at the destination, which mirror those below *prefix* at the source.

    Its methods raise CommandError and EtcdError.
    """

    def __init__(self, client: CommandClient, prefix: bytes, there: bytes, operations_max: int) -> None:
        self.changes_count = 0
        self._client = client
        self._prefix = prefix
        self._there = there
        self._operations_max = operations_max
        self._retries = Retries(client.connections.calls, "the write to the destination")
        self._last_header: rpc.ResponseHeader | None = None
        self._last_sent_s = 0.0
        self._may_read = True

    def connect(self) -> None:
        """Connect, unless that has ever happened."""
        self._client.connect_once(self._client.connections.calls)

    def key_of(self, source_key: bytes) -> bytes:
        """Return the key of the copy of *source_key*."""
        return self._there + source_key.removeprefix(self._prefix)

    def source_keys(self) -> set[bytes]:
        """Return the present keys of the copy, as the source would name them."""
        self.connect()
        kvs = read_prefix(self._client, self._there, keys_only=True)
        return {self._prefix + kv.key.removeprefix(self._there) for kv in kvs if not self._is_left_out(kv.key)}

    def check_apart_from(self, source: CommandClient) -> None:
        """Refuse a copy that overlaps its source.

        Separate clusters with equal settings have equal ids, so the test is whether the source has a new lease, too.
        """
        if not (self._there.startswith(self._prefix) or self._prefix.startswith(self._there)):
            return
        self.connect()
        lease_id = self._retries.persist(partial(grant, self._client.connections, _PROBE_TTL_S, None)).ID
        ask = partial(source.connections.call, TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=lease_id))
        is_same_store = Retries(source.connections.calls, "the read of the source").persist(ask).grantedTTL > 0
        self._retries.persist(partial(revoke, self._client.connections, lease_id, None))
        if is_same_store:
            raise CommandError(
                "the destination is the source's own cluster, and their prefixes overlap, so the mirror would copy "
                "into itself: name another cluster, or a --prefix and a --dest-prefix of which neither begins with "
                "the other",
                EXIT_BAD_ARGUMENTS,
            )

    def write(self, events: Iterable[Event]) -> None:
        """Apply *events* of the source, in one transaction if the destination's limits allow it."""
        latest = {event.kv.key: event for event in events}  # a transaction may name a key only once
        operations = [each for event in latest.values() if (each := self._operation(event)) is not None]
        for at in range(0, len(operations), self._operations_max):
            self._write(operations[at : at + self._operations_max])

    def check(self) -> None:
        """Refuse a destination that was restored since the last write.  Without a read, only the next write does so."""
        if self._last_header is not None and self._may_read:
            key = self._there + b"\0"  # as a range, which no proxy answers by itself
            try:
                self._call(RANGE, rpc.RangeRequest(key=key, range_end=key + b"\0", count_only=True))
            except PermissionDenied:
                self._may_read = False

    def _is_left_out(self, key: bytes) -> bool:
        return is_stray_cursor(key, self._there) and not has_etcds_name()

    def _operation(self, event: Event) -> rpc.RequestOp | None:
        key = self.key_of(event.kv.key)
        if self._is_left_out(key):
            return None
        if event.type == Event.DELETE:
            return rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key)) if key else None
        if is_bid(event.kv) and not has_etcds_name():  # without its lease, it would hold its lock for ever
            return None
        if not key:
            raise CommandError(
                f"the key {quote(event.kv.key)} would be empty without its prefix: delete it, or use --dest-prefix"
            )
        return rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=event.kv.value))

    def _write(self, operations: list[rpc.RequestOp]) -> None:
        first, half_count = operations[0], len(operations) // 2
        is_put = first.HasField("request_put")
        try:
            if is_put and not half_count:  # within a transaction, the largest values would exceed the limit
                self._call(_REPEATABLE_PUT, first.request_put)
            else:
                self._call(REPEATABLE_TXN, rpc.TxnRequest(success=operations))
            self.changes_count += len(operations)
        except RequestTooLarge as error:
            if not half_count:
                key = first.request_put.key if is_put else first.request_delete_range.key
                raise CommandError(
                    f"the destination refuses the {first.ByteSize()} bytes of the key {quote(key)}: "
                    f"raise its max-request-bytes ({error_text(error)})"
                ) from error
            self._write(operations[:half_count])
            self._write(operations[half_count:])

    def _call(self, method: Method, request: Message) -> None:
        self.connect()
        sent_s = now()
        header = self._retries.persist(partial(self._client.connections.call, method, request)).header
        if has_etcds_name():
            return
        last, self._last_header = self._last_header, header
        last_sent_s, self._last_sent_s = self._last_sent_s, sent_s
        if last is not None and shows_restore(last, header, now() - last_sent_s):
            raise CommandError(
                "the destination was restored or replaced, and may lack earlier changes: "
                "start the mirror again without --rev"
            )


def shows_restore(last: rpc.ResponseHeader, header: rpc.ResponseHeader, elapsed_s: float) -> bool:
    """Whether two responses within *elapsed_s* are from different histories.

    A restore may keep the cluster's id.  It then lowers the revision, or raises it by more than writes could have.
    """
    rise_max = min(REVISIONS_PER_S * (elapsed_s + 1), BUMP) / 2
    return header.cluster_id != last.cluster_id or not 0 <= header.revision - last.revision <= rise_max


def read_prefix(
    client: CommandClient, prefix: bytes, revision: int = 0, *, keys_only: bool = False
) -> Iterator[KeyValue]:
    """Yield the keys below *prefix* at *revision*, or else at the present one.  Raises CommandError and EtcdError."""
    key, end = interval(None, prefix)
    request = rpc.RangeRequest(key=key, range_end=end, limit=_KEYS_PER_READ, revision=revision, keys_only=keys_only)
    client.check_request(request)
    for page in pages_of(request, partial(_read_page, client)):
        yield from page.kvs


def _read_page(client: CommandClient, request: rpc.RangeRequest) -> rpc.RangeResponse:
    """Return one page, and lower the limit of *request* while it is too large for gRPC, or for a proxy."""
    retries = Retries(client.connections.calls, "the read of the existing keys")
    read = partial(client.connections.call, RANGE, request, timeout_s=math.inf)  # a page can have a gigabyte
    while True:
        try:
            page: rpc.RangeResponse = retries.persist(read)
        except RequestTooLarge:
            if request.limit == 1:
                raise
            request.limit //= 2
        else:
            return client.checked_response(page)
