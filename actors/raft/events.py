"""Writes the events of the raft core to the log."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from actcd.core.raft.messages import ConfState

if TYPE_CHECKING:
    import structlog

    from actcd.core.raft.events import RaftEvent


def log_event(logger: structlog.stdlib.BoundLogger, event: RaftEvent) -> None:
    fields = event._asdict()
    logger.info(
        "raft event",
        event_kind=fields.pop("event_kind"),
        **{name: shown(name, value) for name, value in fields.items()},
    )


def shown(name: str, value: object) -> object:
    """Return *value* as displayed in logs: numbers unchanged, member ids in hexadecimal."""
    match value:
        case ConfState():
            ids = {part: getattr(value, part) for part in ("voters", "learners", "voters_outgoing", "learners_next")}
            return {part: [f"{member:x}" for member in members] for part, members in ids.items() if members}
        case Enum():
            return value.name.lower()
        case int() if name == "to" or name.endswith("_id"):
            return f"{value:x}"
        case int():
            return value
        case _:
            return str(value)
