"""The Watch service: checks permissions, and forwards the requests of each stream to WatchActor."""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING

from google.protobuf.message import DecodeError

from actcd.core.auth.permissions import READ
from actcd.core.auth.rules import ANONYMOUS
from actcd.core.errors import EtcdError
from actcd.core.mvcc.watch.streams import StreamId
from actcd.proto.rpc_pb2 import WatchRequest
from actcd.services.errors import go_text, status_of, undecodable_message

if TYPE_CHECKING:
    from actcd.core.auth.rules import AuthInfo
    from actcd.net.rpc import Status, Stream
    from actcd.proto.rpc_pb2 import WatchCreateRequest
    from actcd.services.server import EtcdServer


class WatchStream:
    """The handler of one Watch call.  With authentication, its requests are checked one after the other."""

    def __init__(self, node: EtcdServer, stream: Stream) -> None:
        self._node = node
        self._stream = stream
        self._watches = node.watches
        self._number = StreamId(0)
        """0 before the first request: if an interceptor raises while the stream opens, on_closed is not called."""
        self._closed = False
        self._judging = False
        self._is_forwarding = False
        """Whether `_go_on` is running.  Calling it again for each request would exceed Python's recursion limit."""
        self._later: deque[tuple[bytes, WatchRequest]] = deque()

    def on_message(self, message: bytes) -> None:
        """Forward a create, cancel or progress request."""
        try:
            request = WatchRequest.FromString(message)
        except DecodeError as error:
            self._stream.finish(undecodable_message(error))
            return
        self._number = self._number or self._watches.open(self._stream)
        if self._node.auth.enabled or self._judging:
            self._later.append((message, request))
            self._go_on()
        else:
            self._watches.request(self._number, message)

    def on_half_close(self) -> None:
        """Do nothing: the client still wants events after its last request."""

    def on_drained(self) -> None:
        """Let the stream's watchers continue."""
        self._watches.drained(self._number)

    def on_closed(self, status: Status) -> None:  # noqa: ARG002 - the watchers end in any case
        """Remove the stream's watchers."""
        self._closed = True
        self._later.clear()
        if self._number:
            self._watches.close(self._number)

    def _go_on(self) -> None:
        """Forward requests in their order.  A create request waits until the caller is identified."""
        self._is_forwarding = True
        while self._later and not self._judging:
            message, request = self._later.popleft()
            if not request.HasField("create_request"):
                self._watches.request(self._number, message)
                continue
            self._judging = True
            self._node.identify(
                self._stream,
                partial(self._judge, message, request.create_request),
                partial(self._refuse, message, request.create_request, ANONYMOUS),
            )
        self._is_forwarding = False

    def _judge(self, message: bytes, create: WatchCreateRequest, identity: AuthInfo) -> None:
        # Check the range as it was sent: an open end requires a permission with an open end.
        try:
            self._node.auth.check_key(identity, create.key or b"\x00", create.range_end, READ)
        except EtcdError as error:
            self._refuse(message, create, identity, error)
        else:
            self._end_judging(message, identity, None)

    def _refuse(self, message: bytes, create: WatchCreateRequest, identity: AuthInfo, error: EtcdError) -> None:
        self._node.note_refusal(self._stream, error, create.key)
        self._end_judging(message, identity, error)

    def _end_judging(self, message: bytes, identity: AuthInfo, refusal: EtcdError | None) -> None:
        self._judging = False
        if not self._closed:
            reason = "" if refusal is None else go_text(status_of(refusal))
            self._watches.request(self._number, message, identity.user, reason)
            if not self._is_forwarding:
                self._go_on()
