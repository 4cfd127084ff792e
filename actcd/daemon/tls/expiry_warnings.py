"""CertificateActor: warns before the member's certificates and authorities expire."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, final, override

from actcd.actors.messages.common import Tick
from actcd.actors.runtime.actor import Dispatcher, NodeActor

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from structlog.stdlib import BoundLogger

    from actcd.core.clock import Clock
    from actcd.core.expiry import Expiry

CHECK_EVERY_S: Final = 60.0
"""Often enough for certificates that last an hour. The log's rate leaves one line a day for each."""


@final
class CertificateActor(NodeActor[Tick]):
    """Checks the certificates in use.

    Owns: the time of the next check. Tells: no other actor. Fails when: never by itself.
    """

    def __init__(
        self, dispatcher: Dispatcher, *, certificates: Callable[[], Sequence[Expiry]], clock: Clock, logger: BoundLogger
    ) -> None:
        super().__init__(dispatcher)
        self._certificates = certificates
        self._clock = clock
        self._logger = logger
        self._due_s = clock.monotonic_s() + CHECK_EVERY_S

    @override
    def handle(self, message: Tick) -> None:
        if message.now_s >= self._due_s:
            self._due_s = message.now_s + CHECK_EVERY_S
            warn_of_expiries(self._certificates(), self._clock.wall_s(), self._logger)

    @override
    def idle_until_s(self) -> float:
        return self._due_s


def warn_of_expiries(certificates: Sequence[Expiry], wall_s: float, logger: BoundLogger) -> None:
    for each in certificates:
        fields = {"setting": each.setting, "not_after": datetime.fromtimestamp(each.until_s, UTC).isoformat()}
        if not each.since_s <= wall_s <= each.until_s:
            logger.warning("a certificate has expired or is not valid yet", **fields)
        elif each.is_near(wall_s):
            logger.warning("a certificate expires soon", **fields, left_s=int(each.until_s - wall_s))
