"""A ServeActor with recorded mailboxes and a fake engine."""

from __future__ import annotations

import asyncio
from random import Random
from typing import TYPE_CHECKING, Any

import structlog

from actcd.actors.messages.common import SoftState, Tick
from actcd.actors.messages.raft import Propose, ReadIndex
from actcd.actors.messages.serve import (
    Published,
)
from actcd.actors.serve.actor import ServeActor
from actcd.actors.serve.options import ActorRefs, ServerOptions, Workers
from actcd.core.alarms.quota import NO_QUOTA, Quota
from actcd.core.apply.header import ResponseHeaders
from actcd.core.auth.tokens import SimpleTokens
from actcd.core.mvcc.view import View
from actcd.core.request_id import RequestIds
from actcd.core.types import Index, MemberId, Term
from actcd.proto.rpc_pb2 import PutRequest
from actcd.services.server import ApiLimits
from actcd.services.tokens.passwords import Passwords
from actcd.services.tokens.provider import SimpleTokenProvider
from tests.actors.dispatcher import TestDispatcher
from tests.support.entries import CLUSTER, MEMBER, make_applier
from tests.support.fakes import FakeCall, FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.types import RequestId
    from actcd.net.rpc import Code, HttpHandler, Routes

TIMEOUT_S = 7.0
SLOW_S = 0.3
OWNER = 2
REQUEST_BYTES_MAX = 1000
PUT_TAG = b"\x22"
BODY = PutRequest(key=b"k", value=b"v").SerializeToString()


class FakeEngine:
    """Records its calls in the listener's journal."""

    delivering = False

    def __init__(self, journal: list[Any], fail_on: str = "") -> None:
        self._journal = journal
        self._fail_on = fail_on

    async def start(self) -> None:
        self._note("start")

    def flush(self) -> None:
        """Do nothing: calls in these tests get their responses immediately."""

    async def drain(self, timeout_s: float) -> None:
        self._note(f"drain {timeout_s}")

    async def close(self) -> None:
        self._note("close")

    def _note(self, what: str) -> None:
        self._journal.append(what)
        if what == self._fail_on:
            raise OSError(what)


class TestLoop(asyncio.SelectorEventLoop):
    """An event loop with the test's clock."""

    __test__ = False

    def __init__(self, dispatcher: TestDispatcher) -> None:
        super().__init__()
        self._dispatcher = dispatcher

    def time(self) -> float:
        return self._dispatcher.clock.now_s


class Listener:
    """A ServeActor, with mailboxes for everything that it sends."""

    def __init__(self, *, quota_bytes: int | None = None, fail_on: str = "") -> None:
        self.dispatcher = TestDispatcher()
        self.loop = TestLoop(self.dispatcher)
        self.raft, self.apply, self.space = FakeMailbox(), FakeMailbox(), FakeMailbox()
        self.watch, self.lease = FakeMailbox(), FakeMailbox()
        self.worker, self.hasher = FakeMailbox(), FakeMailbox()
        self.engine: list[Any] = []
        self.applier = make_applier()
        self.paths: set[str] = set()

        def make_engine(routes: Routes, _http: HttpHandler, _on_batch_end: Callable[[], None]) -> FakeEngine:
            self.routes = routes
            self.paths = {*routes.unary, *routes.streams}
            return FakeEngine(self.engine, fail_on)

        def spawn() -> None:
            self.actor = self.dispatcher.spawn(
                ServeActor,
                headers=ResponseHeaders(CLUSTER, MEMBER),
                request_ids=RequestIds(MEMBER, OWNER, 1),
                refs=ActorRefs(
                    raft=self.raft,
                    apply=self.apply,
                    watch=self.watch,
                    lease=self.lease,
                    membership=FakeMailbox(),
                    peers=FakeMailbox(),
                    space=self.space,
                    metrics=FakeMailbox(),
                    usage=FakeMailbox(),
                ),
                workers=Workers(self.worker, exporter=FakeMailbox(), profiler=FakeMailbox(), hashers=[self.hasher]),
                options=ServerOptions(
                    server_version="3.7.4",
                    request_timeout_s=TIMEOUT_S,
                    slow_request_s=SLOW_S,
                    election_timeout_s=1.0,
                    limits=ApiLimits(REQUEST_BYTES_MAX, 128),
                    quota=NO_QUOTA if quota_bytes is None else Quota(quota_bytes),
                ),
                passwords=Passwords(4, 0, bytes, structlog.get_logger()),
                tokens=SimpleTokenProvider(SimpleTokens(300.0), Random(1)),
                make_engine=make_engine,
                make_export=no_export,
                clock=self.dispatcher.clock,
                logger=self.dispatcher.logger,
            )

        self.turn(spawn)
        self.observed = [type(message) for told in (self.apply, self.raft, self.space) for message in told.take()]
        self.publish()
        self.tell(role(leader=MEMBER))

    def turn(self, *actions: Callable[[], object]) -> None:
        """Call *actions* in one turn of the loop, then run it until no work is left."""

        async def run() -> None:
            for action in actions:
                action()
            for _ in range(4):
                self.dispatcher.run()
                await asyncio.sleep(0)
            self.dispatcher.run()

        self.loop.run_until_complete(run())

    def tell(self, *messages: object) -> None:
        """Send *messages* to the actor, in order, in one turn."""
        self.turn(lambda: self.dispatcher.tell(self.actor, *messages))

    def publish(self, *, applied=0, commit=0, data_bytes=0, is_shrinking=False, unwritten_bytes=0) -> None:
        view = self.applier.store.view()
        shown = View(view.reader, view.revision, view.compact_revision, applied, 1)
        self.tell(Published(shown, Term(2), Index(commit), data_bytes, is_shrinking, unwritten_bytes))

    def pass_time(self, by_s: float) -> None:
        self.dispatcher.clock.now_s += by_s
        self.tell(Tick(self.dispatcher.clock.now_s))

    def propose(self, *calls: FakeCall, body: bytes = BODY) -> None:
        """Propose a put for each of *calls*, all in one turn."""
        self.turn(*[lambda call=call: self.actor.writes.propose(call, PUT_TAG, body) for call in calls])

    def grow(self, cost: int, call: FakeCall | None = None) -> FakeCall:
        """Propose a put of this *cost*, and return its call."""
        call = call or FakeCall()
        self.turn(lambda: self.actor.writes.propose_growing(call, PUT_TAG, BODY, cost))
        return call

    def ids(self) -> list[RequestId]:
        """Return the ids of all proposals."""
        return [request_id for message in self.raft.of(Propose) for request_id, _ in message.proposals]

    def read(self, *calls: FakeCall) -> None:
        """Request linearizable reads, which return the applied index."""

        def answer(call: FakeCall) -> Callable[[View], None]:
            return lambda view: call.reply(b"%d" % view.applied_index)

        self.turn(*[lambda call=call: self.actor.reads.read(call, answer(call)) for call in calls])

    def rounds(self) -> list[int]:
        """Return the numbers of all requested rounds."""
        return [message.context for message in self.raft.of(ReadIndex)]


def no_export(_view: View) -> Any:
    raise AssertionError("no test asks for it")


def role(*, leader: int, term: int = 2) -> SoftState:
    return SoftState(Term(term), MemberId(leader), leader == MEMBER)


def failure(call: FakeCall) -> tuple[Code, str]:
    assert call.status is not None, "it has not ended"
    return call.status.code, call.status.message
