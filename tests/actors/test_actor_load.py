"""The load of actors, measured by their dispatchers."""

from __future__ import annotations

import time
from typing import Any

import pytest

from actcd.actors.runtime.actor import NodeActor, StartupProbe
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.actors.runtime.thread_dispatcher import ThreadDispatcher


class Counter(NodeActor[Any]):
    """Accepts any message."""

    def handle(self, message: object) -> None:
        """Do nothing."""


def crashed(actor: str, error: BaseException) -> None:
    """Fail the test."""
    raise AssertionError((actor, error))


@pytest.mark.parametrize("kind", ["loop", "thread"])
def test_messages_are_counted_and_mailboxes_measured(kind: str) -> None:
    """Every message counts once, even if several are handled together. Handled messages no longer wait."""
    dispatcher = LoopDispatcher(crashed, "Test") if kind == "loop" else ThreadDispatcher(crashed, time.monotonic)
    actor = Counter.start(dispatcher)
    try:
        for number in range(10):
            actor.tell(number)
        actor.ask(StartupProbe(), timeout=10.0)
        # The first request was counted by now; its reply may arrive before that.
        actor.ask(StartupProbe(), timeout=10.0)
        ((load, depth),) = dispatcher.loads()
    finally:
        actor.stop(timeout=10.0)
        if isinstance(dispatcher, LoopDispatcher):
            dispatcher.close()
    assert isinstance(load, ActorStats)
    assert (load.name, depth) == ("Counter", 0)
    assert load.message_count >= 11
    assert 1 <= load.batch_count <= load.message_count
    assert load.busy_s >= 0.0
