"""How Linux schedules the actors' threads under `dispatcher: threads`.

Only the thread with the GIL can run. A woken thread that displaces it, or starts on another CPU, only waits for the
GIL. So the actors get the class SCHED_BATCH, whose threads displace no other, and with `pin-actors` they share one CPU.
Workers, extensions, LevelDB, grpcio's core and the syncs keep all CPUs, because they work or wait without the GIL.
"""

from __future__ import annotations

import fcntl
import os
import sys
from contextlib import ExitStack, suppress
from random import sample
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import structlog

    from actcd.config.schema import Config

CPU_FOLDER = "/sys/devices/system/cpu/cpu{}"
"""A member locks this folder of its CPU. Every user may do that, and a lock ends with its process."""


class Placement(NamedTuple):
    """An address that places the thread on which it gets a message."""

    cpu: int | None

    def tell(self, _message: object, /) -> None:
        if sys.platform == "linux":
            with suppress(OSError):  # a sandbox may forbid these calls
                if self.cpu is not None:
                    os.sched_setaffinity(0, {self.cpu})
                if os.sched_getscheduler(0) == os.SCHED_OTHER:  # any other class is the operator's choice
                    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def placement_of(config: Config, logger: structlog.stdlib.BoundLogger, resources: ExitStack) -> Placement | None:
    """Return the placement of a member's actors; None on the shared loop. *resources* keeps their CPU reserved."""
    if config.own.dispatcher == "loop":
        return None
    if not config.own.pin_actors:
        return Placement(None)
    cpu = reserve_cpu(resources)
    if cpu is None:
        logger.info("the actors are not pinned, because no CPU can be reserved for them")
    else:
        logger.info("the actors are pinned", cpu=cpu)
    return Placement(cpu)


def reserve_cpu(resources: ExitStack) -> int | None:
    """Return a permitted CPU that no other member has reserved, or None.

    The choice is random, because members in other containers have other folders.
    """
    permitted: list[int] = []
    if sys.platform == "linux":
        permitted += os.sched_getaffinity(0)
    for cpu in sample(permitted, len(permitted)):
        with suppress(OSError), ExitStack() as opened:
            folder = os.open(CPU_FOLDER.format(cpu), os.O_RDONLY)
            opened.callback(os.close, folder)
            fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
            resources.push(opened.pop_all())
            return cpu
    return None
