"""What one instance of an extension reports about its work: the outcome of each attempt, and a call that hangs."""

from __future__ import annotations

import sys
import traceback
from collections import Counter
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.actors.extensions.log import describe
from actcd.actors.messages.extension_supervisor import WorkFailed, WorkSucceeded
from actcd.core.extension_faults import HANGS_AFTER_S, Cause, Fault
from actcd.core.extension_life_cycle import START_SLOW_S

if TYPE_CHECKING:
    from threading import Thread

    from actcd.actors.messages.extension_supervisor import SupervisorMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock

CALLERS: Final = ("threading", "pykka.", "actcd.actors.extensions.")
"""The modules whose frames come before the extension's own on its thread."""


class Health:
    """The extension's thread reports, and the supervisor asks for `hang`."""

    def __init__(self, clock: Clock, instance: int, supervisor: Address[SupervisorMessage]) -> None:
        self._clock = clock
        self._instance = instance
        self._supervisor = supervisor
        self._deadline_s = clock.monotonic_s() + START_SLOW_S
        """When the current call begins to count as hanging; infinity between calls. The first call is the start."""
        self._allowed_until_s = -inf
        """A later time that the extension has asked for. It is separate, because any thread may set it."""
        self._succeeding: set[str] = set()
        self._name_counts: Counter[str] = Counter()

    def unused_name(self, name: str) -> str:
        """Return *name* for a job or a follower, with a number if an earlier one has it."""
        self._name_counts[name] += 1
        return name if self._name_counts[name] == 1 else f"{name}-{self._name_counts[name]}"

    def begin_call(self) -> None:
        self._deadline_s, self._allowed_until_s = self._clock.monotonic_s() + HANGS_AFTER_S, -inf

    def end_call(self) -> None:
        self._deadline_s = inf

    def allow(self, duration_s: float) -> None:
        """Let the current call go on for at least *duration_s* from now."""
        self._allowed_until_s = max(self._allowed_until_s, self._clock.monotonic_s() + duration_s)

    def note_failure(self, work: str, error: BaseException | str, *, is_request: bool = False) -> None:
        """Report a failed attempt at *work*, which the log shows as `handler`. *is_request*: a client has caused it."""
        text, stacktrace = (error, "") if isinstance(error, str) else describe(error)
        self._succeeding.discard(work)
        fault = Fault(Cause.ERRORING, work, text, stacktrace)
        self._supervisor.tell(WorkFailed(self._instance, fault, is_request))

    def note_success(self, work: str) -> None:
        """Report that *work* is done, or no longer needed. Repeated successes cost no message."""
        if work not in self._succeeding:
            self._succeeding.add(work)
            self._supervisor.tell(WorkSucceeded(self._instance, work))

    def hang(self, thread: Thread | None) -> Fault | None:
        """Return the method and the stack of the extension's *thread* if its call has taken too long."""
        if self._clock.monotonic_s() < max(self._deadline_s, self._allowed_until_s):
            return None
        innermost = sys._current_frames().get((thread and thread.ident) or 0)  # noqa: SLF001 - documented
        frames = list(traceback.walk_stack(innermost))[::-1] if innermost else []
        own = (frame for frame, _ in frames if not str(frame.f_globals.get("__name__")).startswith(CALLERS))
        handler = next((frame.f_code.co_name for frame in own), "")
        # Without the lines of source, whose files would have to be read on the member's loop.
        lines = (f'  File "{at.f_code.co_filename}", line {line}, in {at.f_code.co_name}\n' for at, line in frames)
        return Fault(Cause.HANGING, handler, stacktrace="".join(lines))
