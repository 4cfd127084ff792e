"""A WatchActor with recorded mailboxes."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

from actcd.actors.messages.common import Barrier
from actcd.actors.messages.watch import (
    RevisionsApplied,
    WatchRequestReceived,
)
from actcd.actors.watch import WatchActor
from actcd.core.apply.header import ResponseHeaders
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.watch.streams import StreamId
from actcd.core.types import Term
from actcd.proto.rpc_pb2 import (
    WatchCreateRequest,
    WatchRequest,
    WatchResponse,
)
from tests.actors.dispatcher import TestDispatcher
from tests.support.entries import CLUSTER, MEMBER
from tests.support.fake_watch_history import response_of
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.event import RevisionEvents

PROGRESS_S = 600.0
ONE, TWO = StreamId(1), StreamId(2)


class Listener(FakeMailbox):
    """Passes barriers on at once, unless it is busy."""

    is_busy = False

    def tell(self, message):
        if isinstance(message, Barrier) and not self.is_busy:
            message.after.send()
        else:
            super().tell(message)


class Watching:
    """A WatchActor with a store and two listeners."""

    def __init__(self) -> None:
        self.dispatcher = TestDispatcher()
        self.store = Store.open(MemoryBackend())
        self.apply = FakeMailbox()
        self.timers = []
        self.listener, self.other = Listener(), Listener()
        self.actor = self.dispatcher.spawn(
            WatchActor,
            headers=ResponseHeaders(CLUSTER, MEMBER),
            fragment_size_bytes=1 << 20,
            progress_interval_s=PROGRESS_S,
            random=Random(1),
            clock=self.dispatcher.clock,
            later=lambda _, delivery: self.timers.append(delivery.message),
            apply=self.apply,
        )

    def begin(self) -> None:
        """Report the store's contents, as ApplyActor does immediately."""
        self.tell(RevisionsApplied((), self.view(), Term(3)))

    def view(self) -> View:
        self.store.flush()
        return self.store.view()

    def tell(self, *messages: object) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def write(self, *keys: bytes) -> RevisionsApplied:
        """Put these keys, one revision each; return ApplyActor's message about them."""
        revisions: list[RevisionEvents] = []
        for key in keys:
            transaction = self.store.transaction()
            transaction.put(key, b"v", 0)
            revised = transaction.end()
            assert revised is not None
            revisions.append(revised)
        return RevisionsApplied(revisions, self.view(), Term(3))

    def create(self, stream: StreamId = ONE, to: FakeMailbox | None = None, **fields: object) -> None:
        """Request a watcher of the key ``a``."""
        request = WatchRequest(create_request=WatchCreateRequest(key=b"a", **fields))
        self.request(request, stream, to)

    def request(self, request: WatchRequest, stream: StreamId = ONE, to: FakeMailbox | None = None) -> None:
        self.tell(WatchRequestReceived(to or self.listener, stream, request.SerializeToString()))

    def sent(self, listener: FakeMailbox | None = None, stream: StreamId = ONE) -> list[WatchResponse]:
        """Return the responses to *stream* since the last call."""
        frames = [frame for message in (listener or self.listener).take() for frame in message.frames]
        return [response_of(frame) for frame in frames if frame.stream == stream]
