"""The Usage service, for `actcd du`, `actcd top` and the console. Spec: proto/usage.proto."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.core.auth.permissions import READ
from actcd.core.errors import EtcdError
from actcd.core.mvcc.index.counting import count_live
from actcd.core.mvcc.key_encoding import prefix_range
from actcd.core.usage.disk_usage import LARGEST_MAX, SEPARATOR, UsageCounter
from actcd.core.usage.load import DURATION_S_MAX, DURATION_S_MIN
from actcd.core.usage.stored_versions import stored_versions
from actcd.proto.usage_pb2 import DiskUsageRequest, DiskUsageResponse, TopRequest
from actcd.services.errors import status_of, undecodable, undecodable_message
from actcd.services.interceptors.auth import admit_read, is_root, refuse

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.auth.rules import AuthInfo
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.net.rpc import Call, Routes, Status, Stream
    from actcd.services.server import EtcdServer

    Measure = Callable[[float, Callable[[bytes | EtcdError], None]], None]
    """Measures the load for some seconds, and passes the encoded TopResponse to a function."""

DISK_USAGE: Final = "/actcdpb.Usage/DiskUsage"
TOP: Final = "/actcdpb.Usage/Top"
STEPS_PER_PROGRESS: Final = 64


def with_usage(node: EtcdServer, routes: Routes, measure: Measure) -> Routes:
    """Return *routes* with this service."""
    return replace(
        routes,
        unary={**routes.unary, TOP: partial(_top, node, measure)},
        streams={**routes.streams, DISK_USAGE: partial(DiskUsageStream, node)},
    )


def _top(node: EtcdServer, measure: Measure, call: Call, payload: bytes) -> None:
    try:
        duration_s = min(max(DURATION_S_MIN, TopRequest.FromString(payload).duration_s), DURATION_S_MAX)
    except DecodeError as error:
        call.fail(undecodable(error))
        return

    def begin(admitted: Call) -> None:
        measure(duration_s, lambda top: refuse(admitted, top) if isinstance(top, EtcdError) else admitted.reply(top))

    if node.auth.enabled:
        admit_read(node, call, is_root, begin)
    else:
        begin(call)


class DiskUsageStream:
    """The handler of one DiskUsage call, and the client of its job."""

    def __init__(self, node: EtcdServer, stream: Stream) -> None:
        self._node = node
        self._stream = stream
        self.peer = stream.peer
        self._has_request = self.done = False

    def on_message(self, message: bytes) -> None:
        """Handle the request.  Further ones are ignored."""
        if self._has_request:
            return
        self._has_request = True
        try:
            request = DiskUsageRequest.FromString(message)
        except DecodeError as error:
            self.fail(undecodable_message(error))
            return
        if self._node.auth.enabled:
            self._node.identify(self._stream, partial(self._admit, request), partial(self._refuse, request))
        else:
            self._begin(request)

    def on_half_close(self) -> None:
        """Do nothing: responses follow."""

    def on_drained(self) -> None:
        """Do nothing: the progress is left out while the client does not read."""

    def on_closed(self, status: Status) -> None:  # noqa: ARG002 - the job ends in any case
        """Cancel the job."""
        self.done = True

    def reply(self, message: bytes) -> None:
        self._stream.send(message)
        self._stream.finish()

    def fail(self, status: Status) -> None:
        self.done = True
        self._stream.finish(status)

    def _refuse(self, request: DiskUsageRequest, error: EtcdError) -> None:
        self._node.note_refusal(self._stream, error, request.prefix)
        self.fail(status_of(error))

    def _admit(self, request: DiskUsageRequest, identity: AuthInfo) -> None:
        try:
            self._node.auth.check_key(identity, *prefix_range(request.prefix), READ)
        except EtcdError as error:
            self._refuse(request, error)
        else:
            self._begin(request)

    def _begin(self, request: DiskUsageRequest) -> None:
        self._node.reads.run(self, lambda view: self._count(request, view.pin()))

    def _count(self, request: DiskUsageRequest, view: View) -> Steps[bytes]:
        largest = min(request.prefixes_max, LARGEST_MAX), min(request.keys_max, LARGEST_MAX)
        counter = UsageCounter(request.prefix, request.depth, *largest, request.separator or SEPARATOR)
        expected_keys = count_live(view.reader.key_index, *prefix_range(request.prefix))
        for number, versions in enumerate(stored_versions(view, request.prefix), 1):
            counter.add(versions)
            if not number % STEPS_PER_PROGRESS and not self._stream.unsent_bytes:
                progress = DiskUsageResponse(counted_keys=counter.keys_count, expected_keys=expected_keys)
                self._stream.send(progress.SerializeToString())
            yield
        usage, entry = counter.result(), DiskUsageResponse.Entry
        return DiskUsageResponse(
            revision=view.revision,
            total=entry(**usage.total._asdict()),
            prefixes=[entry(**each._asdict()) for each in usage.prefixes],
            keys=[entry(**each._asdict()) for each in usage.keys],
        ).SerializeToString()
