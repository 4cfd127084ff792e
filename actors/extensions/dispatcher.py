"""The dispatcher of an extension: one thread for each of its instances, isolated from the rest of the member.

The thread creates the actor, calls its hooks, and delivers its messages through Pykka's own code. Only the loop is not
Pykka's, which would report no crash, and treat an exception such as SystemExit as a request to stop all actors of the
process.
"""

from __future__ import annotations

import threading
from functools import partial
from typing import TYPE_CHECKING, Any, Final, override

from pykka import ActorDeadError
from pykka.messages import _ActorStop

from actcd.actors.extensions.fair_share import FairShare
from actcd.actors.extensions.handlers import Handlers
from actcd.actors.extensions.jobs import Job
from actcd.actors.extensions.log import describe, log_failure
from actcd.actors.extensions.mailbox import ExtensionMailbox, Stop
from actcd.actors.messages.common import SoftState
from actcd.actors.messages.extension import TrackedMessage, WriteRequest
from actcd.actors.messages.extension_listener import Ack
from actcd.actors.messages.extension_supervisor import (
    ExtensionCrashed,
    ExtensionEnded,
    ExtensionQuits,
    ExtensionStarted,
    SendResponse,
)
from actcd.actors.runtime.actor import Dispatcher, Mailbox
from actcd.client.errors import EtcdError
from actcd.net.rpc import OK

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.actors.extensions.actor import ExtensionActor
    from actcd.actors.extensions.node_api import NodeApi
    from actcd.actors.extensions.spec import ExtensionSpec
    from actcd.actors.messages.extension_supervisor import SupervisorMessage
    from actcd.actors.runtime.actor import NodeActor
    from actcd.actors.runtime.address import Address
    from actcd.core.extension_faults import Fault

CHECKS_SLICE_S: Final = 0.005
"""Time for which an extension's guards check writes before it reads its mailbox again."""
TIMELY_CHECKS: Final = "its guards"
"""The work of checking writes within the entry's timeout."""


