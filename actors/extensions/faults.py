"""Keeps the one state that says whether an extension is failing, and logs its changes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.extension_faults import Cause
from actcd.core.extension_life_cycle import State

if TYPE_CHECKING:
    from collections.abc import Iterable

    import structlog

    from actcd.actors.extensions.instances import Extension
    from actcd.core.extension_faults import Fault

REVIEW_EVERY_S: Final = 1.0


def review(extensions: Iterable[Extension], now_s: float, logger: structlog.stdlib.BoundLogger) -> None:
    """Bring the `fault` of each extension up to date."""
    for extension in extensions:
        before, fault = extension.fault, _fault_of(extension, now_s)
        extension.fault = fault
        if fault is None:
            if before is not None:
                logger.info("an extension is no longer failing", extension=extension.name)
        elif before is None or (before.cause, before.handler) != (fault.cause, fault.handler):
            if fault.cause is Cause.HANGING and extension.cycle.state is State.STARTING:
                logger.warning("an extension has not started yet", extension=extension.name)
            logger.warning(
                "an extension is failing",
                extension=extension.name,
                reason=fault.cause.value,
                handler=fault.handler,
                error=fault.error,
                stacktrace=fault.stacktrace,
            )


def _fault_of(extension: Extension, now_s: float) -> Fault | None:
    instance, cycle = extension.instance, extension.cycle
    hang = None if instance is None or cycle.state is State.STOPPING else instance.dispatcher.hang()
    return hang or cycle.fault(now_s)
