"""LobbyActor: the sockets of a seat that is not a member.

It serves the seat's report on the peer listeners, and probes and metrics on the listeners for metrics. Nothing listens
for clients, which therefore turn to another member.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, ClassVar, assert_never, final, override

from actcd.actors.messages.common import Reply
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.seat import AskSeat, Describe, FollowSeats
from actcd.actors.messages.serve import Drain
from actcd.actors.pending_replies import PendingReplies
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.tasks import Tasks
from actcd.actors.seat.member import NO_APPLY
from actcd.actors.seat.wire import ask_seat, serve_report
from actcd.core.metrics import Sample
from actcd.core.seats.report import REPORT_PATH, State
from actcd.release import COMMIT, VERSION
from actcd.services.http.exposition import CONTENT_TYPE, exposition
from actcd.services.http.status import NO_SNIFF, PLAIN

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.runtime.address import Address
    from actcd.core.seats.report import Report
    from actcd.net.rafthttp.client import PeerClient
    from actcd.net.rpc import Engine, HttpHandler, HttpRequest, HttpResponder

LobbyMessage = AskSeat | FollowSeats | Reply | Collected | Drain


@final
class LobbyActor(NodeActor[LobbyMessage]):
    """Runs on a loop.

    Owns: the listeners, and connections to other seats. Tells: SeatActor. Fails when: never by itself.
    """

    needs_loop: ClassVar[bool] = True

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        client: PeerClient,
        make_engines: Callable[[HttpHandler, HttpHandler], Sequence[Engine]],
    ) -> None:
        """*make_engines* gets the handlers of peers and of probes."""
        super().__init__(dispatcher)
        self._client = client
        self._make_engines = make_engines
        self._engines: Sequence[Engine] = ()
        self._seat: Address[Describe | Collect]
        self._replies = PendingReplies(self.actor_ref, NO_APPLY)
        self._tasks = Tasks(partial(dispatcher.fatal, type(self).__name__))

    @override
    def handle(self, message: LobbyMessage) -> None:
        match message:
            case FollowSeats() if not self._engines:
                self._seat = message.reporter
                self._engines = self._make_engines(self._answer_peer, self._answer_probe)
                for engine in self._engines:
                    self._tasks.run(engine.start())
            case FollowSeats():
                pass  # a changed list: the lobby has no connections that follow it
            case AskSeat():
                self._tasks.run(self._ask(message))
            case Reply():
                self._replies.take(message.token, message.outcome)
            case Collected():
                self._replies.take(message.round, message.samples)
            case Drain():
                self._tasks.run(self._close(message))
            case _:
                assert_never(message)

    async def _ask(self, asked: AskSeat) -> None:
        asked.reply_to.tell(Reply(asked.token, await ask_seat(self._client, asked.url)))

    async def _close(self, message: Drain) -> None:
        self._client.close()
        for engine in self._engines:
            await engine.close()
        message.after.send()

    def _describe(self, then: Callable[[Report], None]) -> None:
        self._seat.tell(Describe(self._replies.expect(then), self.actor_ref))

    def _answer_peer(self, request: HttpRequest, responder: HttpResponder) -> None:
        if request.path == REPORT_PATH:
            serve_report(request, responder, self._describe)
        else:
            responder.reply(503, [PLAIN, NO_SNIFF], b"this member is not part of a cluster now\n")

    def _answer_probe(self, request: HttpRequest, responder: HttpResponder) -> None:
        def with_samples(samples: Sequence[Sample]) -> None:
            samples = [*samples, Sample("actcd_build_info", 1, (VERSION, COMMIT))]
            responder.reply(200, [("content-type", CONTENT_TYPE)], exposition(samples, zipped=False))

        def with_report(own: Report) -> None:
            text = f"{own.name} is {own.state.value}, and waits for {own.waiting or 'the first answers'}\n"
            # A probe for the start must not pass before the member has opened its data, which may take long.
            is_alive = own.state is not State.STARTING or own.waiting
            responder.reply(
                200 if request.path == "/livez" and is_alive else 503, [PLAIN, NO_SNIFF], text.encode(errors="replace")
            )

        if request.path == "/metrics":
            self._seat.tell(Collect(self._replies.expect(with_samples), self.actor_ref))
        else:
            self._describe(with_report)