class ExtensionDispatcher(Dispatcher):
    """Runs one instance of an extension."""

    def __init__(
        self, kind: ExtensionSpec, node: NodeApi, instance: int, supervisor: Address[SupervisorMessage]
    ) -> None:
        self.inbox = ExtensionMailbox(node.name)
        self.node = node
        self._kind = kind
        self._instance = instance
        self._supervisor = supervisor
        self._actor: ExtensionActor | None = None
        self._handlers: Handlers
        self._fair_share = FairShare(node.clock.monotonic_s)
        self._error: BaseException | None = None
        """The first exception of this instance."""

    def launch(self) -> None:
        """Start the thread."""
        try:  # a daemon, so that an extension that does not stop cannot keep the process alive
            threading.Thread(target=self._run, name=f"Extension {self.node.name}", daemon=True).start()
        except RuntimeError as error:  # the process has too many threads
            self.fatal(self.node.name, error)
            self._end()

    def tell(self, message: object) -> None:
        """Append *message* to the mailbox. Thread-safe."""
        self.inbox.tell(message)

    def stop(self) -> None:
        """End this instance after the messages in its mailbox. Thread-safe."""
        self.node.stopping.set()
        self.inbox.tell(Stop())

    def cut_off(self) -> None:
        """End this instance after its current message. It cannot use the member any more. Thread-safe."""
        self.node.links.is_cut_off = True
        self.node.stopping.set()
        self.node.own_metrics.close()
        self.inbox.abandon()

    @property
    def depth(self) -> int:
        """The number of messages in the mailbox."""
        return self.inbox.qsize()

    def hang(self) -> Fault | None:
        """Return the current call if it has taken too long. Thread-safe."""
        return self.node.health.hang(self.inbox.reader)

    @override
    def fatal(self, _actor: str, error: BaseException) -> None:
        """Report the first exception, unless it only shows that this instance was cut off."""
        if self._error is not None:
            return
        self._error = error
        if not (self.node.links.is_cut_off and isinstance(error, EtcdError | ActorDeadError)):
            self._supervisor.tell(ExtensionCrashed(self._instance, type(error).__name__, *describe(error)))

    @override
    def make_mailbox(self, _actor: NodeActor[Any]) -> Mailbox:
        return self.inbox

    @override
    def start(self, actor: NodeActor[Any]) -> None:
        raise AssertionError(actor)  # the actor is created on the thread that runs it

    def begin(self) -> bool:
        """Create the actor and run its setup. Return False if this instance has ended."""
        return self._guarded(self._begin) or self._end()

    def deliver_next(self) -> bool:
        """Wait for the next message and deliver it. Return False if this instance has ended."""
        is_living = self._guarded(self._deliver_next)
        self.node.health.end_call()
        return is_living or self._end(has_started=True)

    def _run(self) -> None:
        living = self.begin()
        while living:
            living = self.deliver_next()

    def _guarded(self, step: Callable[[], bool | None]) -> bool:
        try:
            return bool(step())
        except BaseException as error:  # noqa: BLE001 - whatever it was, only this extension ends
            self.fatal(self.node.name, error)
            return False

    def _begin(self) -> bool:
        self.inbox.reader = threading.current_thread()
        self._actor = self._kind.make(self, self.node)
        self.inbox.set_actor(self._actor)
        self._handlers = Handlers(self._actor, self.node, self._kind.declared)
        self._actor.on_start()
        self.node.health.end_call()
        self._supervisor.tell(ExtensionStarted(self._instance))
        return True

    def _end(self, *, has_started: bool = False) -> bool:
        self.node.stopping.set()
        self.inbox.close()
        if has_started:
            self._call_on_failure()
        self._guarded(self._tear_down)
        self._guarded(self.node.links.close)
        self._supervisor.tell(ExtensionEnded(self._instance))
        self.inbox.abandon()  # replies to a stop
        return False

    def _call_on_failure(self) -> None:
        if self._actor is not None and (error := self._error) is not None:
            try:
                self._actor.on_failure(type(error), error, error.__traceback__)
            except BaseException as failure:  # noqa: BLE001 - teardown has to follow
                log_failure(self.node.logger, "on_failure", failure)

    def _tear_down(self) -> None:
        if self._actor is not None:
            if self._error is None:
                self._guarded(self._actor.on_stop)
            self._actor.teardown()
        for follower in self.node.followers:
            follower.flush()

    def _deliver_next(self) -> bool:
        actor = self._actor
        assert actor is not None
        envelope = self.inbox.get()
        self.node.health.begin_call()
        message = envelope.message
        if type(message) is Stop:
            return False
        if type(message) is _ActorStop:
            self._supervisor.tell(ExtensionQuits(self._instance))
            return False
        if envelope.reply_to is not None:
            self._reply(actor, message)
        elif type(message) is Job:
            message.run()
        elif type(message) is not TrackedMessage:
            actor._handle_receive(message)  # noqa: SLF001 - Pykka's delivery, which knows the messages of proxies
        elif isinstance(write := message.message, WriteRequest):
            if not self._fair_share:
                self.tell(Job(self._check_writes))
            self._fair_share.add(write.sender, self._check(write))
        else:
            opened = self.node.decode(message.message)
            if opened is not None:
                self.node.note(opened)
                if type(opened) is SoftState:  # it comes unasked, and a class written for Pykka does not expect it
                    actor.handle(opened)
                elif not self._handlers.take(opened):
                    actor.on_receive(opened)
            self._supervisor.tell(Ack(self._instance, message.token, message.size_bytes, type(opened)))
        return True

    def _reply(self, actor: ExtensionActor, message: object) -> None:
        """Deliver an ask. Its exception goes to the caller, and the extension keeps running."""
        try:
            response = actor._handle_receive(message)  # noqa: SLF001 - as in _deliver_next
        except Exception as error:  # noqa: BLE001 - raised by the caller's future
            self.node.logger.info("an extension has returned an exception to a caller", error=describe(error)[0])
            if (future := self.inbox.take_reply()) is not None:
                future.set_exception()
        else:
            if (future := self.inbox.take_reply()) is not None:
                future.set(response)

    def _check_writes(self) -> None:
        self._fair_share.run(CHECKS_SLICE_S)
        if self._fair_share:
            self.tell(Job(self._check_writes))

    def _check(self, request: WriteRequest) -> Iterator[None]:
        """Call one guard in each step, until the request is decided or withdrawn."""
        is_pending, verdict = partial(self.inbox.is_pending, request.ticket), OK
        if not is_pending():
            return
        for position, check in enumerate(self._handlers.checks(request)):
            if position:
                yield
            self.node.is_write_pending = is_pending
            if not is_pending() or (verdict := check()) != OK:
                break
        if is_pending():
            self._supervisor.tell(SendResponse(self._instance, request.ticket, verdict))
            self.node.health.note_success(TIMELY_CHECKS)
        else:
            self.node.health.note_failure(TIMELY_CHECKS, "the verdict has come too late", is_request=True)
