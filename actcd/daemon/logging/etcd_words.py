"""Adds etcd's fields and phrases to lines of the log, so that rules and tools for etcd's log match them."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.config.durations import format_duration

if TYPE_CHECKING:
    from structlog.typing import EventDict

_TOOK: Final = {"took": "took_s", "expected-duration": "expected_s"}
FIELDS: Final = {
    "apply request took too long": {**_TOOK, "request": "largest_request"},
    "slow fdatasync": _TOOK,
    "finished scheduled compaction": {**_TOOK, "compact-revision": "compact_revision"},
    "successfully sent database snapshot to client": {**_TOOK, "total-bytes": "size_bytes"},
    "request stats": {
        "time spent": "took_s",
        "remote": "peer",
        "response type": "method",
        "request size": "request_bytes",
        "response size": "response_bytes",
    },
    "leader failed to send out heartbeat on time": {
        "heartbeat-interval": "interval_s",
        "expected-duration": "expected_s",
        "exceeded-duration": "exceeded_s",
    },
    "waiting for ReadIndex response took too long, retrying": {"retry-timeout": "retry_s"},
    "rejected connection on client endpoint": {"remote-addr": "remote_addr", "error": "reason"},
    "rejected connection on peer endpoint": {"remote-addr": "remote_addr", "error": "reason"},
    "lost TCP streaming connection with remote peer": {"error": "reason"},
    "invalid authentication was requested": {"user": "user_name"},
    "peer became active": {"peer-id": "peer_id"},
    "peer became inactive (message send to peer failed)": {"peer-id": "peer_id"},
}
"""For messages that etcd has, too: its name of each field, and ours."""
_EVERYWHERE: Final = {
    name.replace("_", "-"): name for name in ("local_member_id", "remote_peer_id", "user_name", "role_name")
}

_LOST: Final = "{local_member_id} lost leader {leader_id} at term {term}"
_ELECTED: Final = "{local_member_id} elected leader {leader_id} at term {term}"
_BECAME: Final = "{local_member_id} became leader at term {term}"
PHRASES: Final = {
    "leader-lost": _LOST,
    "quorum-lost": _LOST,
    "leader-elected": _ELECTED,
    "leader-back": _ELECTED,
    "election-started": "{local_member_id} is starting a new election at term {term}",
    "heartbeat-late": "leader is overloaded, or its machine is",
    "login-failed": "{reason}",
    "auth-changed": "{change}",
}
"""Sentences of etcd by our event. They follow our message, because tools search only that field."""


def add_etcd_words(_logger: object, _method: str, line: EventDict) -> EventDict:
    for theirs, ours in (_EVERYWHERE | FIELDS.get(line["msg"], {})).items():
        if (value := line.get(ours)) is not None:
            is_duration = ours.endswith("_s") and isinstance(value, int | float)
            line.setdefault(theirs, format_duration(value) if is_duration else value)
    if (phrase := PHRASES.get(line.get("event", ""))) is not None:
        with suppress(KeyError):  # an extension may use the same event with other fields
            has_won = phrase == _ELECTED and line["leader_id"] == line["local_member_id"]
            line["msg"] += ": " + (f"{_BECAME}; {phrase}" if has_won else phrase).format_map(line)
    return line
