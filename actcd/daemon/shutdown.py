"""Ends the service of a member, while its actors still run.  Each step waits for an actor, for a limited time."""

from __future__ import annotations

from concurrent.futures import Future
from concurrent.futures import TimeoutError as FutureTimeoutError
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from actcd.actors.messages.common import Barrier
from actcd.actors.messages.membership import StepDown
from actcd.actors.messages.serve import Drain
from actcd.actors.messages.watch import FlushBatch
from actcd.actors.runtime.address import Delivery
from actcd.daemon.process.future_ref import FutureRef, unresolved

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.runtime.address import Address
    from actcd.daemon.wiring.member import MemberActors

DRAIN_TIMEOUT_S = 5.0
"""Time for calls in flight to end after the request to stop."""


def stop_serving(node: MemberActors, *, patient: bool) -> None:
    """Stop serving clients, extensions and peers.  If *patient*, hand over the leadership, and let calls end."""
    drain_s = DRAIN_TIMEOUT_S if patient else 0.0
    if patient:
        transfer_leadership(node)
    # Extensions observe the last call of the last client, and can still use their node when they stop.
    close_listeners(node.clients, drain_s)
    stop_extensions(node, patient=patient)
    close_listeners([node.peers], drain_s)


def stop_extensions(node: MemberActors, *, patient: bool) -> None:
    """Stop the extensions while everything that they may use still runs."""
    if (actors := node.extensions.close()) is not None:
        from actcd.actors.extensions.keeper import STOP_TIMEOUT_S  # only needed with extensions
        from actcd.actors.messages.extension_supervisor import StopExtensions

        if patient:
            flush_watches(node, actors.inside)
        stopped = unresolved()
        actors.supervisor.tell(StopExtensions(Delivery(FutureRef(stopped), None)))
        with suppress(FutureTimeoutError):
            stopped.result(timeout=STOP_TIMEOUT_S + 1.0 if patient else 1.0)
        actors.directory.abandon()
        close_listeners([actors.inside], 0.0)


def flush_watches(node: MemberActors, listener: Address[Any]) -> None:
    """Wait until the batched events of the extensions' watches are in their mailboxes."""
    flushed = unresolved()
    node.watch.tell(FlushBatch(Delivery(listener, Barrier(Delivery(FutureRef(flushed), None)))))
    with suppress(FutureTimeoutError):
        flushed.result(timeout=DRAIN_TIMEOUT_S)


def transfer_leadership(node: MemberActors) -> None:
    """Transfer the leadership to another member, if this one is the leader."""
    handed_over = unresolved()
    node.membership.tell(StepDown(DRAIN_TIMEOUT_S, Delivery(FutureRef(handed_over), None)))
    with suppress(FutureTimeoutError):
        handed_over.result(timeout=DRAIN_TIMEOUT_S + 1.0)


def close_listeners(listeners: Sequence[Address[Drain]], timeout_s: float) -> None:
    """Stop accepting connections, and give calls *timeout_s* to end."""
    waits: list[Future[None]] = []
    for listener in listeners:
        done = unresolved()
        listener.tell(Drain(timeout_s, Delivery(FutureRef(done), None)))
        waits.append(done)
    for done in waits:
        try:
            done.result(timeout=timeout_s + 1.0)
        except FutureTimeoutError:
            return
