"""A part of LeaseActor: which of the other members run etcd. core/lease/checkpoints.py explains why that matters."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.core.lease.checkpoints import EtcdPresence
from actcd.services.http.peer_requests import CONFIRMED_MEMBERS_PATH

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from actcd.actors.messages.common import Reply
    from actcd.actors.runtime.address import Address
    from actcd.core.types import MemberId

ASK_S: Final = 2.0
"""Timeout of a question, and the interval in which it is repeated."""


class EtcdMembers:
    """Asks each member for a page that only actcd has, whenever it connects. Belongs to LeaseActor's thread."""

    def __init__(self, reply_to: Address[Reply], tokens: Iterator[int]) -> None:
        self.members: frozenset[MemberId] = frozenset()
        """All members, including this one."""
        self._reply_to = reply_to
        self._tokens = tokens
        self._runs_etcd: dict[MemberId, bool] = {}
        self._connected_s: Mapping[MemberId, float] = {}
        self._due_s: dict[MemberId, float] = {}
        self._asked: dict[int, MemberId] = {}

    def __bool__(self) -> bool:
        return any(self._runs_etcd.get(member) for member in self.members)

    def presence(self, leader: MemberId) -> EtcdPresence:
        """Return NONE only if every member except *leader* is known to run actcd."""
        if self._runs_etcd.get(leader):
            return EtcdPresence.LEADER
        if self:
            return EtcdPresence.FOLLOWER
        are_known = all(member in self._runs_etcd for member in self.members - {leader})
        return EtcdPresence.NONE if are_known else EtcdPresence.UNKNOWN

    def set_connected(self, since_s: Mapping[MemberId, float]) -> None:
        self._due_s = {
            member: self._due_s.get(member, 0.0)
            for member in since_s
            if member in self._due_s or since_s[member] != self._connected_s.get(member)
        }
        self._connected_s = since_s

    def tick(self, peers: Address[PeerRequest], now_s: float) -> None:
        for member, due_s in self._due_s.items():
            if due_s <= now_s:
                token = next(self._tokens)
                self._asked[token], self._due_s[member] = member, now_s + ASK_S
                peers.tell(PeerRequest(token, member, "GET", CONFIRMED_MEMBERS_PATH, b"", self._reply_to, ASK_S))

    def take_reply(self, message: Reply) -> None:
        member, answer = self._asked.pop(message.token, None), message.outcome
        if member and isinstance(answer, PeerResponse) and answer.status in {HTTPStatus.OK, HTTPStatus.NOT_FOUND}:
            self._runs_etcd[member] = answer.status == HTTPStatus.NOT_FOUND
            self._due_s.pop(member, None)
