"""A part of LeaseActor: the requests that a member without the primary lessor forwards to the leader."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.messages.common import Reply
from actcd.actors.messages.lease import KeepAlive, TimeToLive
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.messages.serve import KeepAliveResults
from actcd.core.errors import NoLeader, RequestTimeout
from actcd.services.http.peer_requests import (
    RENEW_PATH,
    TIMES_PATH,
    decode_renew_response,
    decode_ttl_response,
    encode_renew_request,
    encode_ttl_request,
)

if TYPE_CHECKING:
    from actcd.actors.messages.common import SoftState
    from actcd.actors.runtime.address import Address
    from actcd.core.errors import EtcdError

FORWARD_TIMEOUT_S: Final = 5.0
"""Timeout of a request to the primary, after which it is repeated."""


class _Forward(NamedTuple):
    """A request that is forwarded to the primary until there is a response."""

    ask: KeepAlive | TimeToLive
    deadline_s: float

    def question(self) -> tuple[str, bytes]:
        """Return path and body of the request to the leader."""
        if isinstance(self.ask, KeepAlive):
            return RENEW_PATH, encode_renew_request(self.ask.asks[0][1])
        return TIMES_PATH, encode_ttl_request(self.ask.lease)

    def answer(self, answer: PeerResponse) -> bool:
        """Forward the leader's response to the requester. Return False if the request should be repeated."""
        ask = self.ask
        if isinstance(ask, KeepAlive):
            ttl_s = decode_renew_response(answer.status, answer.body)
            if ttl_s is not None:
                ask.reply_to.tell(KeepAliveResults([(ask.asks[0][0], ttl_s)]))
            return ttl_s is not None
        times = decode_ttl_response(answer.status, answer.body)
        if times is not None:
            ask.reply_to.tell(Reply(ask.token, times))
        return times is not None


def fail(ask: KeepAlive | TimeToLive, error: EtcdError) -> None:
    """Reply to a request about one lease with *error*."""
    if isinstance(ask, KeepAlive):
        ask.reply_to.tell(KeepAliveResults([(ask.asks[0][0], error)]))
    else:
        ask.reply_to.tell(Reply(ask.token, error))


class Forwarding:
    """Belongs to LeaseActor's thread. Requests can be repeated freely, because a second renewal does no harm."""

    def __init__(
        self, peers: Address[PeerRequest], reply_to: Address[Reply], timeout_s: float, role: SoftState
    ) -> None:
        """Each request is repeated for *timeout_s* in total."""
        self._peers = peers
        self._reply_to = reply_to
        self._timeout_s = timeout_s
        self._role = role
        self._sent: dict[int, _Forward] = {}
        self._sent_count = 0
        self._unsent: list[_Forward] = []

    def add(self, ask: KeepAlive | TimeToLive, now_s: float) -> None:
        """Forward a request about one lease."""
        self._send(_Forward(ask, now_s + self._timeout_s))

    def take_reply(self, message: Reply) -> None:
        answer = message.outcome
        assert answer is None or isinstance(answer, PeerResponse), answer
        forward = self._sent.pop(message.token, None)  # None: the leader has changed since
        if forward is not None and (answer is None or not forward.answer(answer)):
            self._unsent.append(forward)

    def follow(self, role: SoftState, now_s: float) -> None:
        """Send all requests to the new leader, without waiting for the former one."""
        self._role = role
        self._unsent[:0] = self._sent.values()
        self._sent.clear()
        self.retry(now_s)

    def retry(self, now_s: float) -> None:
        unsent, self._unsent = self._unsent, []
        for forward in unsent:
            if now_s >= forward.deadline_s:
                fail(forward.ask, RequestTimeout() if self._role.leader else NoLeader())
            else:
                self._send(forward)

    def take_unsent(self) -> list[KeepAlive | TimeToLive]:
        """Remove and return the waiting requests, because this member has become primary."""
        unsent, self._unsent = self._unsent, []
        return [forward.ask for forward in unsent]

    def _send(self, forward: _Forward) -> None:
        leader = self._role.leader
        if not leader or self._role.is_leader:  # this member is about to become primary
            self._unsent.append(forward)
            return
        token = self._sent_count = self._sent_count + 1
        self._sent[token] = forward
        path, body = forward.question()
        self._peers.tell(
            PeerRequest(token, leader, "POST", path, body, self._reply_to, FORWARD_TIMEOUT_S, is_pipelined=True)
        )
