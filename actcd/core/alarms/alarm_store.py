"""The active alarms and the writes that they block: replicated state, equal on all members.

ApplyActor owns it, and only applied entries change it. An alarm is raised for one member but applies to all, because an
entry must have the same result everywhere. Behaviour: Alarm in the Maintenance section of the etcd v3 API.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING, Final

from actcd.core.errors import CorruptCluster, NoSpace

if TYPE_CHECKING:
    from actcd.core.types import MemberId


class Alarm(IntEnum):
    """The type of an alarm. Stored on disk and part of the wire format: never renumber."""

    NONE = 0
    NOSPACE = 1
    CORRUPT = 2

    @classmethod
    def _missing_(cls, value: object) -> Alarm | None:
        """Accept types of newer versions: they are stored and listed, but block nothing here."""
        if not isinstance(value, int):
            return None
        alarm = int.__new__(cls, value)
        alarm._name_ = f"ALARM_{value}"
        alarm._value_ = value
        return alarm


ALARM_NAMES: Final = {alarm.value: alarm.name for alarm in (Alarm.NOSPACE, Alarm.CORRUPT)}
"""Names of the alarm types in pages and metrics."""


class AlarmStore:
    """The active alarms. Belongs to ApplyActor.

    NOSPACE blocks writes that make the store grow, CORRUPT blocks all writes. Reads continue to work.
    """

    def __init__(self) -> None:
        self._members: dict[Alarm, set[MemberId]] = {}

    @property
    def any(self) -> bool:
        """Whether any alarm is active."""
        return bool(self._members)

    def activate(self, member: MemberId, alarm: Alarm) -> bool:
        """Raise *alarm* for *member*. Return False if it was active already. NONE is not an alarm."""
        members = self._members.get(alarm, set())
        if alarm is Alarm.NONE or member in members:
            return False
        self._members[alarm] = members | {member}
        return True

    def deactivate(self, member: MemberId, alarm: Alarm) -> bool:
        """Clear *alarm* for *member*. Return False if it was not active."""
        members = self._members.get(alarm, set())
        if member not in members:
            return False
        self._members[alarm] = members - {member}
        if not self._members[alarm]:
            del self._members[alarm]
        return True

    def active(self, alarm: Alarm = Alarm.NONE) -> list[tuple[MemberId, Alarm]]:
        """Return the members with *alarm*, or all alarms for NONE; sorted by alarm, then by member."""
        return [
            (member, held)
            for held in sorted(self._members)
            if alarm in {Alarm.NONE, held}
            for member in sorted(self._members[held])
        ]

    def check_growth(self) -> None:
        """Check that a put, a lease grant or a transaction with puts is permitted. Raises CorruptCluster or NoSpace."""
        if self._members:
            self.check_write()
            if Alarm.NOSPACE in self._members:
                raise NoSpace

    def check_write(self) -> None:
        """Check that a write that frees space is permitted. Raises CorruptCluster."""
        if Alarm.CORRUPT in self._members:
            raise CorruptCluster
