"""The life cycle of one extension: when it starts, when it is restarted, and whether it counts as failing."""

from __future__ import annotations

from enum import Enum
from typing import Final

from actcd.core.extension_faults import Cause, Failures, Fault

BACK_OFF_FIRST_S: Final = 0.5
BACK_OFF_MAX_S: Final = 60.0
WELL_AFTER_S: Final = 60.0
"""After running this long, an extension no longer counts as failing, and restarts with the shortest back-off."""

START_SLOW_S: Final = 10.0
"""An extension that takes longer to start is logged, and counts as failing."""


class State(Enum):
    """The values appear in metrics and in /debug/vars."""

    WAITING = "waiting"
    """It may start as soon as the member serves clients."""
    STANDBY = "standby"
    """It waits for its member to become the leader or a voter."""
    STARTING = "starting"
    RUNNING = "running"
    STOPPING = "stopping"
    STOPPED = "stopped"
    BACKING_OFF = "backing off"


_WITH_INSTANCE: Final = (State.STARTING, State.RUNNING, State.STOPPING)


class LifeCycle:
    """The state of an extension across its instances. An instance lasts from `begin` to `end`."""

    def __init__(self) -> None:
        self.state = State.WAITING
        self.restarts = 0
        self.last_error = ""
        """Type of the exception that caused the latest crash. The log contains the details."""
        self.failures = Failures()
        self._led_term = 0
        """The term that the latest instance is bound to; 0 unless the extension runs only on the leader."""
        self._began_s = 0.0
        self._back_off_s = BACK_OFF_FIRST_S
        self._has_crashed = False
        """Whether a crash ends the latest instance."""
        self._follows_crash = False
        """Whether a crash has ended the previous instance."""
        self._has_quit = False
        """Whether Pykka's `stop` ends the latest instance. No other one starts for the same `_led_term`."""

    def reconfigure(self) -> None:
        """Forget earlier failures, because the entry has changed. The caller stops the current instance."""
        self._back_off_s, self._follows_crash, self._has_quit = BACK_OFF_FIRST_S, False, False
        self.failures.clear()
        if self.state not in _WITH_INSTANCE:
            self.state = State.WAITING

    def stand_by(self) -> None:
        """Record that the member's role does not let the extension run. A back-off ends first."""
        if self.state is not State.BACKING_OFF:
            self.state, self._follows_crash = State.STANDBY, False
            self.failures.clear()

    def may_begin(self, led_term: int) -> bool:
        """Whether an instance that is bound to *led_term* may begin; 0 is no term."""
        if self.state in _WITH_INSTANCE or self.state is State.BACKING_OFF:
            return False
        return not (self._has_quit and led_term == self._led_term)

    def begin(self, led_term: int, now_s: float) -> None:
        self.state, self._led_term, self._began_s = State.STARTING, led_term, now_s
        self._has_crashed = self._has_quit = False

    def has_lost_term(self, led_term: int) -> bool:
        """Whether the current instance is bound to another term than *led_term*, which the member leads; 0 is none."""
        return self._led_term not in {0, led_term}

    def note_start(self) -> None:
        if self.state is State.STARTING:
            self.state = State.RUNNING

    def note_crash(self, error_type: str) -> None:
        """Record an exception. The caller stops the instance. A back-off follows, unless it was stopping anyway."""
        self.last_error, self._has_crashed = error_type, self.state is not State.STOPPING

    def note_quit(self) -> None:
        """Record Pykka's `stop`, unless the instance was stopping anyway. The caller stops the instance."""
        self._has_quit = self.state is not State.STOPPING

    @property
    def has_crashed(self) -> bool:
        return self._has_crashed

    def stop(self) -> None:
        """Let the current instance end. Without one, also end a back-off."""
        self.state = State.STOPPING if self.state in _WITH_INSTANCE else State.STOPPED

    def end(self, now_s: float, *, may_restart: bool) -> float | None:
        """Record the end of the instance. After a crash, return the seconds until `end_back_off`."""
        self._follows_crash = self._has_crashed
        if not (self._has_crashed and may_restart):
            self.state = State.STOPPED
            return None
        wait_s = BACK_OFF_FIRST_S if now_s - self._began_s >= WELL_AFTER_S else self._back_off_s
        self.state, self._back_off_s = State.BACKING_OFF, min(2 * wait_s, BACK_OFF_MAX_S)
        self.restarts += 1
        return wait_s

    def end_back_off(self, restarts: int) -> None:
        """End the back-off that has followed crash number *restarts*, if it still lasts."""
        if self.state is State.BACKING_OFF and self.restarts == restarts:
            self.state = State.WAITING

    def fault(self, now_s: float) -> Fault | None:
        """Return why the extension is failing. Only its instance knows whether a call hangs."""
        is_recent = self._follows_crash and now_s - self._began_s < WELL_AFTER_S
        if self.state is State.BACKING_OFF or (self.state in _WITH_INSTANCE and (self._has_crashed or is_recent)):
            return Fault(Cause.CRASHED, error=self.last_error)
        if self.state is State.STOPPED and self._has_quit:
            return Fault(Cause.STOPPED)
        return self.failures.lasting(now_s)

    def is_unsettled(self, now_s: float) -> bool:
        """Whether the extension may soon count as failing: it has not started yet, or its last attempt has failed."""
        return self.state in {State.WAITING, State.STARTING} or self.failures.has_recent(now_s)
