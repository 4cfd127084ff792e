"""Writes the events of the raft core to the log."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Final

from actcd.core.raft import events
from actcd.core.raft.messages import ConfState

if TYPE_CHECKING:
    import structlog

    from actcd.core.raft.events import RaftEvent

ELECTION_STEPS: Final = (
    events.BecameFollower,
    events.BecamePreCandidate,
    events.BecameCandidate,
    events.BecameLeader,
    events.LeaderChanged,
    events.LeadershipEnded,
    events.VoteCast,
    events.VoteIgnored,
    events.QuorumLost,
    events.HandoverStarted,
)
"""Events that failover_log.py sums up."""


def log_event(logger: structlog.stdlib.BoundLogger, event: RaftEvent) -> None:
    fields = {"event_kind": event.event_kind} | {name: shown(name, value) for name, value in event._asdict().items()}
    if isinstance(event, ELECTION_STEPS):
        logger.debug("raft event", **fields)
    elif isinstance(event, events.EntriesKept):
        logger.warning(
            "a member lags, and the entries that it lacks take much of the leader's memory",
            peer_id=fields["peer_id"],
            size_bytes=event.size_bytes,
            limit_bytes=event.limit_bytes,
        )
    elif isinstance(event, events.CatchUpAbandoned):
        logger.warning(
            "dropped entries that a member lacks, so it may need a snapshot",
            peer_id=fields["peer_id"],
            last_index=event.last_index,
            size_bytes=event.size_bytes,
            reason=event.reason,
        )
    else:
        logger.info("raft event", **fields)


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
