"""Executes the steps of calls that consist of other calls (services/concurrency/steps.py), on the listener's loop.

The inner calls go to the same methods that clients call, with the identity of the outer caller.  Only the first can be
refused for the state of the member: after it, writes pass its limits, and reads are repeated.  There are no threads or
tasks: a run is a generator that is sent the outcome of each step.
"""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError, Message

from actcd.core.errors import AuthOldRevision, MemberBehind, RequestTimeout, TooManyRequests
from actcd.net.rpc import Code, Status
from actcd.proto.election_pb2 import CampaignRequest, LeaderRequest, ProclaimRequest, ResignRequest
from actcd.proto.lock_pb2 import LockRequest, UnlockRequest
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import WatchRequest
from actcd.services.concurrency import election, lock
from actcd.services.concurrency.inner import WATCH, Caller, IgnoredStream, InnerCall, InnerWatch
from actcd.services.concurrency.release import release
from actcd.services.concurrency.steps import (
    RANGE,
    CallCancelled,
    CancelWatch,
    CheckCancelled,
    Next,
    Release,
    Send,
    Start,
    StepFailed,
    UnaryCall,
    Watch,
    unmapped,
)
from actcd.services.decode import decode
from actcd.services.errors import undecodable_message

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

    from actcd.net.rpc import Call, Routes, Stream, StreamMethod, UnaryMethod
    from actcd.services.concurrency.steps import Step
    from actcd.services.server import EtcdServer


TRANSIENT_ERRORS: Final = frozenset(
    each.text for each in (AuthOldRevision, MemberBehind, RequestTimeout, TooManyRequests)
)
REPEAT_S: Final = 0.2
"""Pause before a read is repeated that has failed with one of these errors."""

WINNERS_MAX: Final = 1000
"""Number of acquired keys that a listener remembers (acquire.py)."""

LOST_WATCHER: Final = Status(Code.UNKNOWN, "lost watcher waiting for delete")


def concurrency_methods(node: EtcdServer, routes: Routes) -> dict[str, UnaryMethod]:
    """Return the unary methods of Election and Lock.  They call the methods in *routes*."""
    winners: deque[int] = deque(maxlen=WINNERS_MAX)
    return {
        PATHS["Campaign"]: _unary(node, routes, CampaignRequest, partial(election.campaign, winners=winners)),
        PATHS["Proclaim"]: _unary(node, routes, ProclaimRequest, election.proclaim),
        PATHS["Leader"]: _unary(node, routes, LeaderRequest, election.leader),
        PATHS["Resign"]: _unary(node, routes, ResignRequest, election.resign),
        PATHS["Lock"]: _unary(node, routes, LockRequest, partial(lock.lock, winners=winners)),
        PATHS["Unlock"]: _unary(node, routes, UnlockRequest, lock.unlock),
    }


def concurrency_streams(node: EtcdServer, routes: Routes) -> dict[str, StreamMethod]:
    """Return the streaming methods of Election."""
    return {PATHS["Observe"]: lambda stream: ObserveStream(node, routes, stream)}


def _unary[M: Message, A: Message](
    node: EtcdServer, routes: Routes, kind: type[M], steps: Callable[[M], Generator[Step, Message | None, A]]
) -> Callable[[Call, bytes], None]:
    def method(call: Call, payload: bytes) -> None:
        request = decode(call, kind, payload)
        if request is None:
            return

        def begin(user: str) -> None:
            if not call.done:
                run = StepRunner(
                    node, routes, Caller(call, user), lambda answer: call.reply(_encoded(answer)), call.fail
                )
                call.when_cancelled(run.abandon)
                run.begin(steps(request))

        if node.auth.enabled:  # the first inner call rejects a bad token
            node.identify(
                call,
                lambda identity: begin(identity.user if identity.revision == node.auth.revision else ""),
                lambda _error: begin(""),
            )
        else:
            begin("")

    return method


def _encoded(answer: Message | None) -> bytes:
    assert answer is not None, "a unary call has an answer"
    return answer.SerializeToString()


