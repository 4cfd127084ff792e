"""The extensions of a node in a test: their start, errors and log, and their part in skipped time."""

from __future__ import annotations

import json
import logging
from math import inf
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, Final

from actcd.actors.extensions.jobs import Job
from actcd.actors.messages.metrics import Collect
from actcd.core.extension_life_cycle import State

if TYPE_CHECKING:
    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.actors.messages.metrics import Collected
    from actcd.actors.runtime.address import Address

STATE: Final = "actcd_extension_state"
NOT_STARTED: Final = (State.WAITING.value, State.STARTING.value)
FAILURES: Final = (b'"event":"extension-crashed"', b'"event":"extension-handler-failed"')
BLOCKED_AFTER_S: Final = 3.0
"""Real seconds for one message, after which skipped time goes on without its extension: it may wait for an election."""
TIMEOUT_S: Final = 60.0

LOGGER: Final = logging.getLogger("actcd.extension")
LOGGER.addHandler(logging.NullHandler())  # outside pytest, logging would print warnings
_RECORD_NAMES: Final = frozenset((*vars(logging.makeLogRecord({})), "message", "asctime"))


class ExtensionError(Exception):
    """An extension has crashed, or one of its routes, guards, jobs or followers has raised an unexpected exception."""


def is_failure(line: bytes) -> bool:
    return any(mark in line for mark in FAILURES)


def failure_of(node: str, line: bytes) -> ExtensionError:
    fields = json.loads(line)
    return ExtensionError(f"the extension {fields['extension']} of the node {node} has failed:\n{fields['stacktrace']}")


def pass_to_logging(line: bytes) -> None:
    """Log a line about an extension with the standard library, for caplog. Its fields are attributes of the record."""
    if not line.startswith(b"{") or b'"extension":' not in line or "extension" not in (fields := json.loads(line)):
        return
    level = logging.getLevelNamesMapping()[fields.pop("level").upper()]
    extra = {name: value for name, value in fields.items() if name not in _RECORD_NAMES}
    LOGGER.getChild(str(fields["extension"])).log(level, fields["msg"], extra=extra)


class Instances:
    """The running extensions of a node in the test process."""

    def __init__(self) -> None:
        self.supervisor: Address[Any] | None = None
        self._dispatchers: list[ExtensionDispatcher] = []
        self._blocked_at: dict[ExtensionDispatcher, int] = {}
        self._replies: SimpleQueue[Collected] = SimpleQueue()

    def launch(self, dispatcher: ExtensionDispatcher) -> None:
        """Start an instance for the supervisor, and remember it."""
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

    def behind(self, revision: int) -> list[str]:
        """Return the extensions with a `follow` that has not reached *revision*, and let each report its progress."""
        names = []
        for each in self._running():
            if followers := [follower for follower in each.node.followers if follower.revision < revision]:
                names.append(each.node.name)
            for follower in followers if each.inbox.empty() else ():
                each.tell(Job(follower.request_progress))
        return names

    def _running(self) -> list[ExtensionDispatcher]:
        return [each for each in self._dispatchers if not each.node.links.is_cut_off]
