"""A member's status at its peer port, for the consoles of the others, which have no login for its client port."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft_questions import CurrentPosition
from actcd.actors.messages.state_questions import DataSize
from actcd.services.http.status import JSON, NO_SNIFF

if TYPE_CHECKING:
    from actcd.actors.messages.raft import QueryRaft
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.seats.report import LogPosition
    from actcd.net.rafthttp.headers import Identity
    from actcd.net.rpc import HttpResponder

STATUS_PATH: Final = "/actcd/status"


def serve_status(responder: HttpResponder, own: Identity, replies: PendingReplies, raft: Address[QueryRaft]) -> None:
    """Respond with some fields of a StatusResponse, as the JSON gateway encodes them."""

    def reply(log: LogPosition, size_bytes: int) -> None:
        status = {
            "header": {"member_id": str(own.member_id)},
            "version": own.server_version,
            "dbSize": str(size_bytes),
            "leader": str(log.leader),
            "raftIndex": str(log.commit),
            "raftTerm": str(log.term),
        }
        responder.reply(200, [JSON, NO_SNIFF], json.dumps(status).encode())

    def with_position(log: LogPosition) -> None:
        replies.query(DataSize(), lambda data_bytes: reply(log, data_bytes))

    replies.query_raft(raft, CurrentPosition(), with_position)
