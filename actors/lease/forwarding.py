"""A part of LeaseActor: the requests that a member without the primary lessor forwards to the leader."""

from __future__ import annotations

from collections import Counter, deque
from http import HTTPStatus
from itertools import takewhile
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.messages.common import Reply
from actcd.actors.messages.lease import KeepAlive, TimeToLive
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.messages.serve import KeepAliveResults
from actcd.core.errors import Canceled, NoLeader, RequestTimeout
from actcd.core.lease.deferral import NO_DEFERRAL, Deferral, decode_deferral
from actcd.services.http.peer_requests import (
    RENEW_PATH,
    TIMES_PATH,
    decode_renew_response,
    decode_ttl_response,
    encode_renew_request,
    encode_ttl_request,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.actors.messages.common import SoftState
    from actcd.actors.messages.lease import Withdraw
    from actcd.actors.runtime.address import Address
    from actcd.core.errors import EtcdError

FORWARD_TIMEOUT_S: Final = 5.0
"""Timeout of a request to the primary, after which it is repeated."""

SENT_MAX: Final = 1024
"""Maximum number of a lane's requests at the transport. The others wait here, where they can be withdrawn."""

WITHDRAWN_S: Final = 60.0
"""How long a withdrawal is remembered. The renewal may wait at this member as the leader before it is forwarded."""

RENEWALS: Final = "renewals"
QUESTIONS: Final = "questions"
DEFERRED: Final = "deferred"
"""The lanes: for renewals of leases that this member knows, all other first attempts, and requests with a deferral."""


class _Forward(NamedTuple):
    """A request that is forwarded to the primary until there is a response."""

    ask: KeepAlive | TimeToLive
    deadline_s: float
    first_lane: str
    deferral: Deferral = NO_DEFERRAL

    @property
    def lane(self) -> str:
        return self.first_lane if self.deferral == NO_DEFERRAL else DEFERRED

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


def put_off(ask: KeepAlive | TimeToLive, reason: EtcdError | Deferral) -> None:
    """Reply to a request without a result."""
    if isinstance(ask, KeepAlive):
        ask.reply_to.tell(KeepAliveResults([(token, reason) for token, _ in ask.asks]))
    else:
        ask.reply_to.tell(Reply(ask.token, reason))


class Forwarding:
    """Belongs to LeaseActor's thread. Requests can be repeated freely, because a second renewal does no harm."""

    def __init__(
        self,
        peers: Address[PeerRequest],
        reply_to: Address[Reply],
        tokens: Iterator[int],
        timeout_s: float,
        role: SoftState,
    ) -> None:
        """Each request is repeated for *timeout_s* in total."""
        self.peers = peers
        self._reply_to = reply_to
        self._timeout_s = timeout_s
        self._role = role
        self._sent: dict[int, _Forward] = {}
        self._sent_counts: Counter[str] = Counter()
        self._tokens = tokens
        self._unreached_since_s = inf
        self.unreached_s = 0.0
        """The time from the first to the last of the renewals that have failed since this leader last responded."""
        self._queues: dict[str, deque[_Forward]] = {lane: deque() for lane in (RENEWALS, QUESTIONS, DEFERRED)}
        self._failed: list[_Forward] = []
        """Requests to repeat at the next tick."""
        self._withdrawn: dict[tuple[Address[KeepAliveResults], int], float] = {}
        """The time of each withdrawal by requester and token, oldest first."""

    def add(self, ask: KeepAlive | TimeToLive, lane: str, now_s: float) -> None:
        """Forward a request about one lease."""
        self._queues[lane].append(_Forward(ask, now_s + self._timeout_s, lane))
        self._send_queued(now_s)

    def withdraw(self, message: Withdraw, now_s: float) -> None:
        for token in message.tokens:
            self._withdrawn[message.reply_to, token] = now_s

    def take_reply(self, message: Reply, now_s: float) -> None:
        answer = message.outcome
        assert answer is None or isinstance(answer, PeerResponse), answer
        forward = self._sent.pop(message.token, None)
        if forward is None:
            return  # not a forwarded request, or the leader has changed since
        self._sent_counts[forward.lane] -= 1
        if answer is not None and answer.status < HTTPStatus.BAD_GATEWAY:  # higher ones are from a proxy
            self._unreached_since_s, self.unreached_s = inf, 0.0
        elif forward.lane == RENEWALS:  # the others may time out at a healthy leader that waits for an entry
            self._unreached_since_s = min(self._unreached_since_s, now_s)
            self.unreached_s = now_s - self._unreached_since_s
        if (
            answer
            and answer.status == HTTPStatus.ACCEPTED
            and (deferral := decode_deferral(answer.body.decode("latin-1")))
        ):
            self._queues[DEFERRED].append(forward._replace(deferral=deferral))
        elif answer is None or not forward.answer(answer):
            self._failed.append(forward)
        self._send_queued(now_s)

    def follow(self, role: SoftState, now_s: float) -> None:
        """Send all requests to the new leader, without waiting for the former one."""
        self._role, self._unreached_since_s, self.unreached_s = role, inf, 0.0
        self._failed = sorted(self._take_all(), key=lambda forward: forward.deadline_s)
        self.tick(now_s)

    def tick(self, now_s: float) -> None:
        failed, self._failed = self._failed, []
        for forward in failed:
            self._queues[forward.first_lane].append(forward._replace(deferral=NO_DEFERRAL))
        self._send_queued(now_s)
        if not self._sent:
            self._unreached_since_s, self.unreached_s = inf, 0.0
        for key in list(takewhile(lambda key: now_s - self._withdrawn[key] > WITHDRAWN_S, self._withdrawn)):
            del self._withdrawn[key]

    def take_unsent(self, now_s: float) -> list[KeepAlive | TimeToLive]:
        """Remove and return the waiting requests, because this member has become primary."""
        return [forward.ask for forward in self._take_all() if not self._end_if_unwanted(forward, now_s)]

    def _take_all(self) -> list[_Forward]:
        forwards = [*self._sent.values(), *self._failed]
        self._sent, self._sent_counts, self._failed = {}, Counter(), []
        for queue in self._queues.values():
            forwards += queue
            queue.clear()
        return forwards

    def _send_queued(self, now_s: float) -> None:
        may_send = self._role.leader and not self._role.is_leader  # a leader is about to become primary
        for lane, queue in self._queues.items():
            while queue:
                if self._end_if_unwanted(queue[0], now_s):
                    queue.popleft()
                elif may_send and self._sent_counts[lane] < SENT_MAX:
                    self._send(queue.popleft())
                else:
                    break

    def _end_if_unwanted(self, forward: _Forward, now_s: float) -> bool:
        ask = forward.ask
        if isinstance(ask, KeepAlive) and (ask.reply_to, ask.asks[0][0]) in self._withdrawn:
            put_off(ask, Canceled())
        elif now_s >= forward.deadline_s:
            put_off(ask, RequestTimeout() if self._role.leader else NoLeader())
        else:
            return False
        return True

    def _send(self, forward: _Forward) -> None:
        token = next(self._tokens)
        self._sent[token] = forward
        self._sent_counts[forward.lane] += 1
        path, body = forward.question()
        target = f"{path}?{forward.deferral.encode()}"
        self.peers.tell(
            PeerRequest(
                token, self._role.leader, "POST", target, body, self._reply_to, FORWARD_TIMEOUT_S, lane=forward.lane
            )
        )
