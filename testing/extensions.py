"""The extensions of a node in a test: their start, their errors, and their part in skipped time."""

from __future__ import annotations

import json
from math import inf
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, Final

from actcd.actors.messages.metrics import Collect

if TYPE_CHECKING:
    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.actors.messages.metrics import Collected
    from actcd.actors.runtime.address import Address

STATE: Final = "actcd_extension_state"
NOT_STARTED: Final = ("waiting", "starting")
FAILURES: Final = (b'"event":"extension-crashed"', b'"event":"extension-handler-failed"')
BLOCKED_AFTER_S: Final = 3.0
"""Real seconds for one message, after which skipped time goes on without its extension: it may wait for an election."""
TIMEOUT_S: Final = 60.0


class ExtensionError(Exception):
    """An extension has crashed, or one of its routes or guards has raised an unexpected exception."""


def is_failure(line: bytes) -> bool:
    return any(mark in line for mark in FAILURES)


def failure_of(node: str, line: bytes) -> ExtensionError:
    fields = json.loads(line)
    return ExtensionError(f"the extension {fields['extension']} of the node {node} has failed:\n{fields['stacktrace']}")


class Lives:
    """The running extensions of a node in the test process."""

    def __init__(self) -> None:
        self.supervisor: Address[Any] | None = None
        self._dispatchers: list[ExtensionDispatcher] = []
        self._blocked_at: dict[ExtensionDispatcher, int] = {}
        self._replies: SimpleQueue[Collected] = SimpleQueue()

    def launch(self, dispatcher: ExtensionDispatcher) -> None:
        """Start a life for the supervisor, and remember it."""
        self._dispatchers = [*self._running(), dispatcher]
        dispatcher.launch()

    def states(self) -> list[str]:
        if self.supervisor is None:
            return []
        self.supervisor.tell(Collect(0, self))
        return [each.labels[1] for each in self._replies.get(timeout=TIMEOUT_S).samples if each.family == STATE]

    def tell(self, reply: Collected) -> None:
        self._replies.put(reply)

    def next_timer_in_s(self) -> float:
        return min((each.node.timers.next_in_s() for each in self._running()), default=inf)

    def settle(self) -> None:
        """Wait until each has handled its messages, or is blocked."""
        for each in self._running():
            if self._blocked_at.get(each) != each.inbox.taken_count and not each.inbox.wait_until_idle(BLOCKED_AFTER_S):
                self._blocked_at[each] = each.inbox.taken_count

    def _running(self) -> list[ExtensionDispatcher]:
        return [each for each in self._dispatchers if not each.node.links.is_cut_off]