class StepRunner:
    """One call that is being executed."""

    def __init__(
        self,
        node: EtcdServer,
        routes: Routes,
        caller: Caller,
        done: Callable[[Message | None], None],
        failed: Callable[[Status], None],
        send: Callable[[bytes], bool] | None = None,
    ) -> None:
        """Run steps for *caller*.

        *send* returns whether the client accepts more messages.  If not, the run waits until `resume`.
        """
        self._node = node
        self._routes = routes
        self._caller = caller
        self._done = done
        self._failed = failed
        self._send = send
        self._steps: Generator[Step, Message | None, Message | None]
        self._watch: InnerWatch | None = None
        self._call: InnerCall | None = None
        self._waiting: Step | None = None
        self._outcome: list[Message | Status | None] = []
        self._advancing = False
        self._gone = False
        self._cleaning = False

    def begin(self, steps: Generator[Step, Message | None, Message | None]) -> None:
        """Start to execute *steps*."""
        self._steps = steps
        self._take(None)

    def abandon(self) -> None:
        """Handle the client's cancellation.  The steps clean up; during a bid, only if that takes effect."""
        self._gone = True
        if self._call is not None:
            self._call.done = True
            self._call = None  # it refers to this run, and may never be answered
        step = self._waiting
        if isinstance(step, Next | Send) or (isinstance(step, UnaryCall) and not step.is_bid):
            self._take(None)

    def resume(self) -> None:
        """Continue after the client has received all messages."""
        if isinstance(self._waiting, Send):
            self._take(None)

    def _take(self, outcome: Message | Status | None) -> None:
        """Continue with the outcome of the current step."""
        self._waiting = None
        self._outcome.append(outcome)
        if self._advancing:
            return  # the step ended immediately: the loop below continues
        self._advancing = True
        try:
            while self._outcome:
                self._advance(self._outcome.pop())
        except Exception:
            self._waiting = Next()  # the call fails, and `abandon` then lets the steps clean up
            raise
        finally:
            self._advancing = False

    def _advance(self, outcome: Message | Status | None) -> None:
        try:
            if isinstance(outcome, Status):
                step = self._steps.throw(StepFailed(outcome))
            elif self._gone and not self._cleaning and outcome is None:
                step = self._clean_up()
            else:
                step = self._steps.send(outcome)
                if self._gone and not self._cleaning:
                    step = self._clean_up()
        except StopIteration as end:
            self._end()
            self._done(end.value)
        except StepFailed as failure:
            self._end()
            self._failed(failure.status)
        except CallCancelled:
            self._end()
        else:
            self._waiting = step
            self._do(step)

    def _clean_up(self) -> Step:
        self._cleaning = True
        self._unwatch()
        return self._steps.throw(CallCancelled())

    def _do(self, step: Step) -> None:
        match step:
            case UnaryCall():
                self._ask(step)
            case Release():
                release(self._node, self._routes, self._caller, step)
                self._take(None)
            case Start():
                IgnoredStream(self._caller, step.method).open(self._routes.streams[step.method], step.request)
                self._take(None)
            case Watch():
                self._unwatch()
                self._watch = InnerWatch(self._caller, self._watched)
                self._watch.open(self._routes.streams[WATCH], WatchRequest(create_request=step.create))
                self._take(None)
            case Next():
                self._watched()
            case CancelWatch():
                self._unwatch()
                self._take(None)
            case Send():
                assert self._send is not None, "a unary call sends nothing"
                if self._send(step.message.SerializeToString()):
                    self._take(None)
            case CheckCancelled():
                self._take(None)

    def _ask(self, step: UnaryCall) -> None:
        def answered(message: bytes) -> None:
            self._take(step.answer.FromString(message))

        def refused(status: Status) -> None:
            if step.is_bid:
                self._gone, self._call = True, None
                self._failed(unmapped(status))
            elif step.method == RANGE and self._caller.is_admitted and status.message in TRANSIENT_ERRORS:
                self._node.call_later(REPEAT_S, partial(self._ask, step))
            else:
                self._take(unmapped(status))

        if not self._gone:
            self._call = InnerCall(self._caller, step.method, answered, refused, is_bid=step.is_bid)
            self._routes.unary[step.method](self._call, step.request.SerializeToString())

    def _watched(self) -> None:
        """Pass the next response of the watch to the steps, if they wait for it and it has arrived."""
        watch = self._watch
        if isinstance(self._waiting, Next):
            assert watch is not None, "waits for a watch that was not opened"
            if watch.responses:
                self._take(watch.take())
            elif watch.ended is not None:
                self._take(watch.ended if watch.ended.code else LOST_WATCHER)

    def _unwatch(self) -> None:
        watch, self._watch = self._watch, None
        if watch is not None:
            watch.close()

    def _end(self) -> None:
        self._unwatch()
        self._waiting = self._call = None


class ObserveStream:
    """One Observe call.  It has a single request, and sends responses at the pace of its client."""

    def __init__(self, node: EtcdServer, routes: Routes, stream: Stream) -> None:
        self._stream = stream
        send = partial(_send, stream)
        self._run = StepRunner(node, routes, Caller(stream), lambda _: stream.finish(), stream.finish, send)
        self._begun = False

    def on_message(self, message: bytes) -> None:
        """Handle the request.  Further ones are ignored."""
        if self._begun:
            return
        self._begun = True
        try:
            request = LeaderRequest.FromString(message)
        except DecodeError as error:
            self._stream.finish(undecodable_message(error))
        else:
            self._run.begin(election.observe(request))

    def on_half_close(self) -> None:
        """Do nothing: responses follow."""

    def on_drained(self) -> None:
        """Continue to send."""
        self._run.resume()

    def on_closed(self, status: Status) -> None:  # noqa: ARG002 - the run ends in any case
        """Cancel the run."""
        self._run.abandon()


def _send(stream: Stream, message: bytes) -> bool:
    stream.send(message)
    return not stream.unsent_bytes
