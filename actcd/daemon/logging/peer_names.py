"""Adds the member's name to each line of the log that has the id of another member."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from structlog.typing import EventDict

    from actcd.actors.messages.common import MembershipUpdate

_NAME_FIELDS: Final = {
    **dict.fromkeys(("peer_id", "remote_peer_id", "remote_peer_id_from", "to"), "peer_name"),
    "leader_id": "leader",
}


class PeerNames:
    """A processor of the log, and an observer of the membership. For any thread."""

    def __init__(self) -> None:
        self._names: dict[str, str] = {}

    def tell(self, message: MembershipUpdate) -> None:
        self._names = {each.hex_id: each.name for each in message.members}

    def __call__(self, _logger: object, _method: str, call: EventDict) -> EventDict:
        for id_field, name_field in _NAME_FIELDS.items():
            if id_field in call and (name := self._names.get(str(call[id_field]))):
                call.setdefault(name_field, name)
        return call
