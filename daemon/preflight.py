"""The checks of a start that change nothing. A seat makes them before it waits, and so does `actcd check-config`."""

from __future__ import annotations

from contextlib import ExitStack
from random import SystemRandom
from typing import TYPE_CHECKING

from actcd.core.seats.survey import names
from actcd.daemon.bootstrap.root_password import read_root_password
from actcd.daemon.listeners.peer_dialer import proxies_of
from actcd.daemon.process.system import SYSTEM_CLOCK, THIS_MACHINE
from actcd.daemon.server import REFUSALS, tracing_of
from actcd.daemon.wiring.token_provider import new_token_provider

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import structlog

    from actcd.config.schema import Config


def seat_fault(config: Config) -> str:
    """Return why this member has no seat; empty if it has or had one, or follows no list."""
    name, listed = config.member.name, config.seats.members
    was_listed = THIS_MACHINE.last_seat(config.member.data_dir).startswith(f"{name}=")
    if not listed or was_listed or name in {seat.name for seat in listed}:
        return ""
    return (
        f"this member's name, {name}, is not in members ({names(listed)}). The name is the host's, unless the "
        "setting name, --name or ETCD_NAME gives another"
    )


def resource_faults(config: Config, logger: structlog.stdlib.BoundLogger) -> Iterator[str]:
    """Yield the faults of the password, keys, variables and packages that the settings refer to."""
    with ExitStack() as resources:
        checks: tuple[Callable[[], object], ...] = (
            lambda: read_root_password(config),
            lambda: new_token_provider(config.auth, SYSTEM_CLOCK, SystemRandom(), logger),
            lambda: proxies_of(config),
            lambda: tracing_of(config, resources),
        )
        for check in checks:
            try:
                check()
            except (*REFUSALS, ValueError) as refused:
                yield str(refused)
