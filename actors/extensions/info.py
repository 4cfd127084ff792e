"""ExtensionInfo: what the member gives an extension for all its instances."""

from __future__ import annotations

from dataclasses import dataclass, field
from random import Random
from typing import TYPE_CHECKING, Any

from actcd.actors.extensions.cursors import StoreOrigin
from actcd.actors.extensions.directory import Directory

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.runtime.address import AnyDelivery
    from actcd.core.clock import Clock
    from actcd.core.types import MemberId


@dataclass(frozen=True, slots=True)
class ExtensionInfo:
    """The constant properties of an extension, which stay the same when it is restarted."""

    name: str
    """Its name in the log and in metrics."""
    options: Any
    """An instance of the extension's Options."""
    member_id: MemberId
    member_name: str
    origin: StoreOrigin = field(default_factory=StoreOrigin, kw_only=True)
    random: Random = field(default_factory=Random, kw_only=True)
    directory: Directory = field(default_factory=Directory, kw_only=True)
    logger: structlog.stdlib.BoundLogger
    clock: Clock
    later: Callable[[float, AnyDelivery], None]
    is_restored: bool = False
    history_id: Callable[[], int] = lambda: 0
    failed_runs_s: dict[str, float] = field(default_factory=dict, kw_only=True)
    """The monotonic time of the last failed run of each job, for the instance after a crash."""
