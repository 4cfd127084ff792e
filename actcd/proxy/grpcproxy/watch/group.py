"""The watch streams of one group of clients, which are fed from one stream to a member.  Pure.

The rule: a client sees only what a member could have sent it, and is cancelled only where a member would cancel it.
Each watcher has a position, below which it was sent all events.  Progress is reported from these positions, and a
watcher continues from its position after its client was too slow, or its member was lost.  If that is impossible, as
with an expired token or after a restore, the client's stream ends as if its member had failed, and the client resumes.

The clients of a group have the same token, so none gets events that it may not read.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final, NamedTuple

from google.protobuf.message import DecodeError

from actcd.client.watch_router import orders_progress
from actcd.core.watch_position import ALL_WATCHERS
from actcd.net.rpc import Code, Status
from actcd.proto.rpc_pb2 import RangeRequest, ResponseHeader, WatchRequest, WatchResponse
from actcd.proxy.grpcproxy.errors import NO_CONNECTION, NO_LEADER, is_members_fault
from actcd.proxy.grpcproxy.kv import revision_of
from actcd.proxy.grpcproxy.watch.broadcasts import WatchBroadcasts
from actcd.proxy.grpcproxy.watch.client_stream import ClientWatchStream
from actcd.proxy.grpcproxy.watch.progress import ProgressRounds
from actcd.proxy.grpcproxy.watch.watcher import Batch, Watcher
from actcd.services.errors import undecodable

if TYPE_CHECKING:
    from actcd.proto.rpc_pb2 import WatchCreateRequest
    from actcd.proxy.grpcproxy.namespace import Namespace
    from actcd.proxy.grpcproxy.watch.broadcast import WatchBroadcast

INVALID_ID: Final = -1
FIRST_RESPONSE_S_MAX: Final = 10.0
"""Time for the first response on a stream.  A restored member may never answer a token of the former cluster."""

TOO_MANY_REQUESTS: Final = Status(Code.RESOURCE_EXHAUSTED, "too many requests of this watch stream wait in the proxy")


class Output(NamedTuple):
    """The work for the actor."""

    frames: list[tuple[int, bytes]]
    """Messages for clients, with the numbers of their streams."""
    ends: list[tuple[int, Status]]
    """Clients' streams that end after these messages."""
    requests: list[bytes]
    """Messages for the member."""
    reads: list[bytes]
    """Range requests for any member.  Their outcome goes to `take_read`."""


class WatchGroup:
    """Call `take_output` after each other method, and close the stream to the member when `is_connected` ends."""

    def __init__(self, namespace: Namespace | None, *, wants_leader: bool) -> None:
        self._namespace = namespace
        self._wants_leader = wants_leader
        self._clients: dict[int, ClientWatchStream] = {}
        self._broadcasts = WatchBroadcasts()
        self._progress = ProgressRounds()
        self._output = Output([], [], [], [])
        self._header = ResponseHeader()
        """The newest header so far.  No member with an older store is used, so no watcher goes back."""
        self._version = ""
        self._has_response = False
        self._first_request_s = math.inf
        self._is_reading = False
        self.is_connected = False
        self.events_saved = 0
        """Events that were delivered without a separate event from a member, as in etcd's metric events_coalescing."""

    @property
    def needs_stream(self) -> bool:
        """Whether a stream to a member should be opened."""
        return not self._is_reading and any(each.watchers or each.creating for each in self._clients.values())

    @property
    def watchers_saved(self) -> int:
        return sum(len(each.receivers) - 1 for each in self._broadcasts.confirmed.values())

    def needs_tick(self, now_s: float, progress_interval_s: float) -> bool:
        """Whether the stream has no response yet, or a progress request is due.  Each tick asks all groups."""
        return not self._has_response or self._progress.is_due(now_s, progress_interval_s)

    def take_output(self, now_s: float, progress_interval_s: float) -> Output:
        """Return the pending work.  Regular progress requests advance quiet watchers past compactions."""
        if not self._has_response and now_s > self._first_request_s + FIRST_RESPONSE_S_MAX:
            self._disconnect()
            self._start_over("the member does not answer")
        if self.is_connected:
            if self._broadcasts.confirmed and self._progress.is_due(now_s, progress_interval_s):
                self._progress.begin(now_s)
                self._broadcasts.request_progress()
            if requests := self._broadcasts.take_requests(self._header.revision):
                self._first_request_s = min(self._first_request_s, now_s)
                self._output.requests.extend(requests)
        output, self._output = self._output, Output([], [], [], [])
        return output

    # -- clients -----------------------------------------------------------------------------------------------------

    def open(self, number: int) -> None:
        self._clients[number] = ClientWatchStream(number)

    def close(self, number: int) -> None:
        self._progress.forget(number)
        for watcher in self._clients.pop(number).all_watchers:
            self._broadcasts.remove(watcher)

    def request(self, number: int, message: bytes) -> None:
        """Handle a client's WatchRequest."""
        if self._clients[number].enqueue(message):
            self._handle_requests(self._clients[number])
        else:
            self._end(number, TOO_MANY_REQUESTS)

    def set_blocked(self, number: int, *, is_blocked: bool) -> None:
        """Record whether a client is behind with reading.  Afterwards, skipped events come from the history."""
        client = self._clients[number]
        client.set_blocked(is_blocked=is_blocked)
        if not is_blocked:
            for watcher in client.watchers.values():
                if watcher.broadcast is None:
                    self._resume(watcher)
            self._handle_requests(client)

    def _handle_requests(self, client: ClientWatchStream) -> None:
        while (message := client.next_request()) is not None:
            try:
                request = WatchRequest.FromString(message)
            except DecodeError as error:
                self._end(client.number, undecodable(error))
                return
            match request.WhichOneof("request_union"):
                case "create_request":
                    self._create(client, request.create_request)
                case "cancel_request":
                    self._cancel(client, request.cancel_request.watch_id)
                case "progress_request" if client.watchers:
                    self._progress.waiting.add(client.number)

    def _create(self, client: ClientWatchStream, create: WatchCreateRequest) -> None:
        create.key = create.key or b"\x00"
        if reason := client.refusal_of(create):
            self._respond(client, rejection(reason))
            return
        if self._namespace is not None:
            create.key, create.range_end = self._namespace.interval(create.key, create.range_end)
        client.creating = Watcher(client.number, create)
        self._resume(client.creating)

    def _cancel(self, client: ClientWatchStream, watch_id: int) -> None:
        if client.uses(watch_id):
            client.compacted_ids.discard(watch_id)
            if watch_id in client.watchers:
                self._broadcasts.remove(client.watchers.pop(watch_id))
            self._respond(client, WatchResponse(watch_id=watch_id, canceled=True))

    def _resume(self, watcher: Watcher) -> None:
        """Request the events from the position of *watcher* on.  A new one first needs the present revision."""
        self._broadcasts.remove(watcher)
        self._broadcasts.add(watcher, min(watcher.next_revision, self._header.revision + 1))

    def _respond(self, client: ClientWatchStream, response: WatchResponse) -> None:
        if not response.HasField("header"):
            response.header.CopyFrom(self._header)
        self._output.frames.append((client.number, response.SerializeToString()))

    def _end(self, number: int, status: Status) -> None:
        self.close(number)
        self._output.ends.append((number, status))

    # -- the stream to a member --------------------------------------------------------------------------------------

    def connected(self, version: str) -> None:
        """Begin a stream to a member of *version*, which is empty if the member does not disclose it."""
        self.is_connected, self._version = True, version

    def lost(self, status: Status) -> None:
        """Handle the end of the stream."""
        creating = self._broadcasts.creating
        if status.code is Code.RESOURCE_EXHAUSTED and creating:  # one client's oversized key must not end the others
            self._take_rejection(max(creating, key=lambda each: sum(map(len, each.keys))), status.message)
        elif not is_members_fault(status) or (self._wants_leader and status in {NO_LEADER, NO_CONNECTION}):
            for number in list(self._clients):
                self._end(number, status)
        self._disconnect()

    def take_read(self, outcome: bytes | Status) -> None:
        """Handle the linearizable read that shows whether one member lags, or the whole cluster was restored."""
        self._is_reading = False
        if isinstance(outcome, Status):
            if not is_members_fault(outcome):
                self._start_over(outcome.message)
        elif revision_of(outcome) < self._header.revision:
            self._start_over("an older store has replaced the cluster's")

    def _disconnect(self) -> None:
        fed = [each for client in self._clients.values() for each in client.all_watchers if each.broadcast is not None]
        for watcher in fed:
            self._broadcasts.remove(watcher)
        self._broadcasts = WatchBroadcasts()
        self.is_connected, self._has_response, self._first_request_s = False, False, math.inf
        for watcher in fed:
            self._resume(watcher)

    def _start_over(self, reason: str) -> None:
        """End the streams whose watchers have a position, because it may belong to another history."""
        for number in [number for number, client in self._clients.items() if client.watchers]:
            self._end(number, cannot_resume(reason))

    def _accepts_member(self, header: ResponseHeader) -> bool:
        """Check by the first *header* of a stream that the member continues the history that the clients have seen."""
        watcher = next((each for client in self._clients.values() for each in client.watchers.values()), None)
        if watcher is None:
            self._header.CopyFrom(header)
        elif header.cluster_id != self._header.cluster_id:
            self._start_over("another cluster has replaced the former one")
            return False
        elif header.revision < self._header.revision:
            self._output.reads.append(RangeRequest(key=watcher.keys[0], count_only=True).SerializeToString())
            self._is_reading = True
            return False
        return True

    # -- responses of the member -------------------------------------------------------------------------------------

    def receive(self, message: bytes) -> None:
        """Handle a WatchResponse."""
        try:
            response = WatchResponse.FromString(message)
        except DecodeError:
            self._disconnect()
            return
        header, creating = response.header, self._broadcasts.creating
        if not (self._has_response or self._accepts_member(header)):
            self._disconnect()
            return
        self._has_response = True
        if header.revision >= self._header.revision:
            self._header.CopyFrom(header)
        if response.created and creating:
            self._take_created(creating.popleft(), response)
        elif response.watch_id == ALL_WATCHERS:
            self._take_progress(header)
        elif (broadcast := self._broadcasts.confirmed.get(response.watch_id)) is not None:
            if response.canceled:
                self._take_canceled(broadcast, response)
            elif response.events:
                self._take_events(broadcast, response)
            else:
                self._take_notification(broadcast, header)

    def _take_created(self, broadcast: WatchBroadcast, response: WatchResponse) -> None:
        if response.canceled:
            self._take_rejection(broadcast, response.cancel_reason)
            if self._version.startswith("3.4."):  # it reads no further requests of the stream
                self._disconnect()
            return
        revision = response.header.revision
        for watcher in [each for each in broadcast.receivers if not each.next_revision]:
            client = self._clients[watcher.stream]
            client.confirm(watcher, revision)
            self._respond(client, WatchResponse(header=response.header, watch_id=watcher.id, created=True))
            if watcher.next_revision <= revision:
                self._resume(watcher)
            self._handle_requests(client)
        self._broadcasts.confirm(broadcast, revision)

    def _take_rejection(self, broadcast: WatchBroadcast, reason: str) -> None:
        for number, watcher in {each.stream: each for each in broadcast.receivers}.items():
            client = self._clients[number]
            if watcher is client.creating:
                self._broadcasts.remove(watcher)
                client.creating = None
                self._respond(client, rejection(reason))
                self._handle_requests(client)
            else:  # only the client can replace its token
                self._end(number, cannot_resume(reason))

    def _take_canceled(self, broadcast: WatchBroadcast, response: WatchResponse) -> None:
        self._header.revision = max(self._header.revision, response.compact_revision)
        for watcher in list(broadcast.receivers):
            if 0 < response.compact_revision <= watcher.position:
                self._resume(watcher)
                continue
            client = self._clients[watcher.stream]
            self._broadcasts.remove(client.watchers.pop(watcher.id))
            if response.compact_revision:
                client.compacted_ids.add(watcher.id)
            response.watch_id = watcher.id
            self._respond(client, response)

    def _take_events(self, broadcast: WatchBroadcast, response: WatchResponse) -> None:
        batch = Batch(response, b"" if self._namespace is None else self._namespace.prefix)
        self.events_saved += len(broadcast.receivers) - 1
        for watcher in list(broadcast.receivers):
            client, frames = self._clients[watcher.stream], batch.frames_for(watcher)
            if client.is_blocked and frames and not client.charge(watcher, sum(map(len, frames))):
                watcher.next_revision = batch.events_for(watcher)[0].kv.mod_revision
                self._broadcasts.remove(watcher)
            else:
                for frame in frames:
                    self._output.frames.append((watcher.stream, frame))
        is_live = batch.last_revision >= response.header.revision
        self._broadcasts.advance(broadcast, batch.last_revision + 1, is_live=is_live)

    def _take_notification(self, broadcast: WatchBroadcast, header: ResponseHeader) -> None:
        notified = [each for each in broadcast.receivers if each.progress_notify]
        self._broadcasts.advance(broadcast, header.revision + 1)
        for watcher in notified:
            client = self._clients[watcher.stream]
            if watcher.is_at(header.revision) and not client.is_blocked:
                self._respond(client, WatchResponse(header=header, watch_id=watcher.id))

    def _take_progress(self, header: ResponseHeader) -> None:
        """Handle the response to a progress request.  Old releases send it before pending events."""
        is_trusted = not self._version or orders_progress(self._version)
        is_early = is_trusted and not self._broadcasts.take_progress(header.revision)
        for number in self._progress.end():
            if self._clients[number].is_at(header.revision):
                self._respond(self._clients[number], WatchResponse(header=header, watch_id=ALL_WATCHERS))
            elif is_early or self._broadcasts.creating or header.revision < self._header.revision:
                self._progress.waiting.add(number)
        if is_early:
            self._progress.repeat()


def rejection(reason: str) -> WatchResponse:
    return WatchResponse(watch_id=INVALID_ID, created=True, canceled=True, cancel_reason=reason)


def cannot_resume(reason: str) -> Status:
    """Return the status after which clients log in again, and create their watchers on a new stream."""
    return Status(Code.UNAVAILABLE, f"the proxy cannot resume this watch: {reason}")
